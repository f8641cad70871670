package kvs

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// digestOf identifies the versions of some entries, so that a node that has the same ones need not list them.
func digestOf(entries map[string]Entry) string {
	lines := make(map[string]string, len(entries))
	for _, entry := range entries {
		// Keys are sorted segment by segment.
		lines[strings.ReplaceAll(entry.Key, "/", "\x01")] = fmt.Sprintln(entry.UUID, entry.Timestamp, entry.Key)
	}
	hash := sha256.New()
	for _, key := range slices.Sorted(maps.Keys(lines)) {
		hash.Write([]byte(lines[key]))
	}
	return hex.EncodeToString(hash.Sum(nil))
}
