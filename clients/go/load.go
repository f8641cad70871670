package kvs

import (
	"encoding/json"
	"maps"
	"math/rand/v2"
	"time"
)

const (
	// A change of permissions causes no events for the keys that it reveals or hides.
	// Each pause is a random one of at least half this time, so that copies that started together do not reload together.
	reloadInterval = 10 * time.Minute
	// A node that lacks writes of the copy cannot tell whether their keys are hidden.
	reloadIntervalIfBehind = time.Minute
	// How long a node that was cut off at the start may take to get what the cache file has.
	catchUpTime = 20 * time.Second
)

// The delay of a reload that has a reason. Further reasons in this time need no reload of their own.
var reloadDelay = paced(time.Second)

// load has what the nodes have reported about a listing of all keys, which may span several connections.
type load struct {
	// Whether the node has accepted the cursor that the copy had before.
	isReload bool
	resets   int
	// Whether purged tombstones were the cause of the last reset.
	isPurged bool
	// The writes of the copy that the node lacked at the end of the listing, or nil.
	lacks *span
}

// span has the first and the last time of some writes, in Unix milliseconds.
type span [2]int64

func (s *span) has(entry Entry) bool {
	return s != nil && entry.Key != "" && s[0] <= entry.Timestamp && entry.Timestamp <= s[1]
}

func (l *load) noteReset(data []byte) {
	var reset struct{ Cause string }
	l.resets++
	l.isPurged = json.Unmarshal(data, &reset) == nil && reset.Cause == "purged"
}

// knowsCursor reports whether the stream could also continue from the cursor that the copy had before.
func (l load) knowsCursor() bool { return l.isReload && l.resets == 0 }

// isContinuous reports whether the store has every write that the copy has, so that the keys that it does not list were deleted.
func (f *follower) isContinuous() bool {
	l := f.stream.load
	return f.status.cursor != "" && l.lacks == nil && (l.knowsCursor() || l.resets == 1 && l.isPurged)
}

// needsReload heeds a node that is cut off too, since permissions can also change there.
func (f *follower) needsReload(change Change) bool {
	return (change.Op == opSettled || change.Op == opLagging) && f.listed == nil && time.Now().After(f.reloadAt)
}

func (f *follower) reload() {
	f.listed, f.isCaughtUp, f.hasNewRights = map[string]bool{}, false, false
	f.stream.reloadFrom, f.stream.cursor = f.stream.cursor, FromStart
	// Without the orders of deleted keys, the copy cannot merge a listing into its entries.
	if f.isResumed() {
		f.isReset, f.resumedOrders, f.stream.orders = true, f.stream.orders, orders{}
	}
}

// digest returns "" if the copy needs the listing even from a node that has the same entries.
func (f *follower) digest() string {
	if f.isReset || len(f.pending) > 0 {
		return ""
	}
	return digestOf(f.replica.entries)
}

// collectUnchanged collects the listing that the node has skipped.
func (f *follower) collectUnchanged() {
	for _, entry := range f.replica.entries {
		f.stream.orders.remember(entry.Key, "")
		f.collect(Change{Op: OpPut, Entry: entry})
	}
}

// isResumed reports whether changes apply on top of the cache file, since each listing so far has lacked writes of the copy.
func (f *follower) isResumed() bool { return f.known != nil }

// mustResume reports whether a listing has ended that would take writes of the copy back.
func (f *follower) mustResume(change Change) bool {
	return change.Op == OpCaughtUp && f.isReset && f.stream.load.knowsCursor() && f.stream.load.lacks != nil
}

// resume keeps only what the listing shows about permissions, and continues from the position of the copy.
func (f *follower) resume() {
	if !f.isResumed() {
		f.known = maps.Clone(f.listed)
		for name := range f.replica.entries {
			f.known[name] = true
		}
	}
	maps.DeleteFunc(f.pending, func(name string, _ Entry) bool { return f.known[name] })
	maps.Copy(f.known, f.listed)
	f.removeUnlisted(f.stream.load.lacks)
	f.stream.cursor, f.stream.orders = f.stream.reloadFrom, f.resumedOrders
	f.endLoad(reloadIntervalIfBehind)
}

// isOutdated reports whether a change is older than an entry whose order is unknown, since it is from the cache file.
func (f *follower) isOutdated(name string, change Change) bool {
	return f.isResumed() && !f.isReset && change.Timestamp < f.replica.entries[name].Timestamp
}

// noteEmptiness precedes the publication of the pending changes.
func (f *follower) noteEmptiness() {
	for _, entry := range f.pending {
		if entry.Key != "" && !entry.hasExpired(f.stream.now()) {
			f.status.isEmptied = false
			return
		}
	}
	if f.isReset && len(f.replica.entries) > 0 {
		f.status.isEmptied = (f.status.isLoaded || f.status.cursor != "") && !f.isContinuous()
		f.replica.log.Warn("kvs: the store has none of the values that the live copy had", "prefix", f.replica.prefix)
	}
}

// mayGoBack reports whether the listed content may be older than that of the copy, since its node is or was just cut off.
func (f *follower) mayGoBack() bool {
	if f.isContinuous() && !f.listsOlderValue() {
		return false
	}
	isCutOff := !f.stream.cutOffAt.IsZero()
	if f.status.isLoaded {
		return isCutOff
	}
	isCatchingUp := f.wasCutOff && (f.contactAt.IsZero() || time.Since(f.contactAt) < catchUpTime)
	return (isCutOff || isCatchingUp) && !f.coversCache()
}

func (f *follower) listsOlderValue() bool {
	for name, entry := range f.pending {
		if entry.Key != "" && entry.Timestamp < f.replica.entries[name].Timestamp {
			return true
		}
	}
	return false
}

// coversCache reports whether the listed content has each saved value or a newer one, and no key that was deleted before.
func (f *follower) coversCache() bool {
	for name, entry := range f.replica.entries {
		if f.pending[name].Timestamp < entry.Timestamp {
			return false
		}
	}
	now := f.stream.now()
	for name, entry := range f.pending {
		_, isSaved := f.replica.entries[name]
		isShown := entry.Key != "" && !entry.hasExpired(now) && (name != ownName || !f.replica.omitsOwnValue)
		if isShown && !isSaved && entry.Timestamp < f.savedAt.UnixMilli() {
			return false
		}
	}
	return true
}

func (f *follower) finishListing() {
	interval := reloadInterval - rand.N(reloadInterval/2)
	if lacks := f.stream.load.lacks; lacks != nil && !f.isReset {
		f.removeUnlisted(lacks)
		interval = reloadIntervalIfBehind
	} else {
		f.removeUnlisted(nil)
	}
	f.known, f.resumedOrders, f.status.currentAt = nil, orders{}, time.Now()
	f.endLoad(interval)
}

// endLoad schedules the next reload.
func (f *follower) endLoad(interval time.Duration) {
	// A prefix beyond the token's scopes looks empty too, but only until the stream is strict.
	if f.hasNewRights || !f.stream.isStrict && len(f.listed) == 0 {
		interval = reloadDelay
	}
	f.listed, f.isReset, f.reloadAt = nil, false, time.Now().Add(interval)
	f.stream.isStrict, f.stream.load = true, load{}
}

// removeUnlisted spares the writes that the node lacks. It forgets the other keys, so that a later reload can reveal them again.
func (f *follower) removeUnlisted(lacks *span) {
	for _, entries := range []map[string]Entry{f.pending, f.replica.entries} {
		for name, entry := range entries {
			if !f.listed[name] && entry.Key != "" && !lacks.has(entry) && !lacks.has(f.pending[name]) {
				f.pending[name], f.unlisted[name] = Entry{}, !entry.hasExpired(f.stream.now())
				f.stream.orders.forget(entry.Key)
				delete(f.known, name)
			}
		}
	}
}
