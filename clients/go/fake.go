package kvs

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strconv"
	"sync"
	"time"
)

// FakeStore is a [Source] for unit tests, which needs no node and no settings. It is safe for concurrent use.
//
// Its copies and bound values are the real ones, but they ignore [CacheFile]. When a change returns, they have it, and their
// callbacks have run. A change that a callback makes returns at once, and the outer change waits for it.
type FakeStore struct {
	mu       sync.Mutex
	entries  map[string]Entry
	replicas []*replica
	// How many changes there have been.
	version int
	// Why the first values could not be stored, or nil.
	err error
}

// NewFakeStore returns a store with values as for [FakeStore.Update]. If one is invalid, [Bind] and [FakeStore.Live] fail.
func NewFakeStore(values map[string]any) *FakeStore {
	store := &FakeStore{}
	store.err = store.Update(values)
	return store
}

// Live is like [Client.Live].
func (s *FakeStore) Live(ctx context.Context, prefix string, options ...LiveOption) (*Live, error) {
	return startLive(ctx, s, prefix, collectFollowOptions(options))
}

// Put writes a key. A [Blob] or []byte is stored as bytes, and any other value as JSON.
func (s *FakeStore) Put(key string, value any) error { return s.Update(map[string]any{key: value}) }

// Update writes several keys as one change. After an error, none is written.
func (s *FakeStore) Update(values map[string]any) error {
	changes := make(map[string]Entry, len(values))
	for key, value := range values {
		if _, err := keyPath(key, ""); err != nil {
			return err
		}
		entry, err := newEntry(canonical(key), value)
		if err != nil {
			return err
		}
		changes[entry.Key] = entry
	}
	return s.change(changes)
}

// Delete deletes a key. The error is [ErrNotFound] if it has no value.
func (s *FakeStore) Delete(key string) error {
	if _, err := keyPath(key, ""); err != nil {
		return err
	}
	return s.change(map[string]Entry{canonical(key): {}})
}

func (s *FakeStore) change(changes map[string]Entry) error {
	if err := s.commit(changes); err != nil || isInWorker() {
		return err
	}
	for awaited := -1; ; {
		s.mu.Lock()
		replicas, version := slices.Clone(s.replicas), s.version
		s.mu.Unlock()
		if version == awaited {
			return nil
		}
		for _, r := range replicas {
			r.view.wait()
		}
		awaited = version
	}
}

func (s *FakeStore) commit(changes map[string]Entry) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.version++; s.entries == nil {
		s.entries = map[string]Entry{}
	}
	for key, entry := range changes {
		if entry.Key != "" {
			entry.Version = Version{UUID: "fake-" + strconv.Itoa(s.version), Timestamp: time.Now().UnixMilli()}
		} else if _, exists := s.entries[key]; !exists {
			return fmt.Errorf("%w: %s", ErrNotFound, key)
		}
		changes[key] = entry
		setEntry(s.entries, key, entry)
	}
	for _, r := range s.replicas {
		deliver(r, changes)
	}
	return nil
}

func (s *FakeStore) replicate(prefix string, _ followOptions) (*replica, error) {
	if _, err := keyPath(withoutFinalSlash(prefix), "/_changes"); err != nil || s.err != nil {
		return nil, cmp.Or(err, s.err)
	}
	r := newReplica(canonical(prefix), slog.Default(), math.MaxInt64)
	r.feed, r.cache = func(ctx context.Context) { s.feed(ctx, r) }, newCacheFile("", r.prefix, r.log)
	return r, nil
}

func (s *FakeStore) feed(ctx context.Context, r *replica) {
	s.mu.Lock()
	s.replicas = append(s.replicas, r)
	deliver(r, s.entries)
	s.mu.Unlock()
	// Like the heartbeats of a node, this keeps the age low.
	for sleep(ctx, time.Second) {
		s.mu.Lock()
		deliver(r, nil)
		s.mu.Unlock()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.replicas = slices.DeleteFunc(s.replicas, func(other *replica) bool { return other == r })
}

// deliver publishes those entries, by their keys, that belong to the replica.
func deliver(r *replica, entries map[string]Entry) {
	changes := map[string]Entry{}
	for key, entry := range entries {
		if name, ok := nameBelow(r.prefix, key); ok {
			changes[name] = entry
		}
	}
	r.logRemovals(changes, nil)
	r.publish(changes, status{currentAt: time.Now(), isLoaded: true})
}
