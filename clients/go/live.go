package kvs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

// Live is a local copy of the values below a prefix, by their names without the prefix. It is safe for concurrent use.
// The bytes of its entries are shared, and must not be modified. The zero Live is an empty copy that never changes.
type Live struct {
	view *liveView
	// During a callback, the former entries of the names that have changed since it began. Otherwise nil.
	pinned map[string]Entry
}

// Live loads the values below a prefix, and keeps them current until the context ends or the copy is closed.
func (c *Client) Live(ctx context.Context, prefix string, options ...LiveOption) (*Live, error) {
	return startLive(ctx, c, prefix, collectFollowOptions(options))
}

func startLive(ctx context.Context, source Source, prefix string, options followOptions) (*Live, error) {
	if options.onValue != nil {
		return nil, errors.New("kvs: OnValue is an option of Bind; Live takes OnChange")
	}
	r, err := source.replicate(prefix, options)
	if err != nil {
		return nil, err
	}
	view := &liveView{replica: r, onChange: options.onChange, unreported: map[string]bool{}}
	if view.defaults, err = defaultEntries(r.prefix, options.defaults); err != nil {
		return nil, err
	}
	r.view, r.omitsOwnValue, view.callbacks.work = view, true, view.report
	saved, cacheErr := r.cache.open(view.content)
	fallback := fallback{obstacle: cacheErr}
	if view.defaults != nil {
		fallback.origin = fromDefaults
	}
	if saved.entries != nil {
		fallback.origin = fromCache
		delete(saved.entries, ownName)
		r.restore(saved)
	}
	if err := r.start(ctx, ctx, fallback); err != nil {
		return nil, err
	}
	return &Live{view: view}, nil
}

// Get returns the entry with a name such as "db/host". A default has no version.
func (l *Live) Get(name string) (Entry, bool) {
	view := l.viewOrEmpty()
	view.mu.RLock()
	defer view.mu.RUnlock()
	entry, isPinned := l.pinned[name]
	if !isPinned {
		entry = view.entries[name]
	}
	if entry.Key != "" && name != ownName {
		return entry, true
	}
	entry, ok := view.defaults[name]
	return entry, ok
}

// Decode converts a value as [Entry.Decode] does. The error is [ErrNotFound] if there is none.
func (l *Live) Decode(name string, target any) error {
	if entry, ok := l.Get(name); ok {
		return entry.Decode(target)
	}
	return fmt.Errorf("%w: %s", ErrNotFound, name)
}

// Snapshot returns all entries at one moment.
func (l *Live) Snapshot() map[string]Entry {
	view := l.viewOrEmpty()
	view.mu.RLock()
	defer view.mu.RUnlock()
	entries := maps.Clone(view.entries)
	for name, entry := range l.pinned {
		setEntry(entries, name, entry)
	}
	delete(entries, ownName)
	for name, entry := range view.defaults {
		if _, isStored := entries[name]; !isStored {
			entries[name] = entry
		}
	}
	return entries
}

// Age returns the time since the copy was last known to be current. Up to two seconds are normal. It is the largest duration
// while the copy has only its defaults.
func (l *Live) Age() time.Duration {
	view := l.viewOrEmpty()
	view.mu.RLock()
	defer view.mu.RUnlock()
	return age(view.status.currentAt)
}

// Err returns why the copy is not current, or nil.
func (l *Live) Err() error { return l.viewOrEmpty().err() }

// Refuse reports that the application cannot use a snapshot, so that a rollout that checks its instances is undone. The refusal
// lasts until the next change, and affects neither the entries nor [Live.Err]. It does nothing if the snapshot is outdated.
func (l *Live) Refuse(snapshot map[string]Entry) {
	if l.view != nil && l.view.refuse(snapshot) {
		l.view.logRefused()
	}
}

// Close stops the updates, and waits until the cache file is written. It does not wait for [OnChange], which may call it.
func (l *Live) Close() {
	if l.view != nil {
		l.view.close()
	}
}

func (l *Live) viewOrEmpty() *liveView { return cmp.Or(l.view, emptyView) }

var emptyView = &liveView{replica: &replica{status: status{isLoaded: true}}}

// liveView is what a [Live] shares with those that its callback receives.
type liveView struct {
	*replica
	defaults  map[string]Entry
	onChange  func(*Live, []string)
	callbacks worker
	hasWarned bool

	unreported map[string]bool
	// The copy of the running callback, or nil.
	calling *Live
	// Whether the application has refused the present entries.
	isRefused bool
}

func (v *liveView) record(before map[string]Entry, previous status) {
	delete(before, ownName)
	v.isRefused = v.isRefused && len(before) == 0
	// The first content is no change if the start returns with it.
	if v.onChange == nil || !previous.isLoaded && !v.isInUse {
		return
	}
	for name, entry := range before {
		v.unreported[name] = true
		if v.calling == nil {
			continue
		}
		if _, isPinned := v.calling.pinned[name]; !isPinned {
			v.calling.pinned[name] = entry
		}
	}
}

func (v *liveView) react() {
	if _, hasOwnValue := v.entries[ownName]; hasOwnValue && len(v.entries) == 1 && !v.hasWarned {
		v.hasWarned = true
		v.log.Warn("kvs: the live copy is empty, since it omits the value of the key itself; use Bind to follow that", "prefix", v.prefix)
	}
	if v.onChange != nil {
		v.callbacks.wake()
	}
	if v.status.isLoaded {
		v.cache.touch()
		v.reportStart(nil)
	}
}

func (v *liveView) wait() { v.callbacks.wait() }

// refuse reports whether a refusal begins. Defaults have no version, and so count as absent.
func (v *liveView) refuse(snapshot map[string]Entry) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, entries := range []map[string]Entry{v.entries, snapshot} {
		for name := range entries {
			if name != ownName && snapshot[name].UUID != v.entries[name].UUID {
				return false
			}
		}
	}
	isNew := !v.isRefused
	v.isRefused = true
	return isNew
}

func (v *liveView) condition() condition {
	isBusy := v.callbacks.isBusy()
	v.mu.RLock()
	defer v.mu.RUnlock()
	return condition{isBusy: isBusy, isRefused: v.isRefused, currentAt: v.status.currentAt}
}

func (v *liveView) report() {
	config, names := v.pin()
	defer v.unpin()
	if len(names) > 0 && !v.isStopped() {
		slices.Sort(names)
		v.runCallback(func() { v.onChange(config, names) })
	}
}

func (v *liveView) pin() (*Live, []string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	names := slices.Collect(maps.Keys(v.unreported))
	v.calling, v.unreported = &Live{view: v, pinned: map[string]Entry{}}, map[string]bool{}
	return v.calling, names
}

func (v *liveView) unpin() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.calling.pinned = nil
	v.calling = nil
}

// content returns what the cache file gets.
func (v *liveView) content() content {
	v.mu.RLock()
	defer v.mu.RUnlock()
	if !v.status.isLoaded {
		return content{}
	}
	entries := maps.Clone(v.entries)
	delete(entries, ownName)
	return content{entries, v.status.currentAt, v.status.cursor}
}
