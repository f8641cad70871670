package kvs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"
)

var (
	errLagging    = errors.New("the copy lags behind the node, or may have only a part of a batch")
	errCatchingUp = errors.New("the node is catching up with the other members")
)

// follower collects the changes of a stream, and publishes whole commits to a replica.
type follower struct {
	replica *replica
	stream  *stream
	status  status

	// The changes that are not published yet. An entry without a key is a deletion.
	pending map[string]Entry
	// The names that the stream has listed since it began to list all keys, or nil if it is not doing that.
	listed map[string]bool
	// Whether a pending deletion is only due to a listing that lacked the name.
	unlisted map[string]bool
	// After a reset, the listed entries may be older than those of the replica, and replace them only at once.
	isReset, isCaughtUp bool
	reloadAt, tidiedAt  time.Time
	// The names that have occurred since a listing was first discarded, or nil. Those without an entry may have been deleted
	// by writes that the node lacks, whereas others that a later listing has were revealed.
	known map[string]bool
	// The orders of the changes on top of the cache file, which are set aside during a reload.
	resumedOrders orders
	// Whether the rights of the caller have changed since the last reload began.
	hasNewRights bool
	// When the content of the cache file was current, or zero without one.
	savedAt time.Time
	// Whether a node has been cut off, and since when the stream has had one with contact.
	wasCutOff bool
	contactAt time.Time
	// The kinds of failures that were logged since the copy was last current.
	logged map[string]bool
	// The number of connections that have failed.
	failures int
	// The ids of the last roll calls, oldest first.
	answered []string
}

func newFollower(r *replica, s *stream) *follower {
	f := &follower{replica: r, stream: s, unlisted: map[string]bool{}, logged: map[string]bool{}}
	s.digest = f.digest
	return f
}

func (f *follower) run(ctx context.Context) {
	f.status, f.savedAt = f.replica.status, f.replica.status.currentAt
	for f.follow(ctx); sleep(ctx, time.Second); {
		f.follow(ctx)
	}
}

// follow loads the content and keeps it current. It returns when the context ends, or after a panic.
func (f *follower) follow(ctx context.Context) {
	defer func() {
		if cause := recover(); cause != nil {
			f.status.err = fmt.Errorf("kvs: panic while following changes: %v", cause)
			f.replica.publish(nil, f.status)
			f.logFailure("panic")
		}
	}()
	f.stream.cursor, f.stream.reloadFrom, f.stream.orders = FromStart, f.status.cursor, orders{}
	f.collect(Change{Op: OpReset})
	for ctx.Err() == nil {
		for change, err := range f.stream.follow(ctx) {
			if !f.advance(change, err) {
				break
			}
		}
	}
}

// advance handles an event or a failure. It returns false if the stream must connect again at another position.
func (f *follower) advance(change Change, err error) bool {
	if f.mustResume(change) {
		f.resume()
		return false
	}
	f.step(change, err)
	f.answerCalls()
	if f.needsReload(change) {
		f.reload()
		return false
	}
	return true
}

func (f *follower) step(change Change, err error) {
	var changes map[string]Entry
	before := f.status
	if err != nil {
		f.fail(err)
	} else {
		f.collect(change)
		if change.Op == opSettled || change.Op == opLagging || change.Op == OpCaughtUp {
			changes = f.settle(change.Op)
		}
		f.noteStale()
		f.noteCutOff()
	}
	if changes = f.withExpired(changes); changes != nil || f.status != before {
		f.replica.publish(changes, f.status)
	}
	// This keeps the time in the file recent, even if nothing changes.
	if change.Op == OpCaughtUp && f.listed == nil {
		f.replica.cache.touch()
	}
	if f.status.err == nil {
		f.logRecovery()
	} else if f.status.err != before.err {
		f.logFailure(kindOf(f.status.err))
	}
}

func (f *follower) fail(err error) {
	f.failures++
	if remedyFor(err) != giveUp {
		err = fmt.Errorf("%w: %w", ErrUnavailable, err)
	} else if !f.status.isLoaded && (!isMisrouted(err) || f.failures >= f.stream.transport.nodes.count()) {
		f.replica.reportStart(err)
	}
	f.status.err = err
}

func (f *follower) collect(change Change) {
	switch change.Op {
	case OpReset:
		f.pending, f.listed, f.isReset, f.isCaughtUp = map[string]Entry{}, map[string]bool{}, true, false
	case opUnchanged:
		f.collectUnchanged()
	case OpCaughtUp:
		f.isCaughtUp = true
	case opMetadata, opRights:
		f.hasNewRights = f.hasNewRights || change.Op == opRights
		if time.Until(f.reloadAt) > reloadDelay {
			f.reloadAt = time.Now().Add(reloadDelay)
		}
	}
	if change.Key == "" {
		return
	}
	name, _ := nameBelow(f.replica.prefix, change.Key)
	if f.isOutdated(name, change) {
		return
	}
	if f.listed != nil {
		f.listed[name] = true
	} else if f.isResumed() {
		f.known[name] = true
	}
	if change.Op == OpPut {
		f.pending[name] = change.Entry
	} else if change.Op != opListed {
		f.pending[name] = Entry{}
		delete(f.unlisted, name)
	}
	f.stream.orders.extra = len(f.replica.entries) + len(f.pending)
}

// settle returns the changes that can be published, or nil.
func (f *follower) settle(op Op) map[string]Entry {
	if f.isReset && !f.isCaughtUp {
		return nil
	}
	if f.isReset && f.mayGoBack() {
		if f.stream.cutOffAt.IsZero() {
			f.status.err = errCatchingUp
		}
		return nil
	}
	f.noteEmptiness()
	if f.listed != nil && f.isCaughtUp {
		f.finishListing()
	}
	f.replica.logRemovals(f.pending, f.unlisted)
	f.status.isLoaded, f.status.cursor = true, ""
	if f.listed == nil {
		f.status.cursor = f.stream.cursor
	}
	if op == opLagging || op == OpCaughtUp && f.stream.isUnproven {
		f.status.err = errLagging
	} else if f.status.err = nil; f.stream.cutOffAt.IsZero() {
		f.status.currentAt = time.Now()
	}
	changes := f.pending
	f.pending, f.unlisted = map[string]Entry{}, map[string]bool{}
	return changes
}

func (f *follower) noteStale() {
	if at := f.stream.staleAt; !at.IsZero() && f.status.isLoaded {
		f.status.err = cmp.Or(f.status.err, errStale)
		if at.Before(f.status.currentAt) {
			f.status.currentAt = at
		}
	}
}

func (f *follower) noteCutOff() {
	if at := f.stream.cutOffAt; !at.IsZero() {
		f.status.err, f.wasCutOff, f.contactAt = errCutOff, true, time.Time{}
		if at.Before(f.status.currentAt) {
			f.status.currentAt = at
		}
	} else if f.contactAt.IsZero() {
		f.contactAt = time.Now()
	}
}

// withExpired adds the deletions of expired entries. It does not rely on the node, which may be away or may never have had them.
func (f *follower) withExpired(changes map[string]Entry) map[string]Entry {
	now := f.stream.now()
	for name, entry := range changes {
		if entry.hasExpired(now) {
			changes[name] = Entry{}
		}
	}
	if time.Since(f.tidiedAt) < paced(time.Second) {
		return changes
	}
	f.tidiedAt = time.Now()
	for name, entry := range f.replica.entries {
		if _, isChanged := changes[name]; entry.hasExpired(now) && !isChanged {
			if changes == nil {
				changes = map[string]Entry{}
			}
			changes[name] = Entry{}
		}
	}
	return changes
}

func (f *follower) logFailure(kind string) {
	if !f.logged[kind] {
		f.logged[kind] = true
		f.replica.log.Warn("kvs: the live copy is not current", "prefix", f.replica.prefix, "error", f.status.err)
	}
}

// logRecovery ends the outage that the log has last reported, if there is one.
func (f *follower) logRecovery() {
	if f.status.isLoaded && (f.replica.awaitsNode.Swap(false) || len(f.logged) > 0) {
		f.replica.log.Warn(fmt.Sprintf("kvs: the live copy of %q is current again", f.replica.prefix), "prefix", f.replica.prefix)
	}
	clear(f.logged)
}

// kindOf tells apart the failures that need different remedies. All others count as one outage.
func kindOf(err error) string {
	for _, kind := range []error{errLagging, errCutOff, errStale, errCatchingUp, errInvalidEvent, errCertificateRefused} {
		if errors.Is(err, kind) {
			return kind.Error()
		}
	}
	if remedyFor(err) == giveUp || needsTLSSettings(err) {
		return fmt.Sprint(problemOf(err).Status, problemOf(err).Code())
	}
	return "outage"
}
