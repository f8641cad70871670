package kvs

import (
	"context"
	"strings"
)

// Source is a [*Client] or a [*FakeStore]. Code that takes a Source can be tested without a node.
type Source interface {
	Live(ctx context.Context, prefix string, options ...LiveOption) (*Live, error)

	// replicate returns a replica that has not started yet.
	replicate(prefix string, options followOptions) (*replica, error)
}

// LiveOption changes [Client.Live] or [Bind].
type LiveOption func(*followOptions)

// CacheFile keeps the content in a file, which is used if no node delivers it within three seconds at the start.
// Its folder is created if it is missing.
func CacheFile(path string) LiveOption { return func(o *followOptions) { o.cacheFile = path } }

// Defaults stand for the values that the store lacks. With them, the start waits at most three seconds for a node.
//
// They are a map from names such as "db/host" to values as for [Client.Put]. [Bind] also takes a value of its type, or a pointer
// to one. It copies that value deeply, except for fields that encoding/json ignores.
func Defaults(values any) LiveOption { return func(o *followOptions) { o.defaults = values } }

// OnChange makes a [Live] call a function with the names of the keys that have changed since the start.
//
// Calls run one at a time, and never delay the copy: the names that change during a call are merged into the next one.
// The copy that the function receives keeps its content until the function returns.
func OnChange(callback func(config *Live, names []string)) LiveOption {
	return func(o *followOptions) { o.onChange = callback }
}

// OnValue makes a [Bound] call a function with each new value. Calls run one at a time, and never delay the value: of the values
// that arrive during a call, the next call gets the newest.
func OnValue[T any](callback func(value *T)) LiveOption {
	return func(o *followOptions) { o.onValue = callback }
}

type followOptions struct {
	cacheFile string
	defaults  any
	onChange  func(*Live, []string)
	onValue   any
	// Whether a prefix beyond the token's scopes fails the start, instead of looking empty.
	isStrict bool
}

func collectFollowOptions(options []LiveOption) (all followOptions) {
	for _, option := range options {
		option(&all)
	}
	return all
}

func (c *Client) replicate(prefix string, options followOptions) (*replica, error) {
	stream, err := newStream(c.transport, prefix, FromStart)
	if err != nil {
		return nil, err
	}
	stream.isForCopy, stream.isStrict = true, options.isStrict
	r := newReplica(canonical(prefix), c.transport.log, c.transport.timeout)
	f := newFollower(r, stream)
	r.feed, r.reportFailedStart, r.cache = f.run, f.reportFailedStart, newCacheFile(options.cacheFile, r.prefix, r.log)
	return r, nil
}

// canonical returns a valid key or prefix without its optional slashes.
func canonical(prefix string) string { return strings.Trim(prefix, "/") }

// nameBelow returns the name of a key, and whether the key is at or below the prefix.
func nameBelow(prefix, key string) (string, bool) {
	switch prefix {
	case key:
		return ownName, true
	case "":
		return key, true
	}
	return strings.CutPrefix(key, prefix+"/")
}

// keyBelow is the inverse of nameBelow.
func keyBelow(prefix, name string) string { return canonical(prefix + "/" + name) }
