const express = require("express");
const { z } = require("zod");

const Settings = z.object({ greeting: z.string().min(1), discount: z.number().min(0).max(1) });

/** @param {import("kalzu-kvs").Source} store A `Client`, or a `FakeStore` in tests. */
async function createApp(store) {
  const config = await store.bind("shop", Settings, { defaults: { greeting: "Hello", discount: 0 } });
  const app = express();
  app.get("/", (_request, response) => {
    const { greeting, discount } = config.value;
    response.json({ greeting, price: 100 * (1 - discount) });
  });
  app.get("/status", (_request, response) => {
    response.json({ isCurrent: !config.error });
  });
  return { app, close: () => config.close() };
}

module.exports = { createApp };
