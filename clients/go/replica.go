package kvs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// ownName is the name of the key that is the prefix itself.
	ownName = ""
	// How long a start whose time is over still waits for the conversion of content that has arrived.
	conversionGrace = 100 * time.Millisecond
	// A copy that is older may be the one that lags, and so repairs no cache file.
	maxAge = 3 * time.Second
)

var (
	errClosed    = errors.New("kvs: the copy is closed")
	errNotLoaded = errors.New("no node has delivered the content yet")
)

// status says how current the entries of a replica are.
type status struct {
	// This is zero if they have never been current.
	currentAt time.Time
	err       error
	// The position of the stream at which they were published, or "" if it is unknown.
	cursor string
	// Whether they follow the store, and are not just those of a cache file.
	isLoaded bool
	// Whether a load has removed all entries without a proof that they were deleted, and nothing has arrived since.
	isEmptied bool
}

// view presents a replica to the application, as a [Live] or a [Bound].
type view interface {
	// record gets the former entries of the names that have changed, under the lock of the replica.
	record(before map[string]Entry, previous status)
	// react follows record. The feed calls it without the lock.
	react()
	// wait returns once the application has been told of all changes.
	wait()
	// isCurrent reports whether the view shows what the store had a moment ago.
	isCurrent() bool
	// condition returns what a roll call needs. The feed calls it without the lock.
	condition() condition
}

// replica has the entries at and below a prefix, by their names.
type replica struct {
	prefix  string
	log     *slog.Logger
	timeout time.Duration
	// How long a callback may run before that is logged.
	callbackPatience time.Duration
	// feed publishes the changes of the store until the context ends.
	feed  func(context.Context)
	view  view
	cache *cacheFile
	// reportFailedStart tells the node that the start has failed because of invalid content. It is nil without a node.
	reportFailedStart func(ctx context.Context, invalid error)
	// Whether the view and its cache file lack the value of the prefix itself.
	omitsOwnValue bool
	// Whether a default could silently take the place of a deleted key.
	warnsOfDeletes bool

	// The outcome of the start. The first one counts.
	started   chan error
	running   context.Context
	cancel    context.CancelCauseFunc
	ended     chan struct{}
	startedAt time.Time
	// Whether a start without a node was logged, and the arrival of the content was not.
	awaitsNode atomic.Bool

	// The lock also guards the view. Only the feed changes the entries and the status, so it reads them without the lock.
	mu      sync.RWMutex
	entries map[string]Entry
	status  status
	// Whether the start has succeeded.
	isInUse bool
}

func newReplica(prefix string, log *slog.Logger, timeout time.Duration) *replica {
	return &replica{
		prefix: prefix, log: log, timeout: timeout, callbackPatience: 10 * time.Second,
		entries: map[string]Entry{}, started: make(chan error, 1), ended: make(chan struct{}),
	}
}

// restore takes the content of a cache file, before the start.
func (r *replica) restore(saved content) {
	r.entries, r.status.currentAt, r.status.cursor = saved.entries, saved.currentAt, saved.cursor
}

// origin is where the values in use are from, in the words of the log.
type origin string

const (
	fromStore    origin = "the store"
	fromCache    origin = "its cache file"
	fromDefaults origin = "its defaults"
)

// fallback says what a start can do without a node.
type fallback struct {
	// This is empty if the start needs a node.
	origin origin
	// Why the cache file or the defaults cannot be used, or nil.
	obstacle error
}

func (f fallback) isAvailable() bool { return f.origin != "" }

// start runs the feed for the lifetime, and waits until there is content.
func (r *replica) start(ctx, lifetime context.Context, fallback fallback) error {
	r.running, r.cancel = context.WithCancelCause(lifetime)
	r.startedAt = time.Now()
	go r.run()
	patience := r.timeout
	if fallback.isAvailable() {
		patience = min(patience, firstPatience)
	}
	var err error
	select {
	case err = <-r.started:
		if fallback.isAvailable() && isMisrouted(err) {
			r.logFallback(fallback.origin, err)
			err = nil
		}
	case <-time.After(patience):
		err = r.startWithoutNode(fallback, nil)
	case <-ctx.Done():
		if err = ctx.Err(); err == context.DeadlineExceeded && lifetime.Err() == nil {
			err = r.startWithoutNode(fallback, err)
		}
	}
	if err != nil {
		r.close()
		return err
	}
	r.mu.Lock()
	r.isInUse = true
	count := len(r.entries)
	r.mu.Unlock()
	if r.view.isCurrent() {
		r.log.Debug(fmt.Sprintf("kvs: the live copy of %q uses %d keys from the store", r.prefix, count), "prefix", r.prefix)
	}
	// A program that ends at once needs the file at its next start too.
	r.cache.save()
	return nil
}

func (r *replica) startWithoutNode(fallback fallback, deadline error) error {
	cause := r.err()
	if cause == nil {
		// The content has arrived, so only its conversion can hold up the start.
		select {
		case err := <-r.started:
			return err
		case <-time.After(conversionGrace):
			cause = errSlowConversion
		}
	} else if !errors.Is(cause, ErrUnavailable) {
		cause = fmt.Errorf("%w: %w", ErrUnavailable, cause)
	}
	if !fallback.isAvailable() {
		return errors.Join(cause, deadline, fallback.obstacle)
	}
	r.logFallback(fallback.origin, cause)
	return nil
}

func (r *replica) logFallback(from origin, cause error) {
	message := fmt.Sprintf("kvs: starting with the cache file or the defaults; the live copy of %q starts with %s", r.prefix, from)
	r.log.Warn(message, "prefix", r.prefix, "error", cause)
	// If only the conversion is at fault, its success ends the use of the fallback.
	r.awaitsNode.Store(cause != errSlowConversion && cause != ErrInvalidConfig)
}

func (r *replica) logRefused() {
	r.log.Warn(fmt.Sprintf("kvs: the application refuses the configuration at %q", r.prefix), "prefix", r.prefix)
}

// runCallback logs a callback that blocks, since the later ones wait for it.
func (r *replica) runCallback(callback func()) {
	watchdog := time.AfterFunc(r.callbackPatience, func() {
		if !r.isStopped() {
			r.log.Warn("kvs: a callback has not returned, so later ones wait; run long work in a goroutine", "prefix", r.prefix)
		}
	})
	defer watchdog.Stop()
	callback()
}

func (r *replica) reportStart(err error) {
	select {
	case r.started <- err:
	default:
	}
}

func (r *replica) run() {
	defer close(r.ended)
	stopSaving := r.cache.keepSaving(r.view.isCurrent)
	r.feed(r.running)
	r.mu.Lock()
	r.status.err = r.running.Err()
	wasStarted := r.isInUse || r.status.isLoaded
	r.mu.Unlock()
	stopSaving()
	if cause := context.Cause(r.running); wasStarted && cause != errClosed {
		// A deadline was probably meant for the start alone.
		level := slog.LevelInfo
		if _, hasDeadline := r.running.Deadline(); hasDeadline {
			level = slog.LevelWarn
		}
		const message = "kvs: the live copy has ended with its context; give Live one that lasts, or use Bind"
		r.log.Log(r.running, level, message, "prefix", r.prefix, "error", cause)
	}
}

func (r *replica) close() {
	r.cancel(errClosed)
	<-r.ended
}

func (r *replica) isStopped() bool { return r.running.Err() != nil }

// publish shows changes and a status in one step. An entry without a key is a deletion.
func (r *replica) publish(changes map[string]Entry, status status) {
	if r.apply(changes, status) {
		r.view.react()
	}
}

func (r *replica) apply(changes map[string]Entry, status status) (hasChanged bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.isStopped() {
		return false
	}
	before, previous := map[string]Entry{}, r.status
	for name, entry := range changes {
		if old := r.entries[name]; old.Key != entry.Key || old.UUID != entry.UUID {
			before[name] = old
		}
		setEntry(r.entries, name, entry)
	}
	r.status = status
	if hasChanged = len(before) > 0 || status.isLoaded != previous.isLoaded; hasChanged {
		r.view.record(before, previous)
	}
	return hasChanged
}

func (r *replica) err() error {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.status.failure()
}

func (r *replica) isCurrent() bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.status.failure() == nil && age(r.status.currentAt) < maxAge
}

func (s status) failure() error {
	if s.err == nil && !s.isLoaded {
		return fmt.Errorf("%w: %w", ErrUnavailable, errNotLoaded)
	}
	return s.err
}

// age is the largest duration for the zero time.
func age(currentAt time.Time) time.Duration { return max(0, time.Since(currentAt)) }

func setEntry(entries map[string]Entry, name string, entry Entry) {
	if entry.Key == "" {
		delete(entries, name)
	} else {
		entries[name] = entry
	}
}
