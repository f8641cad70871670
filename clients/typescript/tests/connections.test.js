// The client against small servers on the loopback interface.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import net from "node:net";
import { tmpdir } from "node:os";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { Client } from "../dist/index.js";
import { Orders } from "../dist/orders.js";

const put = (key, order) =>
  `event: put\nid: ${order}\ndata: ${JSON.stringify({ key, order: `${order}`, uuid: `${order}`, data: order })}\n\n`;
const CAUGHT_UP = "event: caught-up\nid: 0\ndata: {}\n\n";
const SETTLED = `event: settled\ndata: {"whole":true}\n\n`;

/** Returns the address. */
async function listen(t, server) {
  const sockets = [];
  await once(server.on("connection", (socket) => sockets.push(socket)).listen(0, "127.0.0.1"), "listening");
  t.after(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return `127.0.0.1:${server.address().port}`;
}

/** A client of a server whose streams begin with the given events. Heartbeats keep the client from leaving them. */
async function streaming(t, events) {
  const streams = [];
  const server = http.createServer((request, response) => {
    if (request.headers.accept !== "text/event-stream") return response.end(`{"cursor": "0"}`);
    response.writeHead(200, { "content-type": "text/event-stream", "preference-applied": "settle=10" }).write(events);
    const heartbeat = setInterval(() => response.write(":\n\n"), 1000);
    streams.push(response.on("close", () => clearInterval(heartbeat)));
  });
  return [new Client({ servers: await listen(t, server) }), streams];
}

async function until(condition) {
  const deadline = performance.now() + 60_000;
  while (!condition()) {
    assert.ok(performance.now() < deadline, `still not ${condition}`);
    await setImmediate();
  }
}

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
  const folder = mkdtempSync(`${tmpdir()}/kvs-`);
  t.after(() => rmSync(folder, { recursive: true }));
  const command = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=db -keyout key -out cert";
  execFileSync("openssl", `${command} -addext subjectAltName=DNS:db.test`.split(" "), { cwd: folder, stdio: "pipe" });
  const [key, cert] = ["key", "cert"].map((name) => readFileSync(`${folder}/${name}`));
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
  const connect = (servers, timeoutMs) => new Client({ servers, token: "token", ca: `${folder}/cert`, timeoutMs });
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
