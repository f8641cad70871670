package kvs

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// A change of permissions causes no events for the keys that it reveals or hides.
const reloadInterval = 10 * time.Minute

// follower applies a stream to a live copy, which only its goroutine changes.
type follower struct {
	live              *Live
	stream            *stream
	prefix, cacheFile string
	onChange          func(*Live, []string)
	started           chan error
	isInUse           atomic.Bool

	// The content that replaces that of the copy once it is complete, or nil.
	loading                         map[string]Entry
	isCaughtUp, isLoaded, isUnsaved bool
	reloadAt, tidiedAt              time.Time
	loggedCode                      string
}

func (f *follower) run(ctx context.Context) {
	defer f.saveCache()
	for ctx.Err() == nil {
		f.stream.cursor, f.loading, f.isCaughtUp = FromStart, map[string]Entry{}, false
		for change, err := range f.stream.follow(ctx) {
			f.step(ctx, change, err)
			if f.live.err == nil && f.loading == nil && time.Now().After(f.reloadAt) {
				break
			}
		}
	}
	f.live.mu.Lock()
	defer f.live.mu.Unlock()
	f.live.err = ctx.Err()
}

func (f *follower) step(ctx context.Context, change Change, err error) {
	wasLoaded, wasHealthy := f.isLoaded, f.live.err == nil
	var names []string
	f.live.mu.Lock()
	if f.live.err = err; err == nil {
		names = append(f.apply(change), f.finishLoading()...)
		f.noteContact()
	}
	isTidying := time.Since(f.tidiedAt) > time.Second || f.isLoaded != wasLoaded
	if isTidying {
		names, f.tidiedAt = append(names, f.dropExpired()...), time.Now()
	}
	f.live.mu.Unlock()

	isRefused := err != nil && remedyFor(err) == giveUp
	if wasHealthy && f.live.err != nil || isRefused && problemOf(err).Code() != f.loggedCode {
		f.loggedCode = problemOf(err).Code()
		f.stream.transport.log.Warn("kvs: the live copy is not current", "prefix", f.prefix, "error", f.live.err)
	}
	f.isUnsaved = f.isUnsaved || len(names) > 0
	if len(names) > 0 && f.onChange != nil && ctx.Err() == nil && (wasLoaded || f.isInUse.Load()) {
		slices.Sort(names)
		// The callback may call Close, which waits for this goroutine.
		calling, returned := context.WithCancel(ctx)
		go func() {
			defer returned()
			f.onChange(f.live, slices.Compact(names))
		}()
		<-calling.Done()
	}
	if isTidying {
		f.saveCache()
	}
	if !wasLoaded && (f.isLoaded || isRefused) && len(f.started) == 0 {
		f.started <- err
	}
}

// apply returns the name that has changed in the copy, if any.
func (f *follower) apply(change Change) []string {
	switch change.Op {
	case OpReset:
		f.loading, f.isCaughtUp = map[string]Entry{}, false
	case OpCaughtUp:
		f.isCaughtUp, f.reloadAt = true, time.Now().Add(reloadInterval)
	case opMetadata:
		if time.Until(f.reloadAt) > time.Second {
			f.reloadAt = time.Now().Add(time.Second)
		}
	}
	if change.Key == "" || change.Key == f.prefix {
		return nil
	}
	name, entries := f.name(change.Key), f.loading
	if entries == nil {
		entries = f.live.entries
	}
	before := entries[name].UUID
	if change.Op == OpPut {
		entries[name] = change.Entry
	} else {
		delete(entries, name)
	}
	if f.loading != nil || entries[name].UUID == before {
		return nil
	}
	return []string{name}
}

// finishLoading replaces the content at once. A node that is cut off may lack what the copy already has.
func (f *follower) finishLoading() (names []string) {
	if f.loading == nil || !f.isCaughtUp || !f.stream.cutOffAt.IsZero() && !f.coversCache() {
		return nil
	}
	for _, entries := range []map[string]Entry{f.live.entries, f.loading} {
		for name := range entries {
			if f.live.entries[name].UUID != f.loading[name].UUID {
				names = append(names, name)
			}
		}
	}
	f.live.entries, f.live.currentAt, f.loading, f.isLoaded, f.isUnsaved = f.loading, time.Now(), nil, true, true
	return names
}

// coversCache reports whether the loaded content is the first, and has each saved value or a newer one.
func (f *follower) coversCache() bool {
	for name, entry := range f.live.entries {
		if f.loading[name].Timestamp < entry.Timestamp {
			return false
		}
	}
	return !f.isLoaded
}

func (f *follower) noteContact() {
	if at := f.stream.cutOffAt; !at.IsZero() {
		f.live.err = errCutOff
		if at.Before(f.live.currentAt) {
			f.live.currentAt = at
		}
	} else if f.loading == nil {
		f.live.currentAt = time.Now()
	}
}

// dropExpired does not rely on the node, which may be away or may never have had the value.
func (f *follower) dropExpired() (names []string) {
	now := time.Now().UnixMilli()
	for name, entry := range f.live.entries {
		if entry.Expires != 0 && entry.Expires <= now {
			delete(f.live.entries, name)
			names = append(names, name)
		}
	}
	return names
}

func (f *follower) name(key string) string { return strings.TrimPrefix(key, f.prefix+"/") }
