import { Cache, type Snapshot, type Storage } from "./cache.js";
import { type CallbackOptions, Callbacks } from "./callbacks.js";
import { Content, type Publication } from "./content.js";
import { type InvalidConfigError, KvsError, UnavailableError } from "./errors.js";
import { Lapse } from "./lapses.js";
import { Removals } from "./removals.js";
import { barePrefix, keyPath } from "./request.js";
import { isMisrouted, needsTlsSettings, remedyFor } from "./retry.js";
import type { Condition } from "./rollcall.js";
import type { Update } from "./stream.js";
import { atMost, link, paced } from "./time.js";
import { describe } from "./warnings.js";

/** The milliseconds between two searches for expired values. */
const EXPIRY_INTERVAL = paced(1000);
/** A copy that is older, in milliseconds, may be the one that lags, and so repairs no cache file. */
const MAX_AGE = 3000;

/** Where a copy gets its content: from nodes, or from a `FakeStore`. */
export interface Origin {
  timeout: number;
  warn(message: string): void;
  /** The number of addresses. */
  servers?(): number;
  /** Without this, a cache is ignored. */
  storage?: Storage;
  /** Whether each change arrives at once, so that a copy needs no heartbeats to stay current. */
  isLocal?: boolean;
  /** Lets the reader take all that has arrived, before code of the application may block the event loop. */
  nextTurn?(): Promise<void>;
  /** Passes updates to the follower until that ends. */
  feed(follower: Follower): Promise<void>;
}

/** What `Live` and `Bound` add to a follower. */
export interface View {
  /**
   * Unlike a live copy, a binding shows the value of the prefix itself, fails to start beyond the caller's scopes, and
   * heeds the caller's signal only during the start.
   */
  isBinding: boolean;
  /** Reacts to a publication. The earlier content was last current at the given time. */
  update(publication: Publication, wasCurrentAt: number): void;
  /** Whether the view has not taken the newest content, for example because that is invalid. */
  isOutdated?(): boolean;
  /** Settles when the view shows all publications. */
  shown?(): Promise<void>;
  condition(): Condition;
  /** Calls the application's callback. */
  notify(): unknown;
}

/** Keeps the content of a prefix current, and reports whatever prevents that. */
export class Follower {
  readonly content: Content;
  readonly cache: Cache | undefined;
  readonly callbacks: Callbacks;
  /** Why the content is not current. */
  error: KvsError | undefined;
  /** Tells the node that the start fails. The origin sets it if it has nodes. */
  reportFailedStart: ((error: InvalidConfigError) => Promise<void>) | undefined;
  readonly #removals: Removals;
  readonly #ending = new AbortController();
  readonly #callerSignal: AbortSignal | undefined;
  /** The kinds of errors that were logged since the content was last current. */
  readonly #logged = new Set<string>();
  #running: Promise<void> | undefined;
  #startedAt = 0;
  #failures = 0;
  /** Resolves when the start ends, with the error of a node that refuses it. */
  readonly #started = Promise.withResolvers<KvsError | undefined>();
  #isClosedOnPurpose = false;
  #expiryCheckedAt = -Infinity;

  constructor(
    readonly origin: Origin,
    prefix: string,
    readonly view: View,
    { cache, signal, concurrent }: CallbackOptions & { cache?: string; signal?: AbortSignal },
  ) {
    this.content = new Content(barePrefix(prefix), view.isBinding);
    this.cache =
      cache && origin.storage ? new Cache(cache, this.content.prefix, origin.storage, origin.warn) : undefined;
    const notify = () => this.signal.aborted || view.notify();
    this.callbacks = new Callbacks(origin, this.content.prefix, notify, { concurrent });
    this.#removals = new Removals(this.content.prefix, view.isBinding);
    this.#callerSignal = signal;
  }

  /** Aborts when the copy ends. */
  get signal(): AbortSignal {
    return this.#ending.signal;
  }

  get currentAt(): number {
    return this.origin.isLocal && !this.signal.aborted ? Date.now() : this.content.currentAt;
  }

  /**
   * Begins to follow, and runs the rest of the start, which gets the content of the cache. If that fails, nothing is
   * left running.
   */
  async start(complete: (saved: Snapshot | undefined) => Promise<void>): Promise<void> {
    keyPath(this.content.prefix, "/_changes");
    const saved = await this.cache?.load();
    this.#callerSignal?.throwIfAborted();
    if (saved) this.content.restore(saved);
    const restored = saved && this.content.snapshot();
    const starting = new AbortController();
    link(this.#ending, this.#callerSignal, this.view.isBinding ? starting.signal : this.signal);
    this.#startedAt = performance.now();
    this.#running = this.#run();
    try {
      await complete(restored);
      await this.cache?.firstWrite;
      this.#callerSignal?.throwIfAborted();
    } catch (error) {
      await this.close();
      this.#callerSignal?.throwIfAborted();
      throw error;
    } finally {
      starting.abort();
    }
    if (!this.content.isLoaded && !this.error) this.#report(new KvsError("no node has responded yet"));
  }

  /**
   * Returns whether the content is loaded within so many milliseconds of the start. Throws if a node refuses it. The
   * response of another server fails only the wait without a limit, after which there is no fallback.
   */
  async loadsWithin(patience: number): Promise<boolean> {
    const left = this.#startedAt + Math.min(patience, this.origin.timeout) - performance.now();
    const refusal = await atMost(left, this.#started.promise, this.signal);
    if (refusal && (patience === Infinity || !isMisrouted(refusal))) throw refusal;
    this.signal.throwIfAborted();
    return this.content.isLoaded;
  }

  /** The error of a start without content. The remarks explain why no fallback helps. */
  unavailable(remarks: string[] = []): UnavailableError {
    const cause = this.error ?? new KvsError("no response");
    const reasons = [cause.message, this.cache?.fault, ...remarks].filter(Boolean);
    return new UnavailableError(`no node could serve the request: ${reasons.join("; ")}`, cause);
  }

  warnOfFallback(fallback: "its cache file" | "its defaults", cause = "no node has delivered the content"): void {
    this.origin.warn(`the live copy of "${this.content.prefix}" starts with ${fallback}, since ${cause}`);
  }

  warnOfRefusal(): void {
    this.origin.warn(`the application refuses the configuration at "${this.content.prefix}"`);
  }

  /** Takes an update or a failure of the stream. Returns the keys that turned out to be hidden. */
  receive(update: Update | KvsError, cutOffAt?: number, staleAt?: number): string[] {
    const [wasCurrentAt, before] = [this.currentAt, this.content.entries];
    if (!(update instanceof KvsError)) this.#removals.note(update);
    const publication = update instanceof KvsError ? undefined : this.content.apply(update, cutOffAt);
    if (publication && staleAt !== undefined) this.content.currentAt = Math.min(this.content.currentAt, staleAt);
    if (update instanceof KvsError) this.#report(update);
    else if (cutOffAt !== undefined) this.#report(new Lapse("cut-off"));
    else if (this.content.isCatchingUp) this.#report(new Lapse("catching-up"));
    else if (publication && this.content.isLagging) this.#report(new Lapse("lagging"));
    else if (publication) this.#report(staleAt === undefined ? undefined : new Lapse("stale"));
    const { names = [], hidden = [], removed = [], endsLoad = false } = publication ?? {};
    // Only a load that replaces the content has a new map.
    if (before !== this.content.entries && before.size && !this.content.entries.size) {
      this.origin.warn(`the store has none of the values that the live copy of "${this.content.prefix}" had`);
    }
    const warning = publication && this.#removals.warningFor(removed);
    if (warning) this.origin.warn(warning);
    const changed = names.concat(this.#dropExpired(endsLoad));
    if (changed.length || endsLoad) this.view.update({ names: changed, hidden, removed, endsLoad }, wasCurrentAt);
    if (this.content.isLoaded) this.#started.resolve(undefined);
    else if (update instanceof KvsError) this.#noteFailedLoad(update);
    if (this.#isCurrent()) void this.cache?.check();
    this.callbacks.warnIfBlocked();
    return hidden;
  }

  /** Waits until the cache is written, but not for a callback, which may be the caller. */
  async close(): Promise<void> {
    this.#isClosedOnPurpose ||= !this.signal.aborted;
    this.#ending.abort();
    await this.#running;
  }

  #noteFailedLoad(error: KvsError): void {
    const hasTriedAll = ++this.#failures >= (this.origin.servers?.() ?? 1);
    if (isMisrouted(error) ? hasTriedAll : remedyFor(error) === "give-up") this.#started.resolve(error);
  }

  #isCurrent(): boolean {
    return !this.error && !this.view.isOutdated?.() && Date.now() - this.currentAt < MAX_AGE;
  }

  async #run(): Promise<void> {
    try {
      await this.origin.feed(this);
    } catch (cause) {
      this.#stop(cause);
    }
    await this.view.shown?.();
    await this.cache?.close();
  }

  #stop(cause: unknown): void {
    const reason = this.signal.aborted ? "its signal has aborted" : describe(cause);
    this.error = new KvsError(`the copy is closed${this.#isClosedOnPurpose ? "" : `: ${reason}`}`, { cause });
    if (!this.#isClosedOnPurpose) this.origin.warn(`the live copy of "${this.content.prefix}" has stopped: ${reason}`);
    if (!this.signal.aborted) this.#started.resolve(this.error);
    if (this.origin.isLocal) this.content.currentAt = Date.now();
    this.#ending.abort();
  }

  #report(error: KvsError | undefined): void {
    this.error = error;
    if (!error && this.#logged.size) this.origin.warn(`the live copy of "${this.content.prefix}" is current again`);
    if (!error) this.#logged.clear();
    if (!error || this.#logged.has(kindOfError(error))) return;
    this.#logged.add(kindOfError(error));
    this.origin.warn(`the live copy of "${this.content.prefix}" is not current: ${error.message}`);
  }

  #dropExpired(isDue: boolean): string[] {
    if (!isDue && performance.now() - this.#expiryCheckedAt < EXPIRY_INTERVAL) return [];
    this.#expiryCheckedAt = performance.now();
    return this.content.dropExpired();
  }
}

/** The errors of one outage vary, but are logged as one. */
function kindOfError(error: KvsError): string {
  if (remedyFor(error) === "give-up" || needsTlsSettings(error)) return error.code;
  return error instanceof Lapse ? error.kind : "outage";
}
