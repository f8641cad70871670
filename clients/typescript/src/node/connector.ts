import type { EventEmitter } from "node:events";
import http from "node:http";
import net, { type Socket } from "node:net";
import tls, { type SecureContext, type SecureContextOptions } from "node:tls";
import { FIRST_PATIENCE } from "../retry.js";
import { within } from "../time.js";
import type { Endpoint, HttpProxy } from "./proxies.js";
import type { Resolver } from "./resolver.js";

const NOT_TLS = /^ERR_SSL_(WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG|RECORD_LAYER_FAILURE)$/;
const UNKNOWN_AUTHORITY = /SELF_SIGNED|UNABLE_TO_GET_ISSUER|UNABLE_TO_VERIFY_LEAF|CERT_SIGNATURE_FAILURE/;

/** Opens connections, directly or through a proxy. A socket that it does not return is closed. */
export class Connector {
  #context: SecureContext | undefined;
  /** The last TLS session with each server, which shortens the next handshake. */
  readonly #sessions = new Map<string, Buffer>();

  constructor(
    readonly certificates: SecureContextOptions,
    readonly resolver: Resolver,
  ) {}

  /** Plain HTTP is sent to the proxy itself, and TLS through a tunnel. */
  async connect(target: Endpoint, proxy: HttpProxy | undefined, signal: AbortSignal): Promise<Socket> {
    let socket = await this.#dial(proxy ?? target, signal);
    // The certificates of the settings are meant for the nodes.
    if (proxy?.isTls) socket = await this.#secure(socket, proxy, undefined, signal);
    if (!target.isTls) return socket;
    if (proxy) await tunnel(socket, target, proxy, signal);
    this.#context ??= tls.createSecureContext(this.certificates);
    return this.#secure(socket, target, this.#context, signal).catch((error) => {
      throw signal.aborted ? error : withAdvice(error);
    });
  }

  async #dial({ host, port }: Endpoint, signal: AbortSignal): Promise<Socket> {
    const { lookup } = this.resolver;
    const socket = net.connect({ host, port, lookup, noDelay: true, keepAlive: true, keepAliveInitialDelay: 60_000 });
    // The time for a lookup does not count, since it says nothing about the node.
    if (!net.isIP(host)) await finish(socket, "lookup", signal);
    try {
      await within(FIRST_PATIENCE, signal, (s) => finish(socket, "connect", s));
      return socket;
    } catch (error) {
      if (!signal.aborted) this.resolver.forget(host);
      throw error;
    }
  }

  async #secure(
    plain: Socket,
    endpoint: Endpoint,
    secureContext: SecureContext | undefined,
    signal: AbortSignal,
  ): Promise<Socket> {
    const { host, port } = endpoint;
    // A resumed session is not verified again, so that of a proxy must not pass for that of a node.
    const name = `${secureContext ? "node" : "proxy"} ${host} ${port}`;
    const [servername, session] = [net.isIP(host) ? undefined : host, this.#sessions.get(name)];
    const socket = tls.connect({ socket: plain, host, servername, secureContext, session });
    socket.on("session", (next) => this.#sessions.set(name, next)).on("error", () => this.#sessions.delete(name));
    await within(FIRST_PATIENCE, signal, (s) => finish(socket, "secureConnect", s));
    return socket;
  }
}

/** Adds the remedy to a failed handshake with a node. */
function withAdvice(error: NodeJS.ErrnoException): Error {
  if (NOT_TLS.test(String(error.code))) {
    const advice = "if it is a node of 0.5 or allows plain HTTP, begin its address with http://";
    error.message = `the server does not use TLS; ${advice}`;
  } else if (UNKNOWN_AUTHORITY.test(String(error.code))) {
    error.message += "; name the file of its CA in KVS_CA (on a node, `kvs ca` prints the store's CA)";
  }
  return error;
}

/** Only the signal limits this step, since the proxy may need a slow lookup of its own. */
async function tunnel(socket: Socket, { host, port }: Endpoint, proxy: HttpProxy, signal: AbortSignal): Promise<void> {
  const path = `${net.isIPv6(host) ? `[${host}]` : host}:${port}`;
  const headers = { host: path, connection: "keep-alive", ...proxy.headers };
  const request = http.request({ method: "CONNECT", path, headers, createConnection: () => socket }).end();
  const { statusCode } = await finish<http.IncomingMessage>(request, "connect", signal);
  if (statusCode === 200) return;
  socket.destroy();
  throw new Error(`the proxy has refused a tunnel with the status ${statusCode}`);
}

/** Waits for an event. If an error or the signal comes first, the source is destroyed. */
function finish<T>(source: EventEmitter & { destroy(): void }, event: string, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const abort = () => fail(signal.reason);
    const fail = (error: unknown) => {
      signal.removeEventListener("abort", abort);
      source.destroy();
      reject(error);
    };
    // This listener stays, so that an error between two steps does not end the program.
    source.on("error", fail).once(event, (result) => {
      signal.removeEventListener("abort", abort);
      resolve(result);
    });
    signal.addEventListener("abort", abort);
    if (signal.aborted) abort();
  });
}
