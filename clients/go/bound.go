package kvs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync/atomic"
	"time"
)

var errSlowConversion = errors.New("kvs: a Validate or Unmarshal method of the configuration does not return")

var whatStays = map[origin]string{
	fromStore:    "the last valid value from the store stays in use",
	fromCache:    "the value from its cache file stays in use",
	fromDefaults: "its defaults stay in use",
}

// Bound is a value that follows a key and all keys below it. It is safe for concurrent use.
type Bound[T any] struct {
	value atomic.Pointer[T]

	*replica
	converter              converter[T]
	onValue                func(*T)
	conversions, callbacks worker

	// The content that the value was made from, and its conversion.
	valid     content
	converted conversion[T]
	// The value is current while these are equal. They count the changes of the replica.
	version, validVersion int
	// Why the value is not that of the newest content, or nil.
	invalid error
	// The value that the application knows, or nil before it knows one.
	reported *T
	// The last value that the application has refused, or nil.
	refused *T
	// Where the value is from.
	origin origin
	// Whether the log has a refusal of invalid content, but not yet its end.
	isRefusalLogged bool
}

// Bind builds one document from a key and all keys below it, converts it to T, and keeps the result current until it is closed.
// The context limits only the start.
//
// The conversion follows encoding/json, with [json.Number] for numbers in an interface. In addition, text is parsed as JSON where T
// wants no string, a number or boolean that is the whole value of a key fits a string, and a [time.Duration] may be a string such
// as "30s". Null fits only a pointer, map, slice, interface or [json.Unmarshaler]. If T has a method `Validate() error`, it must
// accept the value. An invalid change keeps the last valid value, and shows in [Bound.Err] and in the log.
//
// It takes [Defaults], [CacheFile] and [OnValue], and starts with the first valid content of the store, the cache file and the
// defaults. Without any, the error is [ErrInvalidConfig] or [ErrUnavailable].
func Bind[T any](ctx context.Context, source Source, key string, options ...LiveOption) (*Bound[T], error) {
	b, err := newBound[T](source, key, collectFollowOptions(options))
	if err != nil {
		return nil, err
	}
	if err := b.start(ctx, context.Background(), b.useFallback()); err != nil {
		if errors.Is(err, ErrInvalidConfig) && b.reportFailedStart != nil {
			b.reportFailedStart(ctx, err)
		}
		return nil, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reported = b.value.Load()
	return b, nil
}

func newBound[T any](source Source, key string, options followOptions) (b *Bound[T], err error) {
	onValue, isForT := options.onValue.(func(*T))
	if options.onChange != nil || options.onValue != nil && !isForT {
		return nil, fmt.Errorf("kvs: the callback of this Bind must be OnValue with a %T", onValue)
	}
	b, options.isStrict = &Bound[T]{onValue: onValue}, true
	if b.replica, err = source.replicate(key, options); err != nil {
		return nil, err
	}
	b.view, b.conversions.work, b.callbacks.work = b, b.convert, b.report
	b.converter, err = newConverter[T](b.prefix, options.defaults)
	b.warnsOfDeletes = true
	return b, err
}

// useFallback sets the value from the cache file, or else from the defaults.
func (b *Bound[T]) useFallback() fallback {
	saved, obstacle := b.cache.open(b.content)
	if saved.entries != nil {
		result, err := b.converter.convert(saved.entries)
		if err == nil {
			b.restore(saved)
			b.converted, b.origin = result, fromCache
			b.value.Store(result.value)
			return fallback{origin: fromCache}
		}
		obstacle = b.cache.unusable(err)
	}
	if !b.converter.hasDefaults() {
		return fallback{obstacle: obstacle}
	}
	result, err := b.converter.convert(nil)
	if err != nil {
		return fallback{obstacle: errors.Join(obstacle, fmt.Errorf("the defaults do not suffice: %w", err))}
	}
	b.converted, b.origin = result, fromDefaults
	b.value.Store(result.value)
	return fallback{origin: fromDefaults}
}

// Value returns the newest valid value, and the same pointer until the next change. The value is shared, and must not be modified.
func (b *Bound[T]) Value() *T { return b.value.Load() }

// Age returns the time since the value was last known to be current. Up to two seconds are normal. It is the largest duration
// while the value has only its defaults.
func (b *Bound[T]) Age() time.Duration {
	b.mu.RLock()
	defer b.mu.RUnlock()
	return age(b.currentAt())
}

// Err returns why the value is not current, or nil. It is [ErrInvalidConfig] if the newest content is invalid, even during an outage.
func (b *Bound[T]) Err() error {
	b.mu.RLock()
	defer b.mu.RUnlock()
	if errors.Is(b.invalid, ErrInvalidConfig) && !b.isStopped() {
		return b.invalid
	}
	return cmp.Or(b.status.failure(), b.invalid)
}

// Refuse reports that the application cannot use a value, so that a rollout that checks its instances is undone. The refusal
// lasts until the next value, and affects neither [Bound.Value] nor [Bound.Err]. It does nothing if the value is outdated.
func (b *Bound[T]) Refuse(value *T) {
	b.mu.Lock()
	isNew := value == b.value.Load() && value != b.refused
	if isNew {
		b.refused = value
	}
	b.mu.Unlock()
	if isNew {
		b.logRefused()
	}
}

// Close stops the updates, and waits until the cache file is written. It does not wait for [OnValue], which may call it.
func (b *Bound[T]) Close() { b.close() }

// currentAt requires the lock.
func (b *Bound[T]) currentAt() time.Time {
	if b.version != b.validVersion && b.valid.currentAt.Before(b.status.currentAt) {
		return b.valid.currentAt
	}
	return b.status.currentAt
}

// content returns what the cache file gets.
func (b *Bound[T]) content() content {
	b.mu.RLock()
	defer b.mu.RUnlock()
	cursor := b.valid.cursor
	if b.version == b.validVersion {
		cursor = b.status.cursor
	}
	return content{b.valid.entries, b.currentAt(), cursor}
}

func (b *Bound[T]) record(_ map[string]Entry, previous status) {
	if b.version == b.validVersion {
		b.valid.currentAt, b.valid.cursor = previous.currentAt, previous.cursor
	}
	b.version++
}

func (b *Bound[T]) isCurrent() bool { return b.Err() == nil && b.Age() < maxAge }

func (b *Bound[T]) condition() condition {
	// In this order no work is missed, since a conversion requests the callback before it ends.
	isBusy := b.conversions.isBusy() || b.callbacks.isBusy()
	b.mu.RLock()
	defer b.mu.RUnlock()
	isRefused := b.refused != nil && b.refused == b.value.Load()
	return condition{isBusy: isBusy, invalid: b.invalid, isRefused: isRefused, currentAt: b.currentAt()}
}

func (b *Bound[T]) react() { b.conversions.wake() }

func (b *Bound[T]) wait() {
	b.conversions.wait()
	b.callbacks.wait()
}

func (b *Bound[T]) convert() {
	b.mu.RLock()
	entries, status, version := maps.Clone(b.entries), b.status, b.version
	b.mu.RUnlock()
	watchdog := time.AfterFunc(maxSilence, func() { b.reject(errSlowConversion, version) })
	result, err := b.converter.convert(entries)
	watchdog.Stop()
	if status.isEmptied {
		err = fmt.Errorf("%q has had no keys since a reset or a replacement of the store", b.prefix)
	}
	if err != nil {
		err = fmt.Errorf("%w: %w", ErrInvalidConfig, err)
		b.reject(err, version)
	} else {
		if b.accept(result, entries, status, version) {
			const format = "kvs: the configuration at %q is valid again, and the values from the store are in use"
			b.log.Warn(fmt.Sprintf(format, b.prefix), "prefix", b.prefix)
		}
		b.cache.touch()
		b.callbacks.wake()
	}
	if b.value.Load() == nil {
		b.reportStart(err)
	} else if status.isLoaded {
		b.reportStart(nil)
	}
}

// accept reports whether a refusal that the log has reported is over.
func (b *Bound[T]) accept(result conversion[T], entries map[string]Entry, status status, version int) (endsRefusal bool) {
	// Only conversions change the value, and they run one at a time.
	isNew := b.value.Load() == nil || !result.isLike(b.converted)
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.isStopped() {
		return false
	}
	b.validVersion, b.valid.currentAt, b.invalid = version, status.currentAt, nil
	if status.isLoaded {
		b.valid.entries, b.valid.cursor = entries, status.cursor
		b.origin, endsRefusal, b.isRefusalLogged = fromStore, b.isRefusalLogged, false
	}
	if isNew {
		b.converted = result
		b.value.Store(result.value)
	}
	return endsRefusal
}

func (b *Bound[T]) reject(err error, version int) {
	b.mu.Lock()
	isNew := version > b.validVersion && (b.invalid == nil || b.invalid.Error() != err.Error())
	if isNew {
		b.invalid = err
	}
	// Without a value, Bind returns the error.
	mustLog := isNew && b.value.Load() != nil && !b.isStopped()
	isStart, origin := !b.isInUse && !b.isRefusalLogged && b.status.isLoaded, b.origin
	b.isRefusalLogged = b.isRefusalLogged || mustLog
	b.mu.Unlock()
	if !mustLog {
		return
	}
	if isStart && origin != fromStore {
		b.logFallback(origin, ErrInvalidConfig)
	}
	b.log.Warn("kvs: keeping the last valid configuration; "+whatStays[origin], "prefix", b.prefix, "error", err)
}

func (b *Bound[T]) report() {
	b.mu.Lock()
	value := b.value.Load()
	isNew := b.reported != nil && b.reported != value
	if isNew {
		b.reported = value
	}
	b.mu.Unlock()
	if isNew && b.onValue != nil && !b.isStopped() {
		b.runCallback(func() { b.onValue(value) })
	}
}
