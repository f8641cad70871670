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
	known := cmp.Or(o.recent[change.Key], o.earlier[change.Key])
	if o.recent == nil || len(o.recent) >= rememberedKeys+o.extra {
		o.recent, o.earlier = map[string]string{}, o.recent
	}
	o.recent[change.Key] = max(order, known)
	return order > known
}

func (o *orders) forget(key string) {
	delete(o.recent, key)
	delete(o.earlier, key)
}
