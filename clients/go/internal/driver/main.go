// The driver of the conformance suite, whose README describes the commands.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"log"
	"os"
	"sync"
	"time"

	"kalzu.dev/kvs"
)

type object = map[string]any

type command struct {
	Op, Key, Revision, After, Cache, Acks, Type string
	Value                                       json.RawMessage
	Servers                                     string
	Base64                                      []byte
	TTL, Timeout                                time.Duration
	Sites                                       int
	IfMatch                                     string `json:"if_match"`
	IfAbsent                                    bool   `json:"if_absent"`
	Items                                       []command
	Defaults, Values                            map[string]json.RawMessage
	Untyped, Outdated                           bool
}

var (
	ctx    = context.Background()
	client *kvs.Client
	next   func() (kvs.Change, error, bool)
)

func main() {
	for input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout); input.More(); {
		var c command
		if err := input.Decode(&c); err != nil {
			log.Fatal(err)
		}
		if err := output.Encode(outcome(c.run())); err != nil {
			log.Fatal(err)
		}
	}
}

func (c command) run() (result any, err error) {
	switch c.Op {
	case "connect":
		client, err = kvs.New(kvs.Config{Servers: []string{c.Servers}, Timeout: c.Timeout * time.Second})
		source = client
	case "get":
		entry, err := client.Get(ctx, c.Key)
		return show(entry), err
	case "revision":
		entry, err := client.GetRevision(ctx, c.Key, c.Revision)
		return show(entry), err
	case "put":
		return client.Put(ctx, c.Key, c.value(), c.options()...)
	case "patch":
		return client.Patch(ctx, c.Key, c.Value, c.options()...)
	case "delete":
		err = client.Delete(ctx, c.Key, c.options()...)
	case "list":
		return all(client.List(ctx, c.Key), func(c kvs.Child) any { return []any{c.Name, c.HasValue, c.HasChildren} })
	case "tree":
		return all(client.Tree(ctx, c.Key), func(e kvs.Entry) any { return []any{e.Key, show(e)} })
	case "history":
		return all(client.History(ctx, c.Key), func(r kvs.Revision) any { return []any{r.UUID, r.Op, r.Current} })
	case "batch":
		return c.batch()
	case "atomic":
		return client.AtomicBatch(ctx, c.operations(), c.options()...)
	case "parallel":
		return c.parallel(), nil
	case "watch":
		changes, err := client.Watch(ctx, c.Key, c.After)
		next, _ = iter.Pull2(changes)
		return nil, err
	case "next":
		change, err, _ := next()
		return object{"op": change.Op, "key": change.Key, "cursor": change.Cursor, "value": show(change.Entry)["value"]}, err
	case "decode":
		entry, err := client.Get(ctx, c.Key)
		if bytes, ok := entry.Plain().([]byte); ok {
			return object{"base64": bytes}, nil
		}
		return entry.Plain(), err
	default:
		return c.runOnCopy()
	}
	return nil, err
}

func (c command) operations() (operations []kvs.Operation) {
	for _, item := range c.Items {
		operations = append(operations, map[string]kvs.Operation{
			"get":    kvs.Get(item.Key),
			"put":    kvs.Put(item.Key, item.value(), item.options()...),
			"delete": kvs.Delete(item.Key, item.options()...),
		}[item.Op])
	}
	return operations
}

func (c command) batch() (any, error) {
	results, err := client.Batch(ctx, c.operations(), c.options()...)
	outcomes := []object{}
	for _, result := range results {
		outcomes = append(outcomes, outcome(show(result.Entry), result.Err))
	}
	return outcomes, err
}

func (c command) parallel() []object {
	var group sync.WaitGroup
	outcomes := make([]object, len(c.Items))
	for i, item := range c.Items {
		group.Go(func() {
			outcomes[i] = outcome(item.run())
		})
	}
	group.Wait()
	return outcomes
}

func (c command) value() any {
	if c.Type != "" {
		return kvs.Blob{ContentType: c.Type, Bytes: c.Base64}
	}
	return c.Value
}

func (c command) options() (options []kvs.Option) {
	add := func(isGiven bool, option kvs.Option) {
		if isGiven {
			options = append(options, option)
		}
	}
	add(c.TTL != 0, kvs.TTL(c.TTL*time.Second))
	add(c.IfMatch != "", kvs.IfMatch(c.IfMatch))
	add(c.IfAbsent, kvs.IfAbsent())
	add(c.Acks != "", kvs.Acks(c.Acks))
	add(c.Sites != 0, kvs.Sites(c.Sites))
	return options
}

func show(entry kvs.Entry) object {
	var value any
	if entry.Decode(&value) != nil && entry.ContentType != "" {
		value = object{"type": entry.ContentType, "base64": entry.Bytes}
	}
	return object{"uuid": entry.UUID, "value": value}
}

func all[T any](items iter.Seq2[T, error], show func(T) any) (any, error) {
	shown := []any{}
	for item, err := range items {
		if err != nil {
			return nil, err
		}
		shown = append(shown, show(item))
	}
	return shown, nil
}

func outcome(result any, err error) object {
	if err == nil {
		return object{"ok": result}
	}
	problem, kind := &kvs.Problem{}, "Other"
	errors.As(err, &problem)
	for name, known := range map[string]error{
		"NotFound": kvs.ErrNotFound, "ConditionFailed": kvs.ErrConditionFailed, "Unauthenticated": kvs.ErrUnauthenticated,
		"Forbidden": kvs.ErrForbidden, "Unavailable": kvs.ErrUnavailable, "OutcomeUnknown": kvs.ErrOutcomeUnknown,
		"Unacknowledged": kvs.ErrUnacknowledged, "InvalidConfig": kvs.ErrInvalidConfig,
	} {
		if errors.Is(err, known) {
			kind = name
		}
	}
	return object{"error": fmt.Sprintf("%s [%s] %v", kind, problem.Code(), err)}
}
