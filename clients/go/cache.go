package kvs

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// How often a copy checks whether another process has replaced its file.
var checkInterval = paced(2 * time.Second)

const maxCursorLength = 4096

var cursorPattern = regexp.MustCompile(`^[A-Za-z0-9_-]+$`)

// cache is the file of a live copy, which is the same in all client libraries.
type cache struct {
	Prefix    string  `json:"prefix"`
	CurrentAt int64   `json:"current_at"`
	Items     []Entry `json:"items"`
	// A cursor of another type than string does not make the file unusable.
	Cursor any `json:"cursor,omitempty"`
}

// content has the entries of a copy by their names, or nil if there are none to use or to save.
type content struct {
	entries   map[string]Entry
	currentAt time.Time
	cursor    string
}

// cacheFile saves the content of a copy. Without a path, it does nothing.
type cacheFile struct {
	path, prefix string
	log          *slog.Logger
	content      func() content
	isUnsaved    atomic.Bool
	due          chan struct{}

	mu sync.Mutex
	// Why the last write has failed, or "".
	failure string
	// The timestamps of the values that were last saved, and the time of the file that was last checked.
	written    map[string]int64
	modifiedAt time.Time
	// Each repair of the same content doubles the time until the next check, so that copies that disagree do not keep taking turns.
	repairs atomic.Int32
}

func newCacheFile(path, prefix string, log *slog.Logger) *cacheFile {
	return &cacheFile{path: path, prefix: prefix, log: log, due: make(chan struct{}, 1)}
}

// open returns the saved content, and sets the source of the content that is saved from now on.
func (f *cacheFile) open(source func() content) (content, error) {
	f.content = source
	saved, err := f.read()
	if f.path == "" || errors.Is(err, fs.ErrNotExist) {
		return content{}, nil
	}
	if err != nil {
		return content{}, f.unusable(err)
	}
	entries, now := map[string]Entry{}, time.Now()
	for _, entry := range saved.Items {
		if name, _ := nameBelow(f.prefix, entry.Key); !entry.hasExpired(now) {
			setEntry(entries, name, entry)
		}
	}
	return content{entries, time.UnixMilli(saved.CurrentAt), saved.validCursor()}, nil
}

func (f *cacheFile) read() (cache, error) {
	text, err := os.ReadFile(f.path)
	var saved cache
	if err == nil {
		err = json.Unmarshal(bytes.TrimPrefix(text, []byte("\ufeff")), &saved)
	}
	if err == nil && (saved.Prefix != f.prefix || saved.Items == nil) {
		err = fmt.Errorf("it is not a copy of %q", f.prefix)
	}
	return saved, err
}

// unusable logs and returns why the start cannot use the file.
func (f *cacheFile) unusable(cause error) error {
	err := fmt.Errorf("the cache file %s is unusable: %w", f.path, cause)
	f.log.Warn("kvs: starting without the cache", "error", err)
	return err
}

// touch notes that the content has changed.
func (f *cacheFile) touch() {
	f.isUnsaved.Store(true)
	select {
	case f.due <- struct{}{}:
	default:
	}
}

// keepSaving saves at most once a second, so that a slow disk delays no change. The function that it returns saves a last time.
func (f *cacheFile) keepSaving(isCurrent func() bool) (stop func()) {
	if f.path == "" {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for ctx.Err() == nil {
			select {
			case <-f.due:
				f.save()
				sleep(ctx, paced(time.Second))
			case <-time.After(checkInterval << f.repairs.Load()):
				if isCurrent() {
					f.check()
				}
			case <-ctx.Done():
			}
		}
	}()
	return func() {
		cancel()
		<-ended
		f.save()
	}
}

// check makes the content due again if a process that lags has replaced it.
func (f *cacheFile) check() {
	f.mu.Lock()
	defer f.mu.Unlock()
	file, err := os.Stat(f.path)
	if err != nil || f.written == nil || file.ModTime().Equal(f.modifiedAt) {
		return
	}
	f.modifiedAt = file.ModTime()
	if saved, err := f.read(); err == nil && isBehind(saved.stamps(), f.written) {
		f.repairs.Add(1)
		f.touch()
	}
}

func (f *cacheFile) save() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.path == "" || !f.isUnsaved.Swap(false) {
		return
	}
	err := f.write(f.content())
	if err == nil {
		f.failure = ""
		return
	}
	f.touch()
	// The whole error has the name of a temporary file, which differs each time.
	if cause := rootCause(err).Error(); cause != f.failure {
		f.failure = cause
		f.log.Warn("kvs: cannot write the cache file", "file", f.path, "error", err)
	}
}

func (f *cacheFile) write(c content) error {
	if c.entries == nil {
		return nil
	}
	saved := cache{Prefix: f.prefix, CurrentAt: c.currentAt.UnixMilli(), Items: slices.AppendSeq([]Entry{}, maps.Values(c.entries))}
	if c.cursor != "" {
		saved.Cursor = c.cursor
	}
	if own := saved.stamps(); f.written == nil || !maps.Equal(own, f.written) {
		f.written = own
		f.repairs.Store(0)
	}
	text, err := encode(saved)
	if err != nil {
		return err
	}
	return replaceFile(f.path, text.Bytes)
}

// validCursor returns "" for a cursor that could make a node or a proxy refuse the request.
func (c cache) validCursor() string {
	if cursor, _ := c.Cursor.(string); len(cursor) <= maxCursorLength && cursorPattern.MatchString(cursor) {
		return cursor
	}
	return ""
}

func (c cache) stamps() map[string]int64 {
	stamps := make(map[string]int64, len(c.Items))
	for _, entry := range c.Items {
		stamps[entry.Key] = entry.Timestamp
	}
	return stamps
}

// isBehind reports whether a file differs without having a newer value. A key that only one side has may be new or deleted.
func isBehind(found, own map[string]int64) bool {
	for key, stamp := range own {
		if found[key] > stamp {
			return false
		}
	}
	return !maps.Equal(found, own)
}

// replaceFile writes a file that only its owner can read, and that is complete even after a crash.
func replaceFile(path string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	file, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	_, err = file.Write(content)
	if err := cmp.Or(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	return os.Rename(file.Name(), path)
}

func rootCause(err error) error {
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	return err
}
