package kvs

import (
	"cmp"
	"context"
	"iter"
	"net/url"
)

// Op is the kind of a [Change].
type Op string

// The kinds of changes.
const (
	OpPut    Op = "put"
	OpDelete Op = "delete"
	OpExpire Op = "expire"
	// OpReset means that changes were missed. Discard what you have: all keys follow again.
	OpReset Op = "reset"
	// OpCaughtUp follows the keys that exist, after [FromStart] and [OpReset].
	OpCaughtUp Op = "caught-up"

	opMetadata Op = "metadata"
	// The scopes or groups of the caller have changed.
	opRights Op = "rights"
	// The stream has repeated a change of the key, or has sent an older one.
	opListed Op = "listed"
	// The node has skipped the listing of a reload, since it has exactly the entries of the copy.
	opUnchanged Op = "unchanged"
	// The changes so far are whole commits, and the node has no further ones.
	opSettled Op = "settled"
	// The stream has not reached the end of the node's commits for a while.
	opLagging Op = "lagging"
)

// isInternal reports whether only live copies get such a change.
func (op Op) isInternal() bool {
	return op == "" || op == opMetadata || op == opRights || op == opListed || op == opUnchanged || op == opSettled || op == opLagging
}

// Positions for [Client.Watch], besides the cursor of a change.
const (
	FromNow   = "now"
	FromStart = "start"
)

// Change is an event of a watch. Only a put has a value.
type Change struct {
	Op Op `json:"op"`
	Entry
	// Cursor lets another watch continue after this change.
	Cursor string `json:"cursor"`
}

// Watch returns the changes at and below a prefix that follow a position. It reconnects for as long as it takes, and ends
// with an error only if the context ends or the request is refused, for example for a revoked token. It logs each outage once.
func (c *Client) Watch(ctx context.Context, prefix, after string) (iter.Seq2[Change, error], error) {
	// "Now" is the time of this call, and not that of the first iteration.
	var now struct{ Cursor string }
	if err := c.read(ctx, withoutFinalSlash(prefix), "/_changes", url.Values{"after": {FromNow}}, &now); err != nil {
		return nil, err
	}
	if after == FromNow || after == "" {
		after = now.Cursor
	}
	stream, err := newStream(c.transport, prefix, after)
	if err != nil {
		return nil, err
	}
	return func(yield func(Change, error) bool) {
		failures := 0
		for change, err := range stream.follow(ctx) {
			if err != nil && remedyFor(err) == giveUp && !isMisrouted(err) {
				yield(Change{}, err)
				return
			}
			// A single failure is no outage, since proxies and restarting nodes end streams routinely.
			if err == nil {
				failures = 0
			} else if failures++; failures == 2 {
				c.transport.log.Warn("kvs: the watch of "+cmp.Or(prefix, "/")+" is interrupted", "error", err)
			}
			if !change.Op.isInternal() && !yield(change, nil) {
				return
			}
		}
		yield(Change{}, ctx.Err())
	}, nil
}
