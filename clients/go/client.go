// Package kvs is the client of Kalzu KVS, a replicated key-value store.
//
// A [Client] reads its own writes on every node, changes nodes when one fails, and repeats requests where that is safe.
// [Bind] keeps a typed configuration current, and a [FakeStore] stands in for the client in its tests.
package kvs

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"strings"
)

// Client is a client of one cluster. It is safe for concurrent use.
type Client struct{ transport *transport }

// New checks the settings and returns a client. It sends no request.
func New(config Config) (*Client, error) {
	transport, err := newTransport(config)
	if err != nil {
		return nil, fmt.Errorf("kvs: %w", err)
	}
	return &Client{transport}, nil
}

// Close closes idle connections. Watches, live copies and bound values keep running.
func (c *Client) Close() { c.transport.connector.current.Load().http.CloseIdleConnections() }

// Get reads a key. The error is [ErrNotFound] if it has no value.
func (c *Client) Get(ctx context.Context, key string) (Entry, error) { return c.get(ctx, key, nil) }

// GetRevision reads a version from [Client.History].
func (c *Client) GetRevision(ctx context.Context, key, uuid string) (Entry, error) {
	return c.get(ctx, key, url.Values{"revision": {uuid}})
}

// Put writes a key. A [Blob] or []byte is stored as bytes, and any other value as JSON.
func (c *Client) Put(ctx context.Context, key string, value any, options ...Option) (version Version, err error) {
	body, err := encode(value)
	if err == nil {
		err = c.write(ctx, http.MethodPut, key, body, collect(options), &version)
	}
	return version, err
}

// Patch changes members of a JSON value by a merge patch (RFC 7396), in which null removes a member.
func (c *Client) Patch(ctx context.Context, key string, patch any, options ...Option) (version Version, err error) {
	body, err := encode(patch)
	if err == nil {
		body.ContentType = "application/merge-patch+json"
		err = c.write(ctx, http.MethodPatch, key, body, collect(options), &version)
	}
	return version, err
}

// Delete deletes a key. The error is [ErrNotFound] if it has no value.
func (c *Client) Delete(ctx context.Context, key string, options ...Option) error {
	return c.write(ctx, http.MethodDelete, key, Blob{}, collect(options), nil)
}

// List returns the direct children of a prefix in order. The empty prefix is the root.
func (c *Client) List(ctx context.Context, prefix string) iter.Seq2[Child, error] {
	return pages[Child](ctx, c, withoutFinalSlash(prefix), "/_ls")
}

// Tree returns all values below a prefix in the order of their keys.
func (c *Client) Tree(ctx context.Context, prefix string) iter.Seq2[Entry, error] {
	return pages[Entry](ctx, c, withoutFinalSlash(prefix), "/_tree")
}

// History returns the versions of a key, the newest first.
func (c *Client) History(ctx context.Context, key string) iter.Seq2[Revision, error] {
	return pages[Revision](ctx, c, key, "/_history")
}

func (c *Client) get(ctx context.Context, key string, query url.Values) (Entry, error) {
	entry := Entry{Key: key}
	err := c.read(ctx, key, "", query, &entry)
	return entry, err
}

func (c *Client) read(ctx context.Context, key, route string, query url.Values, result any) error {
	path, err := keyPath(key, route)
	if err != nil {
		return err
	}
	return c.transport.call(ctx, request{method: http.MethodGet, path: path, query: query}, result)
}

func (c *Client) write(ctx context.Context, method, key string, body Blob, o writeOptions, result any) error {
	path, err := keyPath(key, "")
	if err != nil {
		return err
	}
	r := request{method: method, path: path, query: o.copies, body: body.Bytes, effect: o.effect()}
	r.header = map[string]string{"Content-Type": body.ContentType, "If-Match": o.IfMatch, "If-None-Match": o.IfNoneMatch}
	// A second delete finds no key, and so waits for no acknowledgements.
	if method == http.MethodDelete && len(o.copies) > 0 {
		r.effect = once
	}
	if o.TTL != "" {
		r.query.Set("ttl", o.TTL)
	}
	return c.transport.call(ctx, r, result)
}

func pages[T any](ctx context.Context, c *Client, key, route string) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for query := (url.Values{}); ; {
			var page struct {
				Items []T
				Next  string
			}
			if err := c.read(ctx, key, route, query, &page); err != nil {
				yield(*new(T), err)
				return
			}
			for _, item := range page.Items {
				if !yield(item, nil) {
					return
				}
			}
			if page.Next == "" {
				return
			}
			query.Set("after", page.Next)
		}
	}
}

// withoutFinalSlash leaves a double slash, which keyPath refuses.
func withoutFinalSlash(prefix string) string {
	if strings.HasSuffix(prefix, "//") {
		return prefix
	}
	return strings.TrimSuffix(prefix, "/")
}

// keyPath refuses the keys that would lead to another key or route. The node checks the other rules.
func keyPath(key, route string) (string, error) {
	path, relative := "/kv", strings.TrimPrefix(key, "/")
	if relative == "" && route != "" {
		return path + route, nil
	}
	for _, segment := range strings.Split(relative, "/") {
		if segment == "" || segment == "." || segment == ".." || segment[0] == '_' {
			return "", malformed("key", fmt.Sprintf(`a segment of %q is empty, "." or "..", or begins with "_"`, key))
		}
		path += "/" + url.PathEscape(segment)
	}
	return path + route, nil
}
