// This file uses the names that the manual shows only in tables or prose, so that they keep compiling. Nothing runs it.
// A released name leaves it only with an upgrade step in the changelog, which scripts/manual-names checks.

package kvs_test

import (
	"context"
	"errors"
	"time"

	"kalzu.dev/kvs"
)

type settings struct{ Host string }

var (
	_ = kvs.Config{Servers: []string{"https://db1"}, TokenFile: "token", CA: "ca.pem", Timeout: 10 * time.Second}
	_ = []error{
		kvs.ErrNotFound, kvs.ErrConditionFailed, kvs.ErrUnauthenticated, kvs.ErrForbidden,
		kvs.ErrUnavailable, kvs.ErrOutcomeUnknown, kvs.ErrUnacknowledged, kvs.ErrInvalidConfig,
	}
)

func _(ctx context.Context, client *kvs.Client) {
	config, _ := kvs.Bind[settings](ctx, client, "shop",
		kvs.OnValue(func(*settings) {}), kvs.Defaults(settings{}), kvs.CacheFile("shop.json"))
	config.Refuse(config.Value())
	var _ time.Duration = config.Age()
	var _ error = config.Err()

	live, _ := client.Live(ctx, "shop", kvs.OnChange(func(*kvs.Live, []string) {}))
	var _ error = live.Decode("db/host", new(string))
	live.Refuse(live.Snapshot())
	client.Close()

	store := kvs.NewFakeStore(map[string]any{"shop/host": "db1"})
	_ = []error{store.Put("shop/host", "db2"), store.Update(map[string]any{"shop/host": "db3"}), store.Delete("shop/host")}
	_ = []kvs.Source{client, store}
}

func _(ctx context.Context, client *kvs.Client) {
	entry, err := client.Get(ctx, "a")
	_, _ = errors.AsType[*kvs.Problem](err)
	_ = []any{entry.Decode(new(int)), entry.Plain(), entry.JSON}
	_, _ = client.GetRevision(ctx, "a", entry.UUID)
	for _, err = range client.Tree(ctx, "shop") {
	}
	for _, err = range client.List(ctx, "shop") {
	}
	for _, err = range client.History(ctx, "a") {
	}

	_, _ = client.Put(ctx, "a", 1, kvs.TTL(time.Minute), kvs.Acks(2), kvs.IfMatch(entry.UUID))
	_, _ = client.Put(ctx, "logo", kvs.Blob{ContentType: "image/png", Bytes: []byte{}}, kvs.IfAbsent())
	_, _ = client.Patch(ctx, "b", map[string]any{"on": true}, kvs.Acks(2))
	var _ error = client.Delete(ctx, "a", kvs.Acks(2))
	results, _ := client.Batch(ctx, []kvs.Operation{kvs.Put("a", 1), kvs.Get("b")})
	var _ error = results[0].Err
	_, _ = client.AtomicBatch(ctx, []kvs.Operation{kvs.Put("a", 1), kvs.Delete("b")})

	changes, _ := client.Watch(ctx, "shop", kvs.FromNow)
	for change := range changes {
		_ = change.Op == kvs.OpReset || change.Op == kvs.OpCaughtUp
	}
}
