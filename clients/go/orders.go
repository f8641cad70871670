package kvs

import "cmp"

// A stream remembers the order of at least so many keys, and at most twice as many.
const rememberedKeys = 50_000

// orders has the order of the newest change of each key. After a change of nodes, older ones may follow.
type orders struct {
	recent, earlier map[string]string
	// How many keys to remember in addition, so that a large copy knows the order of all of its entries.
	extra int
}

func (o *orders) isNew(change Change, order string) bool {
	// An expiry has the order of its put, and follows it.
	if change.Op == OpExpire {
		order += "+"
	}
	return order > o.remember(change.Key, order)
}

// remember keeps the newer of an order and the known one as that of a recent change, and returns the known one.
func (o *orders) remember(key, order string) string {
	known := cmp.Or(o.recent[key], o.earlier[key])
	if o.recent == nil || len(o.recent) >= rememberedKeys+o.extra {
		o.recent, o.earlier = map[string]string{}, o.recent
	}
	o.recent[key] = max(order, known)
	return known
}

func (o *orders) forget(key string) {
	delete(o.recent, key)
	delete(o.earlier, key)
}
