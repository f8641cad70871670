const { once } = require("node:events");
const { afterEach, beforeEach, expect, jest: mocks, test } = require("@jest/globals");
const { Bytes, FakeStore } = require("kalzu-kvs");
const { createApp } = require("./app.js");

mocks.setTimeout(60_000);

const warn = mocks.fn();
/** @type {FakeStore} */
let store;
/** @type {import("node:http").Server} */
let server;

beforeEach(async () => {
  store = new FakeStore({ "shop/greeting": "Welcome" }, { warn });
  const { app, close } = await createApp(store);
  server = app.listen(0, "127.0.0.1").on("close", close);
  await once(server, "listening");
});

afterEach(() => void server.close());

/** @param {string} path */
async function get(path) {
  const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
  return (await fetch(`http://127.0.0.1:${port}${path}`)).json();
}

test("there is no discount by default", async () => {
  expect(await get("/")).toEqual({ greeting: "Welcome", price: 100 });
});

test("a discount from a .env file lowers the price", async () => {
  await store.put("shop/discount", new Bytes(Buffer.from("0.50"), "text/plain"));
  expect(await get("/")).toEqual({ greeting: "Welcome", price: 50 });
});

test("an invalid change keeps the last settings, and is reported", async () => {
  await store.update({ "shop/greeting": "Sale", "shop/discount": 50 });
  expect(await get("/")).toEqual({ greeting: "Welcome", price: 100 });
  expect(await get("/status")).toEqual({ isCurrent: false });
  expect(warn).toHaveBeenCalledWith(expect.stringContaining("shop/discount"));
});
