package kvs

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// cache is the file of a live copy, which is the same in all client libraries.
type cache struct {
	Prefix    string  `json:"prefix"`
	CurrentAt int64   `json:"current_at"`
	Items     []Entry `json:"items"`
}

func (f *follower) loadCache() error {
	text, err := os.ReadFile(f.cacheFile)
	if f.cacheFile == "" || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var saved cache
	if err == nil {
		err = json.Unmarshal(bytes.TrimPrefix(text, []byte("\ufeff")), &saved)
	}
	if err == nil && (saved.Prefix != f.prefix || saved.Items == nil) {
		err = fmt.Errorf("it is not a copy of %q", f.prefix)
	}
	if err != nil {
		return fmt.Errorf("the cache file %s is unusable: %w", f.cacheFile, err)
	}
	f.live.entries, f.live.currentAt = map[string]Entry{}, time.UnixMilli(saved.CurrentAt)
	for _, entry := range saved.Items {
		f.live.entries[f.name(entry.Key)] = entry
	}
	f.dropExpired()
	return nil
}

func (f *follower) saveCache() {
	if f.cacheFile == "" || !f.isUnsaved {
		return
	}
	f.isUnsaved = false
	items := slices.AppendSeq([]Entry{}, maps.Values(f.live.entries))
	text, err := encode(cache{f.prefix, f.live.currentAt.UnixMilli(), items})
	if err == nil {
		err = replaceFile(f.cacheFile, text.Bytes)
	}
	if err != nil {
		f.stream.transport.log.Warn("kvs: cannot write the cache file", "file", f.cacheFile, "error", err)
	}
}

// replaceFile writes a file that only its owner can read, and that is complete even after a crash.
func replaceFile(path string, content []byte) error {
	file, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	_, err = file.Write(content)
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	return os.Rename(file.Name(), path)
}
