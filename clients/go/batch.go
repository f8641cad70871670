package kvs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
)

// Operation is an item of [Client.Batch] or [Client.AtomicBatch].
type Operation struct {
	op, key string
	value   any
	options []Option
}

// Get is the operation that reads a key.
func Get(key string) Operation { return Operation{op: "get", key: key} }

// Put is the operation that writes a key. It takes [TTL] and conditions.
func Put(key string, value any, options ...Option) Operation {
	return Operation{"put", key, value, options}
}

// Delete is the operation that deletes a key. It takes [IfMatch].
func Delete(key string, options ...Option) Operation { return Operation{"delete", key, nil, options} }

// Result is the outcome of an [Operation]: the entry of a get, the version of a put, or an error.
type Result struct {
	Entry
	Err error
}

type batchBody struct {
	Atomic bool        `json:"atomic,omitempty"`
	Items  []batchItem `json:"items"`
}

type batchItem struct {
	Op  string `json:"op"`
	Key string `json:"key"`
	*Blob
	writeOptions
}

// Batch executes up to 1,000 operations, the writes first. It is no transaction: each succeeds or fails on its own.
// It takes [Acks] and [Sites].
func (c *Client) Batch(ctx context.Context, operations []Operation, options ...Option) ([]Result, error) {
	return c.batch(ctx, operations, collect(options), false)
}

// AtomicBatch executes all of up to 1,000 puts and deletes, or none. It returns the version of each put, and the zero
// Version for each delete. A key may occur only once, and deleting an absent key succeeds. It takes [Acks] and [Sites].
//
// The error of a refused operation names its key. After any error but [ErrOutcomeUnknown] and [ErrUnacknowledged], nothing
// was written.
func (c *Client) AtomicBatch(ctx context.Context, operations []Operation, options ...Option) ([]Version, error) {
	results, err := c.batch(ctx, operations, collect(options), true)
	if err != nil {
		return nil, err
	}
	versions := make([]Version, len(results))
	for i, result := range results {
		versions[i] = result.Version
	}
	return versions, nil
}

func (c *Client) batch(ctx context.Context, operations []Operation, options writeOptions, isAtomic bool) ([]Result, error) {
	r, err := batchRequest(operations, options, isAtomic)
	if err != nil {
		return nil, err
	}
	var response struct {
		Items []struct {
			Entry
			Problem *Problem
		}
	}
	if err := c.transport.call(ctx, r, &response); err != nil {
		return nil, err
	}
	if len(response.Items) != len(operations) {
		return nil, fmt.Errorf("kvs: %d results for %d operations", len(response.Items), len(operations))
	}
	results := make([]Result, len(operations))
	for i, item := range response.Items {
		item.Key = operations[i].key
		results[i].Entry = item.Entry
		if item.Problem != nil {
			results[i].Err = item.Problem
		}
	}
	return results, nil
}

func batchRequest(operations []Operation, options writeOptions, isAtomic bool) (r request, err error) {
	r = request{method: http.MethodPost, path: "/kv/_batch", query: options.copies}
	items := make([]batchItem, len(operations))
	for i, operation := range operations {
		item := batchItem{Op: operation.op, Key: operation.key, writeOptions: collect(operation.options)}
		if len(item.copies) > 0 || options.TTL != "" || options.effect() == once {
			return r, errors.New("kvs: Acks and Sites belong to the batch, and other options to its operations")
		}
		switch operation.op {
		case "put":
			value, err := encode(operation.value)
			if err != nil {
				return r, err
			}
			item.Blob, r.effect = &value, max(r.effect, item.effect())
		case "delete":
			r.effect = once
		}
		items[i] = item
	}
	r.body, err = json.Marshal(batchBody{isAtomic, items})
	return r, err
}
