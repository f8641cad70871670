// The global `fetch` has no options for TLS, and does not reveal whether a failed request was sent.
import http, { type IncomingMessage } from "node:http";
import https from "node:https";
import type { Duplex } from "node:stream";
import type { SecureContextOptions } from "node:tls";
import { unsent } from "../retry.js";
import type { Message, Reply } from "../settings.js";
import { Connector } from "./connector.js";
import { endpointOf, type Proxies } from "./proxies.js";
import type { Resolver } from "./resolver.js";

/** Servers commonly close an idle connection after five seconds, and a write that meets this has an unknown outcome. */
const IDLE_TIMEOUT = 4000;
/** The TLS alerts with which a server refuses the certificate of a client. */
const CERTIFICATE_ALERT = /alert ((\w+ )?certificate( \w+)?|unknown ca|decrypt error|access denied)/;

/** An agent passes the options of a request to `createConnection`. */
type Options = http.RequestOptions & { connect(): Promise<Duplex> };

/** Sends requests over connections with one set of certificates. Idle connections do not keep Node.js running. */
export class Pool {
  readonly #agents = { plain: newAgent(http.Agent), tls: newAgent(https.Agent) };
  readonly #connector: Connector;
  readonly #proxies: Proxies;

  constructor(certificates: SecureContextOptions, proxies: Proxies, resolver: Resolver) {
    this.#connector = new Connector(certificates, resolver);
    this.#proxies = proxies;
  }

  async send(address: string, message: Message, signal: AbortSignal): Promise<Reply> {
    signal.throwIfAborted();
    const url = new URL(address);
    const request = (url.protocol === "https:" ? https : http).request(this.#options(url, message, signal));
    const abort = () => request.destroy();
    signal.addEventListener("abort", abort);
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request.on("error", (error) => reject(signal.aborted ? signal.reason : explained(error)));
      request.once("close", () => {
        signal.removeEventListener("abort", abort);
        reject(new Error("the connection was closed without a response"));
      });
      request.once("response", resolve).end(message.body);
    });
    return toReply(response, signal);
  }

  #options(url: URL, { method, headers }: Message, signal: AbortSignal): Options {
    const [target, proxy] = [endpointOf(url), this.#proxies.for(url)];
    const relay = target.isTls ? undefined : proxy;
    return {
      method,
      host: target.host,
      port: target.port,
      path: (relay ? url.origin : "") + url.pathname + url.search,
      headers: { host: url.host, "user-agent": "kalzu-kvs", ...Object.fromEntries(headers), ...relay?.headers },
      agent: target.isTls ? this.#agents.tls : this.#agents.plain,
      connect: () => this.#connector.connect(target, proxy, signal),
    };
  }
}

function newAgent(Agent: typeof http.Agent): http.Agent {
  const createConnection = ({ connect }: Options, done: (error: unknown, socket?: Duplex) => void) => {
    connect().then(
      (socket) => done(null, socket),
      (error) => done(asUnsent(error)),
    );
  };
  return Object.assign(new Agent({ keepAlive: true, timeout: IDLE_TIMEOUT }), { createConnection });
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

function toReply(response: IncomingMessage, signal: AbortSignal): Reply {
  const parts: AsyncIterator<Uint8Array, undefined> = response[Symbol.asyncIterator]();
  const get = (name: string) => response.headers[name]?.toString() ?? null;
  return {
    status: response.statusCode ?? 0,
    headers: { get, has: (name) => get(name) !== null },
    async read() {
      try {
        return (await parts.next()).value;
      } finally {
        // A body without a length would otherwise seem to be complete.
        signal.throwIfAborted();
      }
    },
    cancel: () => void response.destroy(),
  };
}
