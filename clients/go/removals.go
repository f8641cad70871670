package kvs

import (
	"fmt"
	"slices"

	"kalzu.dev/kvs/internal/document"
)

// logRemovals warns of keys whose absence the application could overlook. The feed calls it before it publishes the changes.
// The unlisted names are those that a load has removed without a delete or an expiry.
func (r *replica) logRemovals(changes map[string]Entry, unlisted map[string]bool) {
	var keys []string
	for name, entry := range changes {
		old := r.entries[name]
		if entry.Key != "" || old.Key == "" || name == ownName && r.omitsOwnValue {
			continue
		}
		if unlisted[name] || r.warnsOfDeletes && old.Expires == 0 {
			keys = append(keys, old.Key)
		}
	}
	if keys == nil {
		return
	}
	others := ""
	if len(keys) > 1 {
		others = fmt.Sprintf(" with %d more", len(keys)-1)
	}
	const format = "kvs: the key %q has disappeared from %q%s; it was deleted, or this user may no longer read it"
	r.log.Warn(fmt.Sprintf(format, document.WithoutSecretNames(slices.Min(keys)), r.prefix, others), "prefix", r.prefix)
}
