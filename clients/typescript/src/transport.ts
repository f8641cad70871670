import { platform, TextDecoder } from "#platform";
import { batchRequest } from "./batch.js";
import {
  fromNetwork,
  fromResponse,
  isWebPage,
  KvsError,
  NotFoundError,
  OutcomeUnknownError,
  UnacknowledgedError,
  UnavailableError,
} from "./errors.js";
import { parse } from "./json.js";
import type { Request } from "./request.js";
import {
  backoff,
  CUT_OFF_TURN,
  DEFAULT_TIMEOUT,
  FIRST_PATIENCE,
  isMisrouted,
  isRefusal,
  isTimeout,
  remedyFor,
} from "./retry.js";
import { baseUrls, checkedToken, type Message, type Platform, type Reply, type Settings } from "./settings.js";
import { sleep, within } from "./time.js";
import { warnerOf } from "./warnings.js";

/** Proxies commonly allow 8 KiB for a header. */
const MAX_SESSION_BYTES = 6000;
const TOKEN_ADVICE = "the token in KVS_SECRET_TOKEN is never renewed, so mount the Secret at /var/run/kvs";
const WITHHELD_ADVICE =
  "the Secret's token was not sent, since it came with another address; if both are of one store, " +
  "use that address, or name the token in KVS_TOKEN_FILE or KVS_TOKEN";

/** Sends each request to a node that can serve it. The client stays with a node until that fails or is cut off. */
export class Transport {
  readonly platform: Platform;
  urls: string[];
  readonly timeout: number;
  readonly warn: (message: string) => void;
  node: string;
  #heardAt = -Infinity;
  #isCutOff = false;
  #searchAt = 0;
  #searches = 0;
  /** Each Kvs-Session header covers what its request had sent, so there is one for each concurrent request. */
  readonly #session = new Set<string>();

  constructor(settings: Settings) {
    this.warn = warnerOf(settings);
    this.platform = platform(settings);
    this.urls = [...new Set(baseUrls(this.platform.servers))];
    this.node = this.urls[0] as string;
    this.timeout = settings.timeoutMs ?? DEFAULT_TIMEOUT;
    this.#authorization();
  }

  /** Repeats a request as long as that is safe and can help, and returns the JSON of the response. */
  async call<T>(request: Request, signal?: AbortSignal): Promise<T> {
    const deadline = performance.now() + this.timeout;
    const left = () => deadline - performance.now();
    const refusals = new Set<string>();
    let [patience, mayBeApplied] = [FIRST_PATIENCE, false];
    let cause: KvsError | undefined;
    for (let failures = 1; ; failures++) {
      this.reload();
      let node = this.node;
      let isSent = false;
      try {
        while (!(await within(left(), signal, (s) => this.#staysWith(node, request, patience, s)))) node = this.node;
        const session = await within(Math.min(patience, left()), signal, (s) => this.sessionFor(node, s));
        isSent = request.effect !== undefined;
        const limit = isSent ? left() : Math.min(patience, left());
        return decode(...(await within(limit, signal, (s) => this.#exchange(node, request, session, s))));
      } catch (thrown) {
        const error = this.failureAt(node, thrown);
        let remedy = isMisrouted(error) ? "other-node" : remedyFor(error);
        // A caller with a short timeout of its own has to get past a frozen node too.
        if (signal?.aborted ? isTimeout(error) : remedy.endsWith("node")) this.#move(node, this.after(node));
        signal?.throwIfAborted();
        if (error instanceof UnacknowledgedError) throw error;
        if (mayBeApplied && request.method === "DELETE" && error instanceof NotFoundError) return undefined as T;
        // The reason that one node gives is more useful than the silence of another.
        cause = error.status || !cause?.status ? error : cause;
        if (isSent && !isRefusal(error)) {
          mayBeApplied = true;
          // A frozen node executes the write when it resumes, and would undo what followed the repetition.
          if (request.effect === "once" || isTimeout(error)) break;
        }
        // A page or a redirect may have replaced the response to a write that was applied.
        if (isSent && isMisrouted(error) && error.status < 400) remedy = "give-up";
        if (isTimeout(error)) patience *= 2;
        if (remedy === "give-up" || (remedy === "other-node" && this.#allRefuse(refusals.add(node), error))) {
          if (mayBeApplied) break;
          throw error instanceof NotFoundError ? new NotFoundError(`${request.path}: ${error.message}`, error) : error;
        }
        const [pause, rest] = [backoff(failures, this.urls.length, error), left()];
        await sleep(Math.min(pause, rest), signal);
        if (pause >= rest) break;
      }
    }
    throw mayBeApplied
      ? new OutcomeUnknownError(`the write may or may not be applied: ${cause.message}`, { ...cause, cause })
      : new UnavailableError(`no node could serve the request: ${cause.message}`, { ...cause, cause });
  }

  /**
   * Applies changed files. This precedes each attempt instead of following a failure, since a write in plain HTTP to a
   * port with TLS fails in a way that leaves its outcome unknown.
   */
  reload(): void {
    if (!this.platform.reload?.(this.warn)) return;
    this.urls = [...new Set(baseUrls(this.platform.servers))];
    if (!this.urls.includes(this.node)) this.#move(this.node, this.after(this.node));
  }

  /** Names the proxy in an error that no node has reported. */
  failureAt(node: string, thrown: unknown): KvsError {
    const [error, proxy] = [fromNetwork(node, thrown), this.platform.proxyFor?.(node)];
    if (proxy && !error.code) error.message += ` (through the proxy ${proxy})`;
    return error;
  }

  errorFor(node: string, response: Reply, body: string): KvsError {
    const error = fromResponse(response, body);
    if (error.status !== 401) return error;
    if (this.platform.withholdsToken?.(node)) error.message += `; ${WITHHELD_ADVICE}`;
    else if (this.platform.isTokenFromVariable) error.message += `; ${TOKEN_ADVICE}`;
    return error;
  }

  /** The next server, or the first one if the node is no longer listed. */
  after(node: string): string {
    return this.urls[(this.urls.indexOf(node) + 1) % this.urls.length] ?? node;
  }

  /** The tokens of the session, which the node merges until they fit into one header. */
  async sessionFor(node: string, signal: AbortSignal): Promise<string[]> {
    const tokens = [...this.#session];
    while (tokens.length > 1 && tokens.join().length > MAX_SESSION_BYTES) {
      const count = Math.max(2, tokens.join().slice(0, MAX_SESSION_BYTES).split(",").length - 1);
      const [response] = await this.#exchange(node, { path: "/health" }, tokens.splice(0, count), signal);
      const merged = sessionOf(response);
      if (merged.length !== 1) throw new KvsError("the node cannot merge sessions yet");
      tokens.push(...merged);
    }
    return tokens;
  }

  open(node: string, request: Request, session: string[], signal: AbortSignal): Promise<Reply> {
    const headers = present({
      ...request.headers,
      authorization: this.platform.withholdsToken?.(node) ? undefined : this.#authorization(),
      "content-type": request.body?.contentType,
      "kvs-session": session.join() || undefined,
      // Another node may have what this one lacks. For a write, this would also shorten the wait for acknowledgements.
      prefer: request.effect ? undefined : ["wait=1", ...(request.preferences ?? [])].join(", "),
    });
    const [invalid] = headers.find(([, value]) => /[^ -~]/.test(value)) ?? [];
    if (invalid) throw new KvsError(`${invalid} must be printable ASCII`, { code: "header-malformed", status: 400 });
    const query = String(new URLSearchParams(present(request.query ?? {})));
    const kind = request.effect ? "write" : request.isStream ? "stream" : "read";
    const message: Message = { kind, method: request.method ?? "GET", headers, body: request.body?.data };
    return this.platform.send(node + request.path + (query && `?${query}`), message, signal);
  }

  /** A write cannot be taken back from a frozen node, and a read can tie the session to one that is cut off. */
  async #staysWith(node: string, request: Request, patience: number, signal: AbortSignal): Promise<boolean> {
    const isNew = this.#heardAt === -Infinity && this.urls.length > 1;
    const probe = () =>
      within(patience, signal, (s) => this.#exchange(node, { path: "/livez" }, [], s)).catch((error) => {
        // A proxy may refuse this route, which shows nothing.
        if (remedyFor(fromNetwork(node, error)) !== "give-up") throw error;
      });
    if (isNew || (request.effect && performance.now() - this.#heardAt > 1000)) await probe();
    if (request.effect && this.platform.needsProbe?.(node)) await probe();
    await this.#leaveCutOffNode(signal);
    signal.throwIfAborted();
    return node === this.node;
  }

  async #exchange(node: string, request: Request, session: string[], signal: AbortSignal): Promise<[Reply, string]> {
    const response = await this.open(node, request, session, signal);
    if (node === this.node) [this.#heardAt, this.#isCutOff] = [performance.now(), response.headers.has("kvs-cut-off")];
    if (!this.#isCutOff) this.#searchAt = 0;
    const [received, lost] = [sessionOf(response), response.headers.get("kvs-session-lost")];
    if (lost) this.warn(`members were removed with writes that this client has seen: ${lost}`);
    if (received.length || lost) for (const token of session) this.#session.delete(token);
    for (const token of received) this.#session.add(token);
    const body = await bodyOf(response);
    if (response.status < 200 || response.status > 299) throw this.errorFor(node, response, body);
    return [response, body];
  }

  /** At first, every request asks all other nodes. Later, one request in each turn asks one of them. */
  async #leaveCutOffNode(signal: AbortSignal): Promise<void> {
    if (!this.#isCutOff || this.urls.length === 1 || performance.now() < this.#searchAt) return;
    const node = this.node;
    let others = this.others(node);
    if (this.#searchAt) {
      this.#searchAt = performance.now() + CUT_OFF_TURN;
      others = others.splice(this.#searches++ % others.length, 1);
    }
    const other = await this.findInContact(others, signal);
    this.#searchAt = performance.now() + CUT_OFF_TURN;
    if (other) this.#move(node, other);
  }

  others(node: string): string[] {
    return this.urls.filter((other) => other !== node);
  }

  /** The first node that reaches other members and has what the session has seen. */
  async findInContact(nodes: string[], signal: AbortSignal): Promise<string | undefined> {
    for (const node of nodes) {
      // An empty batch waits for the session, and needs no permission.
      const probe = within(1000, signal, (s) => this.#exchange(node, batchRequest([]), [...this.#session], s));
      const [response] = await probe.catch(() => []);
      if (response && !response.headers.has("kvs-cut-off")) return node;
    }
    return undefined;
  }

  #allRefuse(refusals: Set<string>, error: KvsError): boolean {
    if (refusals.size >= this.urls.length && error.code === "session-invalid") {
      this.warn("the servers have another store than before; starting a new session");
      this.#session.clear();
      refusals.clear();
    }
    return refusals.size >= this.urls.length;
  }

  /** Does nothing if a concurrent request has already left the node. */
  #move(from: string, to: string): void {
    if (from === this.node) [this.node, this.#heardAt, this.#isCutOff] = [to, -Infinity, false];
  }

  #authorization(): string | undefined {
    const { token } = this.platform;
    const text = typeof token === "function" ? token() : token;
    return text ? `Bearer ${checkedToken(text, "the token")}` : undefined;
  }
}

export async function bodyOf(response: Reply): Promise<string> {
  const decoder = new TextDecoder();
  let text = "";
  for (let part = await response.read(); part; part = await response.read()) {
    text += decoder.decode(part, { stream: true });
  }
  return text + decoder.decode();
}

function decode<T>(response: Reply, body: string): T {
  if (response.status === 202) {
    const message = "the write was applied, but too few nodes or sites confirmed it";
    throw new UnacknowledgedError(`${message} (nodes that have it: ${response.headers.get("kvs-acks")})`, {
      status: 202,
    });
  }
  if (body && isWebPage(response, body)) throw fromResponse(response, body);
  try {
    return parse(response.status === 204 ? "null" : body);
  } catch {
    throw fromResponse(response, body);
  }
}

function sessionOf(response: Reply): string[] {
  return response.headers.get("kvs-session")?.match(/[^,\s]+/g) ?? [];
}

function present(fields: Record<string, unknown>): [string, string][] {
  return Object.entries(fields).flatMap(([name, value]) => (value === undefined ? [] : [[name, String(value)]]));
}
