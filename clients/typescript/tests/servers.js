// Small servers on the loopback interface.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import http from "node:http";
import { tmpdir } from "node:os";
import { setImmediate } from "node:timers/promises";
import { Client } from "../dist/index.js";

export const put = (key, order) =>
  `event: put\nid: ${order}\ndata: ${JSON.stringify({ key, order: `${order}`, uuid: `${order}`, data: order })}\n\n`;
export const CAUGHT_UP = "event: caught-up\nid: 0\ndata: {}\n\n";
export const SETTLED = `event: settled\ndata: {"whole":true}\n\n`;
export const SETTLING = { "content-type": "text/event-stream", "preference-applied": "settle=10" };

/** Returns the address. */
export async function listen(t, server) {
  const sockets = [];
  await once(server.on("connection", (socket) => sockets.push(socket)).listen(0, "127.0.0.1"), "listening");
  t.after(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return `127.0.0.1:${server.address().port}`;
}

/** A client of a server whose streams begin with the given events. Heartbeats keep the client from leaving them. */
export async function streaming(t, events, settings) {
  const streams = [];
  const server = http.createServer((request, response) => {
    if (request.headers.accept !== "text/event-stream") return response.end(`{"cursor": "0"}`);
    response.writeHead(200, SETTLING).write(events);
    const heartbeat = setInterval(() => response.write(":\n\n"), 1000);
    streams.push(response.on("close", () => clearInterval(heartbeat)));
  });
  return [new Client({ servers: await listen(t, server), ...settings }), streams];
}

export async function until(condition) {
  const deadline = performance.now() + 60_000;
  while (!condition()) {
    assert.ok(performance.now() < deadline, `still not ${condition}`);
    await setImmediate();
  }
}

/** A self-signed certificate, whose file is `ca`. */
export function certificate(t) {
  const folder = mkdtempSync(`${tmpdir()}/kvs-`);
  t.after(() => rmSync(folder, { recursive: true }));
  const command = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=db -keyout key -out cert";
  execFileSync("openssl", `${command} -addext subjectAltName=DNS:db.test,IP:127.0.0.1`.split(" "), {
    cwd: folder,
    stdio: "pipe",
  });
  const [key, cert] = ["key", "cert"].map((name) => readFileSync(`${folder}/${name}`));
  return { key, cert, ca: `${folder}/cert` };
}
