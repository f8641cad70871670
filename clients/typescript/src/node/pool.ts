// The global `fetch` has no options for TLS, and does not reveal whether a failed request was sent.
import http, { type ClientRequest, type IncomingMessage } from "node:http";
import https from "node:https";
import type { Duplex } from "node:stream";
import type { SecureContextOptions } from "node:tls";
import { unsent } from "../retry.js";
import type { Message, Reply } from "../settings.js";
import { Connector } from "./connector.js";
import { endpointOf, type Proxies } from "./proxies.js";
import { toReply } from "./reply.js";
import type { Resolver } from "./resolver.js";

/** Servers commonly close an idle connection after five seconds, and a write that meets this has an unknown outcome. */
const IDLE_TIMEOUT = 4000;
/** The TLS alerts with which a server refuses the certificate of a client. */
const CERTIFICATE_ALERT = /alert ((\w+ )?certificate( \w+)?|unknown ca|decrypt error|access denied)/;

/** An agent passes the options of a request to `createConnection`. */
type Options = http.RequestOptions & { connect(): Promise<Duplex> };
type Agents = Record<"plain" | "tls", http.Agent>;

/** Sends requests over connections with one set of certificates. Idle connections do not keep Node.js running. */
export class Pool {
  readonly #pooled = newAgents({ keepAlive: true, timeout: IDLE_TIMEOUT });
  readonly #singleUse = newAgents({ keepAlive: false });
  /**
   * The origins that have shown that they keep a connection open, or announce its end. Others, such as tinyproxy, may close
   * it just as the next request is sent, which leaves the outcome of a write unknown.
   */
  readonly #reliable = new Set<string>();
  /** This ends with a response that is too large to decompress, so that the next attempt gets it uncompressed. */
  #asksForGzip = true;
  readonly #connector: Connector;
  readonly #proxies: Proxies;

  constructor(certificates: SecureContextOptions, proxies: Proxies, resolver: Resolver) {
    this.#connector = new Connector(certificates, resolver);
    this.#proxies = proxies;
  }

  needsProbe(address: string): boolean {
    return !this.#reliable.has(new URL(address).origin);
  }

  async send(address: string, message: Message, signal: AbortSignal): Promise<Reply> {
    const url = new URL(address);
    const mayReuse = message.kind !== "write" || this.#reliable.has(url.origin);
    const response = await (mayReuse ? this.#sendPooled(url, message, signal) : this.#sendAlone(url, message, signal));
    return toReply(response, signal, () => {
      this.#asksForGzip = false;
    });
  }

  async #sendPooled(url: URL, message: Message, signal: AbortSignal): Promise<IncomingMessage> {
    const request = this.#request(url, message, this.#pooled, signal);
    try {
      const response = await responseTo(request, signal);
      // Tinyproxy announces the end only on its own error pages.
      const announcesEnd = response.statusCode === 200 && response.headers.connection === "close";
      if (request.reusedSocket || announcesEnd) this.#reliable.add(url.origin);
      return response;
    } catch (error) {
      if (!request.reusedSocket || signal.aborted) throw error;
      this.#reliable.delete(url.origin);
      if (message.kind === "write") throw error;
      return this.#sendAlone(url, message, signal);
    }
  }

  #sendAlone(url: URL, message: Message, signal: AbortSignal): Promise<IncomingMessage> {
    return responseTo(this.#request(url, message, this.#singleUse, signal), signal);
  }

  #request(url: URL, { method, headers, body, kind }: Message, agents: Agents, signal: AbortSignal): ClientRequest {
    signal.throwIfAborted();
    const [target, proxy] = [endpointOf(url), this.#proxies.for(url)];
    const relay = target.isTls ? undefined : proxy;
    // A proxy that compresses a stream may hold its events back, and a write cannot be repeated if its response is too large.
    const coding = kind === "read" && this.#asksForGzip ? "gzip" : "identity";
    const defaults = { host: url.host, "user-agent": "kalzu-kvs", accept: "*/*", "accept-encoding": coding };
    const options: Options = {
      method,
      host: target.host,
      port: target.port,
      path: (relay ? url.origin : "") + url.pathname + url.search,
      headers: { ...defaults, ...Object.fromEntries(headers), ...relay?.headers },
      agent: target.isTls ? agents.tls : agents.plain,
      connect: () => this.#connector.connect(target, proxy, signal),
    };
    return (target.isTls ? https : http).request(options).end(body);
  }
}

function responseTo(request: ClientRequest, signal: AbortSignal): Promise<IncomingMessage> {
  const abort = () => request.destroy();
  signal.addEventListener("abort", abort);
  return new Promise((resolve, reject) => {
    request.on("error", (error) => reject(signal.aborted ? signal.reason : explained(error)));
    request.once("response", resolve).once("close", () => {
      signal.removeEventListener("abort", abort);
      reject(new Error("the connection was closed without a response"));
    });
  });
}

function newAgents(options: http.AgentOptions): Agents {
  const createConnection = ({ connect }: Options, done: (error: unknown, socket?: Duplex) => void) => {
    connect().then(
      (socket) => done(null, socket),
      (error) => done(asUnsent(error)),
    );
  };
  const create = (Agent: typeof http.Agent) => Object.assign(new Agent(options), { createConnection });
  return { plain: create(http.Agent), tls: create(https.Agent) };
}

/** The reason of a signal can be any value, even a false one, which the agent would take for success. */
function asUnsent(thrown: unknown): object {
  const error = Object(thrown);
  unsent.add(error);
  return error;
}

/** With TLS 1.3, a client learns of a refusal only after it has sent its request, which the node does not read. */
function explained(error: Error): object {
  const [alert] = error.message?.match(CERTIFICATE_ALERT) ?? [];
  if (!alert) return error;
  const message = `the server has refused the client certificate, or requires one (TLS ${alert})`;
  return asUnsent(Object.assign(new Error(message), { code: "CLIENT_CERT_REFUSED" }));
}
