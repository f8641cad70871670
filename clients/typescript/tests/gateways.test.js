// The client behind servers that close connections, compress responses or respond in place of a node.
import assert from "node:assert/strict";
import http from "node:http";
import https from "node:https";
import net from "node:net";
import { test } from "node:test";
import zlib from "node:zlib";
import { Client } from "../dist/index.js";
import { CAUGHT_UP, certificate, listen, put, SETTLING } from "./servers.js";

const ENTRY = `{"data":1}`;

async function clientOf(t, handle, settings) {
  return new Client({ servers: await listen(t, http.createServer(handle)), ...settings });
}

for (const when of ["at once", "when the next request is under way"]) {
  test(`each write arrives once if a proxy closes its connections unannounced ${when}`, async (t) => {
    const methods = [];
    const server = net.createServer((socket) => {
      socket
        .on("error", () => {})
        .once("data", (request) => {
          methods.push(String(request).split(" ")[0]);
          socket.write(`HTTP/1.1 200 OK\r\nContent-Length: ${ENTRY.length}\r\n\r\n${ENTRY}`);
          if (when === "at once") socket.end();
          else socket.once("data", () => socket.end());
        });
    });
    const client = new Client({ servers: await listen(t, server) });
    for (let round = 0; round < 5; round++) {
      await Promise.all(["a", "b"].map((key) => client.put(key, 1, { ifAbsent: true })));
      assert.equal((await client.get("a")).value, 1);
    }
    assert.equal(methods.filter((method) => method === "PUT").length, 10);
  });
}

for (const [connection, expected] of [
  ["keep-alive", { requests: 12, connections: 1 }],
  ["close", { requests: 11, connections: 11 }],
]) {
  test(`only the first write needs probes at a server that responds with "${connection}"`, async (t) => {
    t.mock.method(performance, "now", () => 0);
    const sockets = [];
    const client = await clientOf(t, ({ socket }, response) => {
      sockets.push(socket);
      response.writeHead(200, { connection }).end(ENTRY);
    });
    for (let round = 0; round < 10; round++) await client.put("a", 1);
    assert.deepEqual({ requests: sockets.length, connections: new Set(sockets).size }, expected);
  });
}

test("a new connection resumes the TLS session", async (t) => {
  const { key, cert, ca } = certificate(t);
  const server = https.createServer({ key, cert }, ({ socket }, response) =>
    response.writeHead(200, { connection: "close" }).end(`{"data":${socket.isSessionReused()}}`),
  );
  const client = new Client({ servers: `https://${await listen(t, server)}`, ca });
  assert.deepEqual([(await client.get("a")).value, (await client.get("a")).value], [false, true]);
});

for (const [coding, compress] of Object.entries({
  gzip: zlib.gzipSync,
  deflate: zlib.deflateSync,
  br: zlib.brotliCompressSync,
})) {
  test(`a read asks for gzip and understands ${coding}`, async (t) => {
    const client = await clientOf(t, ({ method, headers }, response) => {
      response.writeHead(method === "DELETE" ? 204 : 200, { "content-encoding": coding });
      response.end(compress(JSON.stringify({ data: [headers.accept, headers["accept-encoding"]] })));
    });
    assert.deepEqual((await client.get("a")).value, ["*/*", "gzip"]);
    await client.delete("a");
  });
}

test("a stream does not ask for compression, but is decompressed as it arrives", async (t) => {
  let asked;
  const client = await clientOf(t, ({ headers }, response) => {
    asked = headers["accept-encoding"];
    response.writeHead(200, { ...SETTLING, "content-encoding": "gzip" });
    response.write(zlib.gzipSync(put("a", 1) + CAUGHT_UP, { finishFlush: zlib.constants.Z_SYNC_FLUSH }));
  });
  const config = await client.live("");
  await config.close();
  assert.deepEqual([config.get("a"), asked], [1, "identity"]);
});

test("a read is repeated if its gzip is cut short, and without compression if that expands too much", async (t) => {
  const gibibyte = Buffer.concat(Array(1024).fill(zlib.gzipSync(Buffer.alloc(2 ** 20, " "))));
  const [bodies, asked] = [[zlib.gzipSync(`{"data":2}`).subarray(0, -4), gibibyte], []];
  const client = await clientOf(t, ({ headers }, response) => {
    asked.push(headers["accept-encoding"]);
    if (asked.at(-1) !== "gzip") return response.end(ENTRY);
    response.writeHead(200, { "content-encoding": "gzip" }).end(bodies.shift() ?? gibibyte);
  });
  assert.deepEqual([(await client.get("a")).value, asked[1], asked.at(-1)], [1, "gzip", "identity"]);
  assert.ok(process.resourceUsage().maxRSS < 400 * 1024);
});

for (const [status, headers, body, detail] of [
  [302, { location: "https://ann:p@ss@login.test/a@b" }, "<p>Moved</p>", "a redirect to https://login.test/a@b"],
  [307, { location: "//ann:secret@login.test" }, "", "a redirect to //login.test"],
  [301, { location: "/login" }, "", "a redirect to /login"],
  [404, {}, "\n<html>Sorry</html>", "a web page"],
  [404, {}, "no route", `"no route"`],
  [200, { "content-type": "text/html; charset=utf-8" }, ENTRY, "a web page"],
]) {
  test(`the error for a foreign ${status} is ${detail}`, async (t) => {
    const client = await clientOf(t, (_, response) => response.writeHead(status, headers).end(body));
    const message = `${status} unexpected response: ${detail}`;
    await assert.rejects(client.get("a"), { message });
    await assert.rejects(client.live("a"), { message });
  });
}

test("a watch logs each outage once, unless its first reconnection succeeds", async (t) => {
  const [steps, log] = [[1, 2, 502, 502, 3, 404, 4], []];
  function handle({ headers }, response) {
    if (headers.accept !== "text/event-stream") return response.end(`{"cursor": "0"}`);
    const step = steps.shift();
    if (step > 400) response.writeHead(step).end("away");
    else response.writeHead(200, { "content-type": "text/event-stream" }).end(put("shop/a", step));
  }
  const client = await clientOf(t, handle, { warn: (message) => log.push(message) });
  for await (const { value } of await client.watch("shop")) if (value === 4) break;
  assert.deepEqual(
    log,
    [502, 404].map((status) => `the watch of "shop" is interrupted: ${status} unexpected response: "away"`),
  );
});

test("a copy waits if its node postpones the stream, as it does for a browser", async (t) => {
  let requests = 0;
  function handle(_, response) {
    if (requests++) response.writeHead(200, SETTLING).write(put("a", 1) + CAUGHT_UP);
    else response.writeHead(200, { "content-type": "text/event-stream" }).end("retry: 10\n\n");
  }
  const config = await (await clientOf(t, handle, { warn() {} })).live("");
  await config.close();
  assert.equal(config.get("a"), 1);
});

test("a repeated header Kvs-Cut-Off still gives a copy its age", async (t) => {
  const headers = { ...SETTLING, "kvs-cut-off": ["9", "9"] };
  const client = await clientOf(t, (_, response) => response.writeHead(200, headers).write(CAUGHT_UP), { warn() {} });
  const config = await client.live("");
  await config.close();
  assert.ok(config.ageMs >= 9000);
});
