import { batchRequest, type Operation, type Result, toResult, type WriteOperation } from "./batch.js";
import { Bytes } from "./bytes.js";
import { originOf } from "./reader.js";
import {
  barePrefix,
  type CallOptions,
  type Copies,
  keyPath,
  type PutOptions,
  type WriteOptions,
  write,
} from "./request.js";
import type { Settings } from "./settings.js";
import { Source } from "./source.js";
import { Stream } from "./stream.js";
import { Transport } from "./transport.js";
import {
  type Change,
  type Child,
  type Entry,
  encode,
  type Fields,
  type Revision,
  toEntry,
  type Version,
} from "./values.js";
import { changesOf } from "./watch.js";

/**
 * A client of one cluster. It reads its own writes on every node, changes nodes when one fails, and repeats requests where
 * that is safe.
 */
export class Client extends Source {
  readonly #transport: Transport;

  /** Checks the settings, and sends no request. */
  constructor(settings: Settings = {}) {
    const transport = new Transport(settings);
    super(originOf(transport));
    this.#transport = transport;
  }

  /** Reads a key, or a version from its history. Throws `NotFoundError` if there is no value. */
  async get<T = unknown>(key: string, options: CallOptions & { revision?: string } = {}): Promise<Entry<T>> {
    const request = { path: keyPath(key), query: { revision: options.revision } };
    return toEntry(await this.#transport.call<Fields>(request, options.signal), key);
  }

  /**
   * Writes a key. {@link Bytes} and `Uint8Array` are stored as bytes, and any other value as JSON: a `Map` as an object,
   * and a `Set` as an array. Throws a `TypeError` for a value that JSON cannot express.
   */
  async put(key: string, value: unknown, options: PutOptions = {}): Promise<Version> {
    return this.#transport.call(write("PUT", key, options, encode(value)), options.signal);
  }

  /** Changes members of a JSON value by a merge patch (RFC 7396), in which `null` removes a member. */
  async patch(key: string, patch: unknown, options: WriteOptions = {}): Promise<Version> {
    const body = new Bytes(encode(patch).data, "application/merge-patch+json");
    return this.#transport.call(write("PATCH", key, options, body), options.signal);
  }

  /** Deletes a key. Throws `NotFoundError` if it has no value. */
  async delete(key: string, options: WriteOptions = {}): Promise<void> {
    await this.#transport.call(write("DELETE", key, options), options.signal);
  }

  /** Yields the direct children of a prefix in order. The empty prefix is the root. */
  async *list(prefix = "", options: CallOptions = {}): AsyncGenerator<Child, void> {
    type Item = { name: string; key: string; value: boolean; children: boolean };
    for await (const { name, key, value, children } of this.#pages<Item>(barePrefix(prefix), "/_ls", options)) {
      yield { name, key, hasValue: value, hasChildren: children };
    }
  }

  /** Yields all values below a prefix in the order of their keys. */
  async *tree<T = unknown>(prefix = "", options: CallOptions = {}): AsyncGenerator<Entry<T>, void> {
    for await (const fields of this.#pages<Fields>(barePrefix(prefix), "/_tree", options)) yield toEntry<T>(fields);
  }

  /** Yields the versions of a key, the newest first. */
  history(key: string, options: CallOptions = {}): AsyncGenerator<Revision, void> {
    return this.#pages(key, "/_history", options);
  }

  /** Executes up to 1,000 operations, the writes first. It is no transaction: each succeeds or fails on its own. */
  async batch(operations: readonly Operation[], options: Copies = {}): Promise<Result[]> {
    const { items } = await this.#transport.call<{ items: Fields[] }>(
      batchRequest(operations, options),
      options.signal,
    );
    return operations.map((operation, index) => toResult(operation, items[index] as Fields));
  }

  /**
   * Executes all of up to 1,000 puts and deletes, or none. Returns the version of each put, and `undefined` for each
   * delete. A key may occur only once, and deleting an absent key succeeds.
   *
   * The error of a refused operation names its key. After any `KvsError` but `OutcomeUnknownError` and
   * `UnacknowledgedError`, nothing was written.
   */
  async atomicBatch(operations: readonly WriteOperation[], options: Copies = {}): Promise<(Version | undefined)[]> {
    const request = batchRequest(operations, options, true);
    const { items } = await this.#transport.call<{ items: Fields[] }>(request, options.signal);
    return items.map(({ uuid, timestamp }) => (uuid ? { uuid, timestamp } : undefined));
  }

  /**
   * Returns the changes at and below a prefix after "now" (the default), "start" or the cursor of a change.
   * It reconnects for as long as it takes, and fails only if it is aborted or refused, for example for a revoked token.
   */
  async watch<T = unknown>(
    prefix = "",
    { after, signal }: CallOptions & { after?: string } = {},
  ): Promise<AsyncGenerator<Change<T>, void>> {
    // "Now" is the time of this call, and not that of the first iteration.
    const request = { path: keyPath(barePrefix(prefix), "/_changes"), query: { after: "now" } };
    const now = await this.#transport.call<{ cursor: string }>(request, signal);
    const cursor = !after || after === "now" ? now.cursor : after;
    return changesOf(new Stream(this.#transport, barePrefix(prefix), cursor), signal);
  }

  async *#pages<T>(key: string, route: string, { signal }: CallOptions): AsyncGenerator<T, void> {
    let page: { items: T[]; next?: string } = { items: [] };
    do {
      page = await this.#transport.call({ path: keyPath(key, route), query: { after: page.next } }, signal);
      yield* page.items;
    } while (page.next);
  }
}
