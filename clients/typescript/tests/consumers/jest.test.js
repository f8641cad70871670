// Jest gives a test other built-in classes than those of Node.js, and fewer of them with jsdom.
const { Bytes, Client, decode, FakeStore, InvalidConfigError, UnavailableError } = require("kalzu-kvs");
const { z } = require("zod");

jest.setTimeout(60_000);
afterEach(() => jest.useRealTimers());

test("values have the classes of the test", async () => {
  const client = new Client();
  await client.put("jest/bytes", Buffer.of(0));
  await client.put("jest/json", new Map([["a", new Set([{}])]]));
  const [live, config] = [await client.live("jest"), await client.bind("jest")];
  await Promise.all([live.close(), config.close()]);
  const [bytes, json] = [Uint8Array.of(0), { a: [{}] }];
  expect(live.snapshot()).toStrictEqual(new Map(Object.entries({ bytes: new Bytes(bytes), json })));
  expect(config.value).toStrictEqual({ bytes, json });
  expect(decode((await client.get("jest/bytes")).value)).toBeInstanceOf(Uint8Array);
});

test("an error of Node.js shows that a write was not sent", async () => {
  const write = new Client({ servers: "127.0.0.1:1", timeoutMs: 1000 }).put("a", 1, { ifAbsent: true });
  await expect(write).rejects.toThrow(UnavailableError);
  await expect(write).rejects.toBeInstanceOf(Error);
});

test("a fake store works under fake timers, and its copies do not age", async () => {
  jest.useFakeTimers();
  const [store, onChange] = [new FakeStore({ "shop/port": 80 }, { warn() {} }), jest.fn()];
  const config = await store.bind("shop", z.object({ port: z.number() }), { onChange });
  await store.put("shop/port", new Bytes(Buffer.from("81")));
  jest.advanceTimersByTime(60_000);
  expect([onChange.mock.calls, config.ageMs, jest.getTimerCount()]).toEqual([[[{ port: 81 }]], 0, 0]);
  await store.delete("shop/port");
  expect(config.error).toBeInstanceOf(InvalidConfigError);
});
