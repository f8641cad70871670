// Callbacks whose promises stay pending.
import assert from "node:assert/strict";
import { test } from "node:test";
import { FakeStore } from "../dist/index.js";
import { until } from "./servers.js";

for (const kind of ["live", "bind"]) {
  async function start(options) {
    const [log, calls] = [[], []];
    const store = new FakeStore({}, { warn: (message) => log.push(message) });
    const onChange = () => new Promise((resolve, reject) => calls.push({ resolve, reject }));
    await store[kind]("shop", { onChange, ...options });
    store.put("shop/a", 1);
    await until(() => calls.length);
    return { store, log, calls };
  }

  test(`${kind} warns once of a callback that keeps a change waiting`, async (t) => {
    let now = 0;
    t.mock.method(performance, "now", () => now);
    const [{ store, log, calls }, counts] = [await start(), []];
    // A write to another key stands for a heartbeat.
    for (const [seconds, key] of [
      [60, "other"],
      [0, "shop/a"],
      [9, "shop/a"],
      [2, "other"],
      [60, "shop/a"],
    ]) {
      now += seconds * 1000;
      await store.put(key, now);
      counts.push(log.length);
    }
    assert.deepEqual([counts, calls.length], [[0, 0, 0, 1, 1], 1]);
    assert.match(log[0], /"shop".*onChange.*concurrent/);
    calls[0].resolve();
    await until(() => calls.length === 2);
  });

  test(`concurrent callbacks of ${kind} do not wait, and their failures are logged`, async () => {
    const { store, log, calls } = await start({ concurrent: true });
    await store.put("shop/a", 2);
    assert.equal(calls.length, 2);
    calls[0].reject(new Error("stopped"));
    await until(() => log.length);
    assert.deepEqual(log, ["onChange has failed: Error: stopped"]);
  });
}
