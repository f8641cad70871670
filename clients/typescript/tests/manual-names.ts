// This file uses the names that the manual shows only in tables or prose, so that they keep compiling. Nothing runs it.
// A released name leaves it only with an upgrade step in the changelog, which scripts/manual-names checks.

import {
  Bytes,
  Client,
  ConditionFailedError,
  decode,
  FakeStore,
  ForbiddenError,
  InvalidConfigError,
  NotFoundError,
  OutcomeUnknownError,
  type Source,
  UnacknowledgedError,
  UnauthenticatedError,
  UnavailableError,
} from "kalzu-kvs";
import { z } from "zod";

const { signal } = new AbortController();
const client = new Client({ servers: ["https://db1"], tokenFile: "token", ca: "ca.pem", timeoutMs: 10_000 });
const inBrowser = new Client({ servers: ["https://db1"], token: () => "token" });

const config = await client.bind("shop", z.object({ db: z.object({ host: z.string() }) }), {
  onChange: (settings) => console.log(settings.db),
  defaults: { "db/host": "localhost" },
  cache: "shop.json",
  concurrent: true,
  signal,
});
config.refuse(config.value);
console.log(config.ageMs, config.error instanceof InvalidConfigError, await client.bind("shop"));
const live = await client.live("shop", { concurrent: true, signal });
live.refuse(live.snapshot());
live.get("db/host");

const store = new FakeStore({ "shop/db/host": "db1" });
await store.put("shop/db/host", "db2");
await store.update({ "shop/db/host": "db3" });
await store.delete("shop/db/host");
[client, inBrowser, store] satisfies Source[];

const entry = await client.get("a", { signal });
console.log(decode(entry, z.number()), entry.value, await client.get("a", { revision: entry.uuid }));
[client.tree("shop"), client.list("shop"), client.history("a")] satisfies AsyncIterable<unknown>[];
await client.put("a", 1, { ttl: "1m", acks: 2, ifMatch: entry.uuid });
await client.put("logo", new Bytes(new Uint8Array(), "image/png"), { ifAbsent: true });
await client.patch("b", { on: true });
await client.delete("a");
await client.atomicBatch([
  { op: "put", key: "a", value: 1 },
  { op: "delete", key: "b" },
]);
for (const { error } of await client.batch([{ op: "get", key: "b" }])) {
  console.log(error instanceof NotFoundError, error instanceof ConditionFailedError);
}
console.log(UnauthenticatedError, ForbiddenError, UnavailableError, OutcomeUnknownError, UnacknowledgedError);
for await (const change of await client.watch("shop", { after: "start", signal })) {
  console.log(change.op === "put" ? decode(change) : change.op === "reset" || change.op === "caught-up");
}
