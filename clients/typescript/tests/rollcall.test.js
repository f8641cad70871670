// The answers to roll calls, at a server that sends the events of a test.
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import http from "node:http";
import { json } from "node:stream/consumers";
import { test } from "node:test";
import { Client, FakeStore } from "../dist/index.js";
import { CAUGHT_UP, listen, put, SETTLED, until } from "./servers.js";

test("a concurrent callback keeps no copy busy, and only its last call can refuse", async (t) => {
  const [answers, calls] = [new EventEmitter(), []];
  let stream;
  const server = http.createServer(async (request, response) => {
    if (request.method === "POST") return answers.emit("answer", await json(request), response.end());
    stream = response.writeHead(200, { "content-type": "text/event-stream", "preference-applied": "settle=10" });
    stream.write(put("shop/a", 1) + CAUGHT_UP);
  });
  const client = new Client({ servers: await listen(t, server), warn() {} });
  const onChange = () => new Promise((_, reject) => calls.push(reject));
  const live = await client.live("shop", { onChange, concurrent: true });
  t.after(() => live.close());
  async function state(call) {
    stream.write(`event: settled\ndata: {"whole":true,"calls":["${call}"]}\n\n`);
    return (await once(answers, "answer"))[0].instances[0].state;
  }

  for (const count of [1, 2]) {
    stream.write(put("shop/a", count + 1) + SETTLED);
    await until(() => calls.length === count);
  }
  calls[0](new Error("replaced"));
  assert.equal(await state("c-1"), "running");
  calls[1](new Error("unusable"));
  assert.equal(await state("c-2"), "refusing");
});

test("with a fake store, each refusal of the present value is logged once", async () => {
  const log = [];
  const store = new FakeStore({ "shop/port": 80 }, { warn: (message) => log.push(message) });
  const [config, live] = [await store.bind("shop"), await store.live("shop")];
  for (const [copy, present] of [
    [config, () => config.value],
    [live, () => live.snapshot()],
  ]) {
    const first = present();
    await store.put("shop/port", log.length);
    const counts = [first, present(), present()].map((value) => copy.refuse(value) ?? log.length);
    assert.deepEqual([counts.map((count) => log.length - count), copy.error], [[1, 0, 0], undefined]);
  }
  assert.deepEqual(log, Array(2).fill(`the application refuses the configuration at "shop"`));
});
