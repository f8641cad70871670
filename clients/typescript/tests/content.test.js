// The rules of a copy that depend on time, or on a rare order of events.
import assert from "node:assert/strict";
import { test } from "node:test";
import * as browser from "../dist/browser.js";
import { Content } from "../dist/content.js";
import * as node from "../dist/node.js";

const CAUGHT_UP = { op: "caught-up", cursor: "" };
const put = (key, timestamp, expires) => ({ op: "put", key, uuid: `${timestamp}`, timestamp, expires });

/** Returns a function that lets so many milliseconds pass. */
function clock(t) {
  let now = 0;
  t.mock.method(performance, "now", () => now);
  return (milliseconds) => {
    now += milliseconds;
  };
}

/** The content after a first load from a node that is cut off. The cache was current at the time 10. */
function startedCutOff(saved, loaded, showsOwnValue = true) {
  const content = new Content("shop", showsOwnValue);
  content.restore({ entries: saved, currentAt: 10 });
  for (const update of [{ op: "restart" }, ...loaded, CAUGHT_UP]) content.apply(update, 0);
  return content;
}

test("a load that was held back is shown after 20 seconds of unbroken contact", (t) => {
  const pass = clock(t);
  const content = startedCutOff([put("shop/a", 2)], [put("shop/a", 1)]);
  const steps = [[0], [15_000, 0], [0], [19_000], [1000]].map(([milliseconds, cutOffAt]) => {
    pass(milliseconds);
    return content.apply({ op: "heartbeat" }, cutOffAt)?.names;
  });
  assert.deepEqual([steps, content.isCatchingUp], [[undefined, undefined, undefined, undefined, ["a"]], false]);
});

test("only a key that the cache would have had counts as deleted", () => {
  const isShown = (...parts) => startedCutOff(...parts).isLoaded;
  assert.deepEqual([isShown([], [put("shop/a", 9)]), isShown([], [put("shop/a", 11)])], [false, true]);
  assert.deepEqual([isShown([], [put("shop", 9)]), isShown([], [put("shop", 9)], false)], [false, true]);
  assert.ok(isShown([], [put("shop/expired", 8, 9)]));
});

test("new rights during a load lead to a reload after it", (t) => {
  const [pass, content] = [clock(t), new Content("shop", true)];
  for (const update of [{ op: "restart" }, put("shop/a", 1), { op: "rights" }]) content.apply(update);
  pass(2000);
  assert.equal(content.isReloadDue, false);
  content.apply(CAUGHT_UP);
  assert.equal(content.isReloadDue, true);
});

function loaded(...entries) {
  const content = new Content("shop", true);
  for (const update of [{ op: "restart" }, ...entries, CAUGHT_UP]) content.apply(update);
  return content;
}

test("the digest is the same in all libraries, and in a browser", async () => {
  const entries = ["shop/é", "shop/a-b", "shop/a/b", "shop/a", "shop", "shop/B"].map((key, i) => ({
    ...put(key, 1767225600000 + i),
    uuid: `00000000-0000-4000-8000-00000000000${i + 1}`,
  }));
  assert.equal(await loaded().digest(), "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855");
  assert.equal(await loaded(...entries).digest(), "1aafb0e7248069afec8f775d09c8ae8b42a728cee2d94d50e5a1149fb99de2f9");
  assert.equal(await browser.sha256("shop/é"), await node.sha256("shop/é"));
});

test("a reload waits for the changes that are held back, so that it has a digest", async (t) => {
  const [pass, content] = [clock(t), loaded(put("shop/a", 1))];
  pass(600_001);
  content.apply(put("shop/a", 2));
  assert.deepEqual([content.isReloadDue, await content.digest()], [false, undefined]);
  content.apply({ op: "settled", isWhole: true });
  assert.deepEqual([content.isReloadDue, typeof (await content.digest())], [true, "string"]);
});

test("copies that load together reload apart", (t) => {
  const [pass, copies] = [clock(t), Array.from({ length: 100 }, () => loaded(put("shop/a", 1)))];
  const due = [300_000, 150_000, 150_001].map((milliseconds) => {
    pass(milliseconds);
    return copies.filter((content) => content.isReloadDue).length;
  });
  assert.ok(due[0] === 0 && due[1] > 10 && due[1] < 90 && due[2] === 100, `${due}`);
});

/** The content of a cache with a position, after some updates from a node that is cut off. */
function positioned(...updates) {
  const content = new Content("shop", true);
  content.restore({ entries: [put("shop/a", 5), put("shop/b", 5)], currentAt: 10, position: "saved" });
  for (const update of updates) content.apply(update, 0);
  return content;
}

test("a node that is cut off deletes saved keys only if it has all that the cache had", () => {
  const [reload, restart, reset] = [{ op: "reload" }, { op: "restart" }, (cause) => ({ op: "reset", cause })];
  for (const [isShown, ...updates] of [
    [true, reload, CAUGHT_UP],
    [true, restart, reset("purged"), CAUGHT_UP],
    [false, restart, CAUGHT_UP],
    [false, reload, reset(), CAUGHT_UP],
    [false, reload, put("shop/a", 4), CAUGHT_UP],
    [false, restart, reset("lost"), reset("purged"), CAUGHT_UP],
    [false, restart, reset("purged"), { ...CAUGHT_UP, lacks: [0, Infinity] }],
  ]) {
    assert.equal(positioned(...updates).isLoaded, isShown, JSON.stringify(updates));
  }
});

test("a node that is behind only adds newer changes, until a reload replaces the content", (t) => {
  const pass = clock(t);
  const content = positioned({ op: "reload" }, put("shop/deleted", 1), { ...CAUGHT_UP, lacks: [0, Infinity] });
  const older = [put("shop/a", 4), { op: "delete", key: "shop/b", timestamp: 4 }];
  for (const update of [{ op: "heartbeat" }, ...older, { op: "metadata" }, put("shop/c", 3)]) {
    assert.equal(content.apply(update), undefined);
  }
  assert.deepEqual(content.apply({ op: "settled", isWhole: true, position: "later" }).names, ["c"]);
  assert.deepEqual(
    [59_000, 2000].map((time) => pass(time) ?? content.isReloadDue),
    [false, true],
  );
  for (const update of [{ op: "reload" }, put("shop/a", 5), CAUGHT_UP]) content.apply(update);
  assert.deepEqual([[...content.entries.keys()], content.mergesReloads], [["a"], true]);
});

const LACKS_4_TO_5 = { ...CAUGHT_UP, lacks: [4, 5] };

test("a reload hides all but the writes that its node may lack", () => {
  const content = new Content("", true);
  const loaded = [{ op: "restart" }, put("a", 3), put("b", 4), put("c", 5), put("d", 6), CAUGHT_UP];
  for (const update of [...loaded, put("e", 5), put("f", 6), { op: "reload" }]) content.apply(update);
  assert.deepEqual(content.apply(LACKS_4_TO_5).hidden, ["a", "d", "f"]);
  assert.deepEqual([...content.entries.keys()], ["b", "c", "e"]);
});

test("permissions apply on top of the cache, but no deleted key returns", () => {
  const [deleted, settled] = [put("shop/deleted", 1), { op: "settled", isWhole: true, position: "later" }];
  const content = positioned({ op: "reload" }, deleted, LACKS_4_TO_5, { op: "delete", key: "shop/later" }, settled);
  for (const name of ["c", "d", "c"]) {
    const listing = [{ op: "reload" }, deleted, put("shop/later", 6), put(`shop/${name}`, 1), LACKS_4_TO_5];
    for (const update of [...listing, settled]) content.apply(update);
    assert.deepEqual([...content.entries.keys()], ["a", "b", name]);
  }
});

test("a load that is held back is not followed by a reload, which would vouch for it", (t) => {
  const [pass, content] = [clock(t), positioned({ op: "restart" }, CAUGHT_UP, { op: "rights" })];
  pass(2000);
  assert.equal(content.isReloadDue, false);
});

test("a cursor within a listing does not become the position", () => {
  const loaded = [{ op: "reload" }, { ...CAUGHT_UP, position: "loaded" }];
  assert.equal(positioned(...loaded, { op: "reload" }, { op: "heartbeat", position: "within" }).position, "loaded");
});
