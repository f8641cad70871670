// The client against small servers on the loopback interface.
import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import https from "node:https";
import net from "node:net";
import { test } from "node:test";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { Client } from "../dist/index.js";
import { Orders } from "../dist/orders.js";
import { CAUGHT_UP, certificate, listen, put, SETTLED, streaming, until } from "./servers.js";

test("a watch closes its connection however it is left", async (t) => {
  setFlagsFromString("--expose-gc");
  const collectGarbage = runInNewContext("gc");
  const [client, streams] = await streaming(t, put("a", 1));
  const controller = new AbortController();
  async function begin(options) {
    const changes = await client.watch("", options);
    await changes.next();
    return changes;
  }

  const aborted = await begin(controller);
  controller.abort();
  await until(() => streams[0].closed);
  await assert.rejects(aborted.next(), { name: "AbortError" });

  const returned = await begin();
  const pending = returned.next();
  returned.return();
  await until(() => streams[1].closed);
  assert.equal((await pending).done, true);

  await begin();
  await until(() => collectGarbage() ?? streams[2].closed);
});

test("a cancelled request closes its connection, also during the TLS handshake", async (t) => {
  for (const scheme of ["http", "https"]) {
    const [server, controller] = [net.createServer(), new AbortController()];
    const client = new Client({ servers: `${scheme}://${await listen(t, server)}` });
    const request = client.get("a", controller);
    const [socket] = await once(server, "connection");
    await once(socket, "data");
    controller.abort();
    await assert.rejects(request, { name: "AbortError" });
    await until(() => socket.closed);
  }
});

test("a callback gets all changes that have arrived together, so one that blocks causes no backlog", async (t) => {
  const [[client, streams], calls] = [await streaming(t, put("a", 0) + CAUGHT_UP), []];
  const config = await client.live("", { onChange: (config) => calls.push(config.get("a")) });
  t.after(() => config.close());
  streams[0].write([1, 2, 3].map((order) => put("a", order) + SETTLED).join(""));
  await until(() => calls.includes(3));
  assert.deepEqual(calls, [3]);
});

test("TLS passes through the tunnel of a proxy, which sees no token", async (t) => {
  const { key, cert, ca } = certificate(t);
  const node = https.createServer({ key, cert }, ({ headers }, response) =>
    response.end(JSON.stringify({ data: headers })),
  );
  const tunnels = [];
  const proxy = http.createServer().on("connect", ({ url, headers }, socket) => {
    tunnels.push([url, headers["proxy-authorization"], headers.authorization]);
    if (url === "refused.test:443") return socket.end("HTTP/1.1 403 Forbidden\r\n\r\n");
    socket.write("HTTP/1.1 200 OK\r\n\r\n");
    node.emit("connection", socket);
  });
  const address = await listen(t, proxy);
  const variables = { NODE_USE_ENV_PROXY: "1", HTTPS_PROXY: `ann:secret@${address}`, NO_PROXY: "," };
  const before = { ...process.env };
  Object.assign(process.env, variables);
  const connect = (servers, timeoutMs) => new Client({ servers, token: "token", ca, timeoutMs });
  const [client, misnamed, refused] = [
    connect("https://db.test"),
    connect("https://other.test"),
    connect("https://refused.test", 500),
  ];
  for (const name of Object.keys(variables)) delete process.env[name];
  Object.assign(process.env, before);

  const { value: headers } = await client.get("a");
  assert.deepEqual(
    [headers.host, headers.authorization, headers["proxy-authorization"]],
    ["db.test", "Bearer token", undefined],
  );
  assert.deepEqual(tunnels[0], ["db.test:443", `Basic ${btoa("ann:secret")}`, undefined]);
  await assert.rejects(misnamed.get("a"), /ALTNAME/);
  const message = new RegExp(`^(?!.*secret).*through the proxy http://${address}`);
  await assert.rejects(refused.put("a", 1, { ifAbsent: true }), { name: "UnavailableError", message });
});

test("the order of a key is forgotten in the end, unless the copy holds the key", () => {
  const orders = new Orders((key) => key === "held");
  for (const key of ["held", "deleted", ...Array(150_000).keys()]) orders.advance(key, "2");
  assert.deepEqual([orders.advance("held", "1"), orders.advance("deleted", "1")], [false, true]);
});
