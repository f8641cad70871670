import { Client, FakeStore } from "kalzu-kvs";
import { expect, test, vi } from "vitest";

test("a client and a fake store work", { timeout: 60_000 }, async () => {
  const client = new Client();
  await client.put("vitest", Uint8Array.of(0));
  const store = new FakeStore();
  vi.useFakeTimers();
  const config = await store.bind("shop");
  await store.put("shop/logo", Uint8Array.of(0));
  vi.useRealTimers();
  expect(config.value).toStrictEqual({ logo: (await client.get("vitest")).value.data });
});
