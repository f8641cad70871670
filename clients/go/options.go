package kvs

import (
	"fmt"
	"net/url"
	"strconv"
	"time"
)

// Option changes a write.
type Option func(*writeOptions)

// TTL makes the value of a put expire.
func TTL(ttl time.Duration) Option {
	return func(o *writeOptions) { o.TTL = fmt.Sprintf("%dms", ttl.Milliseconds()) }
}

// IfMatch requires that this is the current version. Only the node that gets the write checks that, so it is no lock.
func IfMatch(uuid string) Option { return func(o *writeOptions) { o.IfMatch = `"` + uuid + `"` } }

// IfAbsent requires that the key has no value. Like [IfMatch], it is no lock.
func IfAbsent() Option { return func(o *writeOptions) { o.IfNoneMatch = "*" } }

// Acks waits until the given number of nodes have the write on disk: a number, "majority" or "all".
func Acks[T int | string](nodes T) Option {
	return func(o *writeOptions) { o.copies.Set("acks", fmt.Sprint(nodes)) }
}

// Sites waits until the given number of sites have the write on disk.
func Sites(count int) Option {
	return func(o *writeOptions) { o.copies.Set("sites", strconv.Itoa(count)) }
}

type writeOptions struct {
	TTL         string `json:"ttl,omitempty"`
	IfMatch     string `json:"if_match,omitempty"`
	IfNoneMatch string `json:"if_none_match,omitempty"`
	copies      url.Values
}

func collect(options []Option) writeOptions {
	all := writeOptions{copies: url.Values{}}
	for _, option := range options {
		option(&all)
	}
	return all
}

func (o writeOptions) effect() effect {
	if o.IfMatch != "" || o.IfNoneMatch != "" {
		return once
	}
	return idempotent
}
