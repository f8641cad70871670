import { Content } from "./content.js";
import { KvsError, UnavailableError } from "./errors.js";
import { FIRST_PATIENCE, remedyFor } from "./retry.js";
import { CUT_OFF, Stream, type Update } from "./stream.js";
import { aborted, within } from "./time.js";
import type { Transport } from "./transport.js";
import { clone } from "./values.js";

export interface LiveOptions {
  /**
   * Keeps the content, and is used if no node delivers that within three seconds at the start.
   * It is a file in Node.js, and a key of `localStorage` in a browser.
   */
  cache?: string;
  /** Gets the names of the keys that have changed since the start. */
  onChange?: (config: Live, names: string[]) => unknown;
  /** Closes the copy. */
  signal?: AbortSignal;
}

/** The values below a prefix, by their names without the prefix. Each read returns a copy of the value. */
export class Live {
  readonly #content: Content;
  readonly #transport: Transport;
  readonly #options: LiveOptions;
  readonly #closing = new AbortController();
  #running: Promise<void> | undefined;
  #error: KvsError | undefined;
  #tidiedAt = -Infinity;
  #isInUse = false;
  #loggedCode = "";

  /** @internal */
  constructor(transport: Transport, prefix: string, options: LiveOptions) {
    this.#content = new Content(prefix.replace(/^\//, ""));
    this.#transport = transport;
    this.#options = options;
  }

  /** Returns the value with a name such as "db/host". Its type is not checked. */
  get<T = unknown>(name: string): T | undefined {
    return clone(this.#content.entries.get(name)?.value) as T | undefined;
  }

  /** Returns all values at one moment. */
  snapshot(): Map<string, unknown> {
    return new Map(Array.from(this.#content.entries, ([name, entry]) => [name, clone(entry.value)]));
  }

  /** The time since the copy was last known to be current. Up to two seconds are normal. */
  get ageMs(): number {
    return Math.max(0, Date.now() - this.#content.currentAt);
  }

  /** Why the copy is not current. */
  get error(): KvsError | undefined {
    return this.#error;
  }

  /** Stops the updates, which keep Node.js running, and waits until the cache is written. */
  async close(): Promise<void> {
    this.#closing.abort();
    await this.#running;
  }

  /** @internal */
  async start(): Promise<this> {
    const { signal } = this.#options;
    const stream = new Stream(this.#transport, this.#content.prefix, "start");
    const { isCached, remark = "" } = await this.#load();
    signal?.throwIfAborted();
    signal?.addEventListener("abort", () => this.#closing.abort(), { signal: this.#closing.signal });
    const started = new Promise<KvsError | undefined>((resolve) => {
      this.#running = this.#run(stream, resolve);
    });
    const patience = Math.min(this.#transport.timeout, isCached ? FIRST_PATIENCE : Infinity);
    const refusal = await within(patience, signal, (s) => Promise.race([started, aborted(s)]));
    this.#isInUse = !refusal && !signal?.aborted && (isCached || this.#content.isLoaded);
    if (this.#isInUse) return this;
    const cause = this.#error ?? new KvsError("no response");
    await this.close();
    signal?.throwIfAborted();
    throw refusal ?? new UnavailableError(`no node could serve the request: ${cause.message}${remark}`, cause);
  }

  async #run(stream: Stream, started: (refusal?: KvsError) => void): Promise<void> {
    try {
      while (true) {
        stream.cursor = "start";
        this.#content.startLoading();
        for await (const update of stream.follow(this.#closing.signal)) {
          await this.#step(update, stream.cutOffAt);
          if (this.#content.isLoaded) started();
          else if (this.#error && remedyFor(this.#error) === "give-up") started(this.#error);
          if (!this.#error && performance.now() > this.#content.reloadAt) break;
        }
      }
    } catch (cause) {
      this.#error = new KvsError("the copy is closed", { cause });
      await this.#save();
    }
  }

  async #step(update: Update | KvsError, cutOffAt: number | undefined): Promise<void> {
    const content = this.#content;
    const wasLoaded = content.isLoaded;
    let names = update instanceof KvsError ? [] : content.apply(update, cutOffAt);
    const contactError = cutOffAt === undefined ? undefined : new KvsError(CUT_OFF);
    const error = update instanceof KvsError ? update : contactError;
    if (error && (!this.#error || (remedyFor(error) === "give-up" && error.code !== this.#loggedCode))) {
      this.#loggedCode = error.code;
      this.#transport.warn(`the live copy of "${content.prefix}" is not current: ${error.message}`);
    }
    this.#error = error;
    const isTidying = performance.now() - this.#tidiedAt > 1000 || content.isLoaded !== wasLoaded;
    if (isTidying) [names, this.#tidiedAt] = [names.concat(content.dropExpired()), performance.now()];
    if (names.length && (wasLoaded || this.#isInUse)) void this.#notify([...new Set(names)].sort());
    if (isTidying) await this.#save();
  }

  async #notify(names: string[]): Promise<void> {
    try {
      await this.#options.onChange?.(this, names);
    } catch (error) {
      this.#transport.warn(`onChange has failed: ${error}`);
    }
  }

  async #load(): Promise<{ isCached: boolean; remark?: string }> {
    const { cache } = this.#options;
    try {
      const text = cache ? await this.#transport.platform.load(cache) : null;
      if (text !== null) this.#content.restore(text);
      return { isCached: text !== null };
    } catch (error) {
      const fault = `the cache file ${cache} is unusable: ${error}`;
      this.#transport.warn(fault);
      return { isCached: false, remark: `; ${fault}` };
    }
  }

  async #save(): Promise<void> {
    const { cache } = this.#options;
    if (!cache || !this.#content.isUnsaved) return;
    this.#content.isUnsaved = false;
    try {
      await this.#transport.platform.save(cache, this.#content.serialize());
    } catch (error) {
      this.#transport.warn(`cannot write the cache file ${cache}: ${error}`);
    }
  }
}
