import { TextDecoder } from "#platform";
import { fromProblem, KvsError } from "./errors.js";
import { parse } from "./json.js";
import { Lapse } from "./lapses.js";
import { Orders } from "./orders.js";
import { keyPath } from "./request.js";
import { backoff, CUT_OFF_TURN } from "./retry.js";
import type { Reply } from "./settings.js";
import { type Event, Parser } from "./sse.js";
import { link, sleep, within } from "./time.js";
import { bodyOf, type Transport } from "./transport.js";
import { type Change, type Fields, toPut } from "./values.js";

/** The milliseconds of three heartbeats. */
const MAX_SILENCE = 6000;
const NO_SETTLING =
  "the stream lacks Preference-Applied: settle, so the node is too old or a proxy removes headers; " +
  "upgrade the nodes to 0.5 or later, or let the proxy pass the headers Prefer and Preference-Applied";

/** The updates with a cursor are those that a watch delivers. */
export type Update =
  | (Change & Details)
  // All keys follow. After "restart" they replace the content, and "reload" means that the node knows the last cursor.
  | { op: "restart" | "reload" }
  // This replaces the listing of a reload, if the node has exactly the entries of the copy.
  | { op: "unchanged" }
  // A change that is not newer than an earlier one.
  | { op: "repeated"; key: string }
  // The changes so far belong together. Unless they are whole, the node has more. `now` is the node's time,
  // and `calls` has the ids of the open roll calls.
  | { op: "settled"; isWhole: boolean; now?: number; position?: string; calls?: string[] }
  | { op: "heartbeat"; position?: string }
  | { op: "metadata" | "rights" | "other" };

/** The first and the last time of some writes, in Unix milliseconds. */
export type Span = [number, number];

/** What only a copy learns about a change. */
interface Details {
  timestamp?: number;
  /** Why the node has sent a reset. */
  cause?: string;
  /** The writes from before a reload that the node lacks. */
  lacks?: Span;
  isWhole?: boolean;
  now?: number;
  /** The stream's cursor. */
  position?: string;
}

/** What a stream needs to know about the live copy that it serves. */
export interface Copy {
  /** Whether the node should refuse a prefix that no scope of the caller reaches. */
  isStrict(): boolean;
  has(key: string): boolean;
  /** If not, the copy needs each key of a reload, even one that it has had before. */
  mergesReloads(): boolean;
  digest(): Promise<string | undefined>;
}

/** Follows the changes of a prefix from node to node. */
export class Stream {
  /** The node's last contact with another member, unless it has contact. */
  cutOffAt: number | undefined;
  /** When the keys at an edge last followed its hub, unless they do. */
  staleAt: number | undefined;
  readonly #path: string;
  #node: string;
  #needsSession: boolean;
  #hasSearched = false;
  readonly #orders: Orders;
  readonly #copy: Copy | undefined;
  /** The last cursor before a reload. */
  #reloadFrom: string | undefined;

  constructor(
    readonly transport: Transport,
    readonly prefix: string,
    public cursor: string,
    copy?: Copy,
  ) {
    this.#path = keyPath(prefix, "/_changes");
    this.#node = transport.node;
    this.#needsSession = cursor === "start";
    this.#orders = new Orders((key) => copy?.has(key) ?? false);
    this.#copy = copy;
  }

  /** The address of the present connection, or of the next one. */
  get node(): string {
    return this.#node;
  }

  /** Makes the next connection list all keys again, and report whether its node has the writes up to a cursor. */
  reload(from = this.cursor): void {
    if (from !== "start") [this.#reloadFrom, this.cursor] = [from, "start"];
  }

  /** Makes the next connection continue after an earlier cursor, as if nothing had arrived since. */
  rewind(cursor: string): void {
    this.cursor = cursor;
    this.#orders.clear();
  }

  /** Lets the last change of each of these keys pass again. */
  forget(keys: string[]): void {
    for (const key of keys) this.#orders.forget(key);
  }

  /** Yields an update for each event, and an error for each failed connection. */
  async *follow(signal?: AbortSignal): AsyncGenerator<Update | KvsError, never> {
    for (let failures = 1; ; failures++) {
      this.transport.reload();
      if (!this.transport.urls.includes(this.#node)) this.#node = this.transport.node;
      const began = performance.now();
      const error = yield* this.#read(signal);
      signal?.throwIfAborted();
      yield error;
      if (performance.now() - began > CUT_OFF_TURN) failures = 1;
      if (error.code === "session-invalid") this.#needsSession = false;
      this.#node = this.transport.after(this.#node);
      await sleep(backoff(failures, this.transport.urls.length, error), signal);
    }
  }

  /** Yields the events of one connection, and returns why that has ended. */
  async *#read(signal?: AbortSignal): AsyncGenerator<Update, KvsError> {
    const [connection, parser] = [link(new AbortController(), signal), new Parser()];
    try {
      const response = await within(MAX_SILENCE, undefined, (s) => this.#open(s), connection);
      if (this.cursor === "start") yield this.#beginListing(isApplied(response, "reload"));
      const turnEnd = performance.now() + CUT_OFF_TURN;
      while (this.cutOffAt === undefined || performance.now() < turnEnd) {
        const chunk = await within(MAX_SILENCE, undefined, () => response.read(), connection);
        if (!chunk) return new KvsError(`the stream from ${this.#node} has ended`);
        for (const event of parser.feed(chunk)) {
          signal?.throwIfAborted();
          const update = this.#decode(event);
          this.cursor = event.id || this.cursor;
          yield update;
        }
      }
      return new Lapse("cut-off");
    } catch (error) {
      signal?.throwIfAborted();
      return this.transport.failureAt(this.#node, error);
    } finally {
      connection.abort();
    }
  }

  #beginListing(isReload: boolean): Update {
    if (!isReload || !this.#copy?.mergesReloads()) this.#orders.clear();
    return { op: isReload ? "reload" : "restart" };
  }

  async #preferences(): Promise<string[]> {
    if (!this.#copy) return [];
    const reload = this.cursor === "start" && this.#reloadFrom ? [`reload=${this.#reloadFrom}`] : [];
    const digest = reload.length ? await this.#copy.digest() : undefined;
    if (digest) reload.push(`digest=${digest}`);
    return ["settle=10", "instance", ...reload, ...(this.#copy.isStrict() ? ["handling=strict"] : [])];
  }

  async #open(signal: AbortSignal): Promise<Reply> {
    const isStart = this.cursor === "start";
    const query = { values: "true", after: isStart ? "start" : undefined };
    const headers = {
      accept: "text/event-stream",
      "kvs-heartbeat": "2",
      "last-event-id": isStart ? undefined : this.cursor,
    };
    const session = this.#needsSession ? await this.transport.sessionFor(this.#node, signal) : [];
    const request = { path: this.#path, query, headers, preferences: await this.#preferences(), isStream: true };
    const response = await this.transport.open(this.#node, request, session, signal);
    if (!response.headers.get("content-type")?.startsWith("text/event-stream")) {
      throw this.transport.errorFor(this.#node, response, await bodyOf(response));
    }
    if (this.#copy && !isApplied(response, "settle")) throw await explainNoSettling(response);
    const seconds = response.headers.get("kvs-cut-off");
    // A repeated header arrives as a list, of which the first number counts.
    this.cutOffAt = seconds ? Date.now() - Number.parseFloat(seconds) * 1000 : undefined;
    this.staleAt = undefined;
    if (seconds && isStart && !this.#hasSearched) {
      this.#hasSearched = true;
      response.cancel();
      this.#node = (await this.transport.findInContact(this.transport.others(this.#node), signal)) ?? this.#node;
      return this.#open(signal);
    }
    return response;
  }

  #decode(event: Event): Update {
    try {
      return this.#interpret(event);
    } catch (cause) {
      throw new Lapse("undecodable", `${cause}, in "${event.name}" from ${this.#node}`, { cause });
    }
  }

  #interpret({ name: op, id: cursor, data }: Event): Update {
    const position = cursor || this.cursor;
    switch (op) {
      case "put":
      case "delete":
      case "expire": {
        const fields = parse<Fields & { order: string }>(data);
        if (typeof fields.key !== "string") throw new TypeError("the key is missing");
        const details = this.#copy && { timestamp: fields.timestamp };
        const change = op === "put" ? toPut(fields, cursor) : { op, key: fields.key, cursor, ...details };
        // An expiry has the order of its put, and follows it.
        const isNew = this.#orders.advance(fields.key, fields.order + (op === "expire" ? "+" : ""));
        return isNew ? change : { op: "repeated", key: fields.key };
      }
      case "reset":
        this.#orders.clear();
        return this.#copy ? { op, cursor, cause: parse<Details>(data || "{}").cause } : { op, cursor };
      case "caught-up": {
        this.#needsSession = false;
        const { behind, whole, now, ...rest } = parse<Details & { behind?: boolean; whole?: boolean }>(data || "{}");
        // Not every cursor shows a node which writes it lacks.
        const lacks: Span | undefined = behind ? (rest.lacks ?? [0, Infinity]) : undefined;
        return this.#copy ? { op, cursor, lacks, isWhole: whole, now, position } : { op, cursor };
      }
      case "settled": {
        const { whole, now, calls } = parse<{ whole: boolean; now?: number; calls?: string[] }>(data);
        return { op, isWhole: whole, now, position, calls: whole && Array.isArray(calls) ? calls : undefined };
      }
      case "metadata":
      case "rights":
      case "unchanged":
        return { op };
      case "stale":
        this.staleAt = Date.now() - parse<{ seconds: number }>(data).seconds * 1000;
        break;
      case "fresh":
        this.staleAt = undefined;
        break;
      case "cut-off":
        this.cutOffAt = Date.now() - parse<{ seconds: number }>(data).seconds * 1000;
        break;
      case "in-contact":
        this.cutOffAt = undefined;
    }
    // A connection begins with a bare id, which does not show that the node has nothing more to send.
    return op || cursor ? { op: "other" } : { op: "heartbeat", position };
  }
}

function isApplied({ headers }: Reply, preference: string): boolean {
  const applied: string[] = headers.get("preference-applied")?.match(/[^,\s=]+/g) ?? [];
  return applied.includes(preference);
}

async function explainNoSettling(response: Reply): Promise<KvsError> {
  // A node takes a browser for an `EventSource`. Instead of a 429 or 503, that gets a stream with only the time to wait.
  const [, pause] = new TextDecoder().decode(await response.read()).match(/^retry: (\d+)/) ?? [];
  if (pause) return new KvsError("the node cannot serve the stream now", { retryAfter: Number(pause) / 1000 });
  // This counts as the response of another server, since the next address may lead to a suitable node.
  return fromProblem({ type: "", status: 200, detail: NO_SETTLING });
}
