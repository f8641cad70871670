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
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// cache is the file of a live copy, which is the same in all client libraries.
type cache struct {
	Prefix    string  `json:"prefix"`
	CurrentAt int64   `json:"current_at"`
	Items     []Entry `json:"items"`
}

// content has the entries of a copy by their names, or nil if there are none to use or to save.
type content struct {
	entries   map[string]Entry
	currentAt time.Time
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
}

func newCacheFile(path, prefix string, log *slog.Logger) *cacheFile {
	return &cacheFile{path: path, prefix: prefix, log: log, due: make(chan struct{}, 1)}
}

// open returns the saved content, and sets the source of the content that is saved from now on.
func (f *cacheFile) open(source func() content) (content, error) {
	f.content = source
	text, err := os.ReadFile(f.path)
	if f.path == "" || errors.Is(err, fs.ErrNotExist) {
		return content{}, nil
	}
	var saved cache
	if err == nil {
		err = json.Unmarshal(bytes.TrimPrefix(text, []byte("\ufeff")), &saved)
	}
	if err == nil && (saved.Prefix != f.prefix || saved.Items == nil) {
		err = fmt.Errorf("it is not a copy of %q", f.prefix)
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
	return content{entries, time.UnixMilli(saved.CurrentAt)}, nil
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
func (f *cacheFile) keepSaving() (stop func()) {
	if f.path == "" {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for isRunning := true; isRunning; isRunning = sleep(ctx, time.Second) {
			select {
			case <-f.due:
				f.save()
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
	text, err := encode(cache{f.prefix, c.currentAt.UnixMilli(), slices.AppendSeq([]Entry{}, maps.Values(c.entries))})
	if err != nil {
		return err
	}
	return replaceFile(f.path, text.Bytes)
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
