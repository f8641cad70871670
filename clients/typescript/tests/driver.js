// The driver of the conformance suite, whose README describes the commands.
import { EventEmitter, on } from "node:events";
import { createInterface } from "node:readline";
import { z } from "zod";
import { Bytes, Client, decode, FakeStore, KvsError } from "../dist/index.js";
import { parse, stringify } from "../dist/json.js";

const emitter = new EventEmitter();
const [calls, copies] = [[], []];
let changed = on(emitter, "change");
let client, fake, changes, live, bound, lastCopy, refuseLast, held, release, isThrowing;

const Settings = z.object({
  name: z.string().min(1),
  port: z.int().min(1).max(65535),
  ratio: z.number().default(0),
  debug: z.boolean().default(false),
  tags: z.array(z.string()).default([]),
  db: z.object({ user: z.string().default(""), password: z.string().default("") }).prefault({}),
  routes: z.record(z.string(), z.array(z.string())).default({}),
  limits: z.record(z.string(), z.int().nullable()).default({}),
});

const plain = (value) =>
  value instanceof Bytes ? { type: value.contentType, base64: Buffer.from(value.data).toString("base64") } : value;
const show = ({ uuid, value = null }) => ({ uuid, value: plain(value) });
const failure = ({ name, code, message }) => ({
  error: `${name.replace("Error", "").replace("Kvs", "Other")} [${code}] ${message}`,
});
const valuesOf = (copy) => Object.fromEntries(Array.from(copy.snapshot(), ([name, value]) => [name, plain(value)]));
const ageOf = (copy) => Math.min(copy.ageMs / 1000, 1e9);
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

function record(call) {
  calls.push(call);
  if (isThrowing) throw new Error("the driver's callback throws");
  return held;
}

/** Returns a function that refuses the present value of a copy, or the one that is present now. */
function refuser(copy, present) {
  const first = present();
  return (isOutdated) => copy.refuse(isOutdated ? first : present());
}

const commands = {
  async reset({ variables }) {
    release?.();
    await Promise.all([changes?.return(), changed.return(), ...copies.splice(0).map((copy) => copy.close())]);
    client = fake = changes = live = bound = held = isThrowing = undefined;
    [calls.length, changed] = [0, on(emitter, "change")];
    for (const name of Object.keys(process.env)) if (name.startsWith("KVS_")) delete process.env[name];
    Object.assign(process.env, variables);
  },
  connect(c) {
    client = new Client({ servers: c.servers, timeoutMs: c.timeout * 1000 });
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
  atomic: (c) => client.atomicBatch(c.items.map(translate), c),
  parallel: (c) => Promise.all(c.items.map(outcome)),
  async watch(c) {
    changes = await client.watch(c.key, c);
  },
  next: () => changes.next().then(({ value: change }) => ({ key: "", ...change, ...show(change) })),
  async live({ key, cache, defaults }) {
    const onChange = (copy, names) => {
      emitter.emit("change", names);
      return record({ names, values: valuesOf(copy) });
    };
    lastCopy = live = await (fake ?? client).live(key, { cache, defaults, onChange });
    copies.push(live);
    refuseLast = refuser(live, () => live.snapshot());
  },
  changed: async () => (await changed.next()).value[0],
  copy: () => ({
    values: valuesOf(live),
    age: ageOf(live),
    failing: Boolean(live.error),
    error: live.error?.message ?? "",
  }),
  async bind({ key, cache, defaults, untyped }) {
    const [source, options] = [fake ?? client, { cache, defaults, onChange: (value) => record({ value }) }];
    lastCopy = bound = await (untyped ? source.bind(key, options) : source.bind(key, Settings, options));
    copies.push(bound);
    refuseLast = refuser(bound, () => bound.value);
  },
  bound() {
    const { value, error } = bound;
    return { value, age: ageOf(bound), error: error ? failure(error).error : "", shared: value === bound.value };
  },
  hold() {
    ({ promise: held, resolve: release } = Promise.withResolvers());
  },
  release: () => release(),
  refuse: (c) => refuseLast(c.outdated),
  throw(c) {
    isThrowing = c.on;
  },
  calls: () => calls,
  close: () => lastCopy.close(),
  async decode(c) {
    const value = decode((await client.get(c.key)).value);
    return value instanceof Uint8Array ? { base64: Buffer.from(value).toString("base64") } : value;
  },
  fake(c) {
    fake = new FakeStore(c.values);
  },
  update: (c) => (c.values ? fake.update(c.values) : fake.delete(c.key)),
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
