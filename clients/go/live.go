package kvs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"
)

// LiveOption changes [Client.Live].
type LiveOption func(*follower)

// CacheFile keeps the content in a file, which is used if no node delivers it within three seconds at the start.
func CacheFile(path string) LiveOption { return func(f *follower) { f.cacheFile = path } }

// OnChange calls a function with the names of the keys that have changed since the start. The copy waits for it.
func OnChange(callback func(config *Live, names []string)) LiveOption {
	return func(f *follower) { f.onChange = callback }
}

// Live is a local copy of the values below a prefix, by their names without the prefix. It is safe for concurrent use.
// The bytes of its entries are shared, and must not be modified.
type Live struct {
	close func()

	mu        sync.RWMutex
	entries   map[string]Entry
	currentAt time.Time
	err       error
}

// Live loads the values below a prefix, and keeps them current until the context ends or the copy is closed.
func (c *Client) Live(ctx context.Context, prefix string, options ...LiveOption) (*Live, error) {
	stream, err := newStream(c.transport, prefix, FromStart)
	if err != nil {
		return nil, err
	}
	running, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	live := &Live{close: func() { cancel(); <-done }}
	f := &follower{live: live, stream: stream, prefix: strings.TrimPrefix(prefix, "/"), started: make(chan error, 1)}
	for _, option := range options {
		option(f)
	}
	cacheErr := f.loadCache()
	isCached, patience := live.entries != nil, c.transport.timeout
	if isCached {
		patience = min(patience, firstPatience)
	} else if cacheErr != nil {
		c.transport.log.Warn("kvs: starting without the cache", "error", cacheErr)
	}
	go func() {
		defer close(done)
		f.run(running)
	}()
	select {
	case err = <-f.started:
	case <-ctx.Done():
		err = ctx.Err()
	case <-time.After(patience):
		f.isInUse.Store(isCached)
		if !isCached {
			err = fmt.Errorf("%w: %w", ErrUnavailable, errors.Join(cmp.Or(live.Err(), errSilent), cacheErr))
		}
	}
	if err != nil {
		live.Close()
		return nil, err
	}
	return live, nil
}

// Get returns the entry with a name such as "db/host".
func (l *Live) Get(name string) (Entry, bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	entry, ok := l.entries[name]
	return entry, ok
}

// Decode parses a JSON value into target. The error is [ErrNotFound] if there is none.
func (l *Live) Decode(name string, target any) error {
	if entry, ok := l.Get(name); ok {
		return entry.Decode(target)
	}
	return fmt.Errorf("%w: %s", ErrNotFound, name)
}

// Snapshot returns all entries at one moment.
func (l *Live) Snapshot() map[string]Entry {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return maps.Clone(l.entries)
}

// Age returns the time since the copy was last known to be current. Up to two seconds are normal.
func (l *Live) Age() time.Duration {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return max(0, time.Since(l.currentAt))
}

// Err returns why the copy is not current, or nil.
func (l *Live) Err() error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.err
}

// Close stops the updates, and waits until the cache file is written. It does not wait for [OnChange], which may call it.
func (l *Live) Close() { l.close() }
