import { fromNetwork, KvsError } from "./errors.js";
import { parse } from "./json.js";
import { keyPath } from "./request.js";
import { backoff, CUT_OFF_TURN, remedyFor } from "./retry.js";
import { type Event, Parser } from "./sse.js";
import { sleep, within } from "./time.js";
import type { Transport } from "./transport.js";
import { type Change, type Fields, toEntry } from "./values.js";

export const CUT_OFF = "the node reaches no other member";
/** The milliseconds of three heartbeats. */
const MAX_SILENCE = 6000;
/** A stream remembers the order of at least so many keys, and at most twice as many. */
const REMEMBERED_KEYS = 50_000;

export type Update = Change | { op: "metadata" | "alive" };

/** Follows the changes of a prefix from node to node. */
export class Stream {
  /** The node's last contact with another member, unless it has contact. */
  cutOffAt: number | undefined;
  readonly #path: string;
  #node: string;
  #needsSession: boolean;
  #hasSearched = false;
  /** The order of the newest change of each key. After a change of nodes, older ones may follow. */
  #recent = new Map<string, string>();
  #earlier = new Map<string, string>();

  constructor(
    readonly transport: Transport,
    prefix: string,
    public cursor: string,
  ) {
    this.#path = keyPath(prefix, "/_changes");
    this.#node = transport.node;
    this.#needsSession = cursor === "start";
  }

  async *changes<T>(signal?: AbortSignal): AsyncGenerator<Change<T>, void> {
    for await (const update of this.follow(signal)) {
      if ("cursor" in update) yield update as Change<T>;
      else if (update instanceof KvsError && remedyFor(update) === "give-up") throw update;
    }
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
    const [connection, parser] = [new AbortController(), new Parser()];
    try {
      const reader = await within(MAX_SILENCE, signal, (s) => this.#open(s), connection);
      const turnEnd = performance.now() + CUT_OFF_TURN;
      while (this.cutOffAt === undefined || performance.now() < turnEnd) {
        const chunk = await within(MAX_SILENCE, signal, () => reader.read(), connection);
        if (chunk.done) return new KvsError(`the stream from ${this.#node} has ended`);
        for (const event of parser.feed(chunk.value)) {
          signal?.throwIfAborted();
          const update = this.#decode(event);
          this.cursor = event.id || this.cursor;
          yield update;
        }
      }
      return new KvsError(CUT_OFF);
    } catch (error) {
      return fromNetwork(this.#node, error);
    } finally {
      connection.abort();
    }
  }

  async #open(signal: AbortSignal): Promise<ReadableStreamDefaultReader<Uint8Array>> {
    const isStart = this.cursor === "start";
    if (isStart) this.#forgetOrder();
    const query = { values: "true", after: isStart ? "start" : undefined };
    const headers = {
      accept: "text/event-stream",
      "kvs-heartbeat": "2",
      "last-event-id": isStart ? undefined : this.cursor,
    };
    const session = this.#needsSession ? await this.transport.sessionFor(this.#node, signal) : [];
    const response = await this.transport.open(this.#node, { path: this.#path, query, headers }, session, signal);
    if (!response.body || !response.headers.get("content-type")?.startsWith("text/event-stream")) {
      throw this.transport.errorFor(response, await response.text());
    }
    const seconds = response.headers.get("kvs-cut-off");
    this.cutOffAt = seconds ? Date.now() - Number(seconds) * 1000 : undefined;
    if (seconds && isStart && !this.#hasSearched) {
      this.#hasSearched = true;
      await response.body.cancel();
      this.#node = (await this.transport.findInContact(this.transport.others(this.#node), signal)) ?? this.#node;
      return this.#open(signal);
    }
    return response.body.getReader();
  }

  #decode({ name: op, id: cursor, data }: Event): Update {
    switch (op) {
      case "put":
      case "delete":
      case "expire": {
        const fields = parse<Fields & { order: string }>(data);
        const change = op === "put" ? { op, ...toEntry(fields), cursor } : { op, key: fields.key, cursor };
        // An expiry has the order of its put, and follows it.
        if (this.#isNew(fields.key, fields.order + (op === "expire" ? "+" : ""))) return change;
        break;
      }
      case "reset":
        this.#forgetOrder();
        return { op, cursor };
      case "caught-up":
        this.#needsSession = false;
        return { op, cursor };
      case "metadata":
        return { op };
      case "cut-off":
        this.cutOffAt = Date.now() - parse<{ seconds: number }>(data).seconds * 1000;
        break;
      case "in-contact":
        this.cutOffAt = undefined;
    }
    return { op: "alive" };
  }

  #isNew(key: string, order: string): boolean {
    if (order <= (this.#recent.get(key) ?? this.#earlier.get(key) ?? "")) return false;
    if (this.#recent.size >= REMEMBERED_KEYS) [this.#recent, this.#earlier] = [new Map(), this.#recent];
    this.#recent.set(key, order);
    return true;
  }

  #forgetOrder(): void {
    this.#recent.clear();
    this.#earlier.clear();
  }
}
