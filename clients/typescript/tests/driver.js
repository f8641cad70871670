// The driver of the conformance suite, whose README describes the commands.
import { EventEmitter, on } from "node:events";
import { createInterface } from "node:readline";
import { Bytes, Client, KvsError } from "../dist/index.js";
import { parse, stringify } from "../dist/json.js";

const emitter = new EventEmitter();
const changed = on(emitter, "change");
let client, changes, live;

const plain = (value) =>
  value instanceof Bytes ? { type: value.contentType, base64: Buffer.from(value.data).toString("base64") } : value;
const show = ({ uuid, value = null }) => ({ uuid, value: plain(value) });
const failure = ({ name, code, message }) => ({
  error: `${name.replace("Error", "").replace("Kvs", "Other")} [${code}] ${message}`,
});
const translate = (c) => ({
  ...c,
  value: c.type ? new Bytes(Buffer.from(c.base64, "base64"), c.type) : c.value,
  ttl: c.ttl && `${c.ttl}s`,
  ifMatch: c.if_match,
  ifAbsent: c.if_absent,
});

async function all(items, show) {
  const shown = [];
  for await (const item of items) shown.push(show(item));
  return shown;
}

const commands = {
  connect(c) {
    client = new Client({ timeoutMs: c.timeout * 1000 });
  },
  get: (c) => client.get(c.key).then(show),
  revision: (c) => client.get(c.key, c).then(show),
  put: (c) => client.put(c.key, c.value, c),
  patch: (c) => client.patch(c.key, c.value, c),
  delete: (c) => client.delete(c.key, c),
  list: (c) => all(client.list(c.key), (child) => [child.name, child.hasValue, child.hasChildren]),
  tree: (c) => all(client.tree(c.key), (entry) => [entry.key, show(entry)]),
  history: (c) => all(client.history(c.key), (version) => [version.uuid, version.op, version.current]),
  async batch(c) {
    const results = await client.batch(c.items.map(translate), c);
    return results.map((result) => (result.error ? failure(result.error) : { ok: show(result) }));
  },
  parallel: (c) => Promise.all(c.items.map(outcome)),
  async watch(c) {
    changes = await client.watch(c.key, c);
  },
  next: () => changes.next().then(({ value: change }) => ({ key: "", ...change, ...show(change) })),
  async live(c) {
    live = await client.live(c.key, { cache: c.cache, onChange: (_, names) => emitter.emit("change", names) });
  },
  changed: async () => (await changed.next()).value[0],
  copy() {
    const values = Object.fromEntries(Array.from(live.snapshot(), ([name, value]) => [name, plain(value)]));
    return { values, age: live.ageMs / 1000, failing: Boolean(live.error) };
  },
  close: () => live.close(),
};

async function outcome(command) {
  try {
    return { ok: (await commands[command.op](translate(command))) ?? null };
  } catch (error) {
    if (error instanceof KvsError) return failure(error);
    throw error;
  }
}

for await (const line of createInterface(process.stdin)) console.log(stringify(await outcome(parse(line))));
process.exit();
