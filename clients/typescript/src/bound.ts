import type { Snapshot } from "./cache.js";
import type { CallbackOptions } from "./callbacks.js";
import type { Publication } from "./content.js";
import { Document, expandDefaults } from "./document.js";
import { InvalidConfigError, type KvsError } from "./errors.js";
import { Follower, type Origin } from "./follower.js";
import { frozenCopy, isEqual, isPlainObject, isUnchanged } from "./objects.js";
import { FIRST_PATIENCE } from "./retry.js";
import { convert, isSchema, type Schema } from "./schema.js";
import { Serial } from "./serial.js";
import { atMost } from "./time.js";

type Part<T> = T extends readonly unknown[] ? T : T extends object ? { [Name in keyof T]?: Part<T[Name]> } : T;

/** A part of a document, in which a name such as "db/host" stands for a nested member. */
export type Defaults<T> = Part<T> | (Part<T> & Record<`${string}/${string}`, unknown>) | ReadonlyMap<string, unknown>;

export interface BindOptions<T = unknown, Input = T> extends CallbackOptions {
  /**
   * The values beneath those of the store. If they are valid by themselves, the start waits three seconds at most.
   * `{}` stands for the schema's own defaults.
   */
  defaults?: Defaults<Input>;
  /**
   * Keeps the last valid content, and is used if no node delivers valid content within three seconds at the start.
   * It is a file in Node.js, and a key of `localStorage` in a browser.
   */
  cache?: string;
  /** Gets each new value. The next call waits until the returned promise has settled, and gets the newest value. */
  onChange?: (value: T) => unknown;
  /** Limits only the start. `close` ends the binding. */
  signal?: AbortSignal;
}

/** Valid content, and what it was converted to. */
interface Valid extends Snapshot {
  document: Document;
  value: unknown;
}

const WHAT_STAYS = {
  "the store": "the last valid value from the store stays in use",
  "its cache file": "the value from its cache file stays in use",
  "its defaults": "its defaults stay in use",
};

type Fallback = Valid & { source: "its cache file" | "its defaults" };

/** The last valid configuration at and below a key. */
export class Bound<T = unknown> {
  readonly #follower: Follower;
  readonly #schema: Schema | undefined;
  readonly #options: BindOptions;
  readonly #defaults: unknown;
  readonly #converter: Serial;
  /** It is set before the start returns. */
  #valid!: Valid;
  /** Where the value is from. */
  #source: keyof typeof WHAT_STAYS = "the store";
  #invalid: InvalidConfigError | undefined;
  /** Whether the application has refused the present value. */
  #isRefused = false;
  /** When the value was last current, if the follower has other content by now. */
  #outdatedAt: number | undefined;
  #hasUnconverted = false;
  #hasConvertedStore = false;
  #isInUse = false;

  private constructor(origin: Origin, key: string, schema: Schema | undefined, options: BindOptions) {
    const view = {
      isBinding: true,
      update: (publication: Publication, wasCurrentAt: number) => this.#update(publication, wasCurrentAt),
      isOutdated: () => this.#outdatedAt !== undefined,
      shown: () => this.#converter.idle,
      condition: () => ({
        isBusy: !this.#isInUse || !this.#converter.isIdle,
        invalid: this.#invalid,
        isRefused: this.#isRefused,
        ageMs: this.ageMs,
      }),
      notify: () => options.onChange?.(this.value),
    };
    this.#follower = new Follower(origin, key, view, options);
    this.#converter = new Serial(() => this.#convertChange(), origin.nextTurn);
    [this.#schema, this.#options, this.#defaults] = [schema, options, expandDefaults(options.defaults)];
  }

  /** @internal */
  static async start(origin: Origin, key: string, first?: Schema | BindOptions, second?: BindOptions): Promise<Bound> {
    const [schema, options] = isSchema(first) ? [first, second] : [undefined, checkedOptions(first) ?? second];
    const bound = new Bound(origin, key, schema, options ?? {});
    await bound.#follower.start((saved) => bound.#findFirstValue(saved));
    bound.#isInUse = true;
    if (bound.#hasUnconverted) bound.#converter.request();
    return bound;
  }

  /** The same object until the next change. It is shared, so its plain objects and arrays are frozen. */
  get value(): T {
    return this.#valid.value as T;
  }

  /** The time since the value was last known to be current. Up to two seconds are normal. */
  get ageMs(): number {
    return Math.max(0, Date.now() - (this.#outdatedAt ?? this.#follower.currentAt));
  }

  /**
   * Why the value is not current. It is an `InvalidConfigError` if the newest content does not fit the schema, even
   * during an outage.
   */
  get error(): KvsError | undefined {
    const { error, signal } = this.#follower;
    return signal.aborted ? (error ?? this.#invalid) : (this.#invalid ?? error);
  }

  /**
   * Reports that the application cannot use a value, so that a rollout that checks its instances is undone. The refusal
   * lasts until the next value, and affects neither `value` nor `error`. It does nothing if the value is outdated.
   */
  refuse(value: T): void {
    if (this.#isRefused || !Object.is(value, this.value)) return;
    this.#isRefused = true;
    this.#follower.warnOfRefusal();
  }

  /** Stops the updates, which keep Node.js running, and waits until the cache is written. */
  close(): Promise<void> {
    return this.#follower.close();
  }

  /** Takes the first valid content of the store, the cache and the defaults. */
  async #findFirstValue(saved: Snapshot | undefined): Promise<void> {
    const follower = this.#follower;
    const isLoaded = await follower.loadsWithin(FIRST_PATIENCE);
    let fallback = isLoaded ? undefined : await this.#fallback(saved);
    if (fallback && !Array.isArray(fallback)) return this.#fallBackTo(fallback);
    if (!isLoaded && !(await follower.loadsWithin(Infinity))) throw follower.unavailable(fallback);
    // An empty store counts as invalid only if the cache is valid.
    if (follower.content.isEmptied) fallback ??= await this.#fallback(saved);
    const outcome = await this.#convertContent();
    if (!(outcome instanceof InvalidConfigError)) return this.#accept(outcome);
    fallback ??= await this.#fallback(saved);
    if (Array.isArray(fallback)) {
      await follower.reportFailedStart?.(outcome);
      throw outcome;
    }
    this.#fallBackTo(fallback, "the store has no valid content");
    this.#reject(outcome);
  }

  /** Returns the cache's content or the defaults if they are valid, and otherwise what is wrong with them. */
  async #fallback(saved: Snapshot | undefined): Promise<Fallback | string[]> {
    const defaults = this.#defaults === undefined ? undefined : { entries: [], currentAt: -Infinity };
    const remarks: string[] = [];
    for (const [content, source, fault] of [
      [saved, "its cache file", `the cache file ${this.#options.cache} does not suffice`],
      [defaults, "its defaults", "the defaults do not suffice"],
    ] as const) {
      const outcome = content && (await this.#convert(content));
      if (outcome instanceof InvalidConfigError) remarks.push(`${fault}, since ${outcome.message}`);
      else if (outcome) return { ...outcome, source };
      if (content === saved) this.#follower.content.rejectCache();
    }
    return remarks;
  }

  #fallBackTo({ source, ...valid }: Fallback, cause?: string): void {
    [this.#valid, this.#source, this.#outdatedAt] = [valid, source, valid.currentAt];
    this.#follower.warnOfFallback(source, cause);
  }

  #update({ names }: Publication, wasCurrentAt: number): void {
    if (names.length || !this.#hasConvertedStore) {
      this.#hasUnconverted = true;
      this.#outdatedAt ??= wasCurrentAt;
      if (this.#isInUse) this.#converter.request();
    } else if (this.#isInUse && this.#outdatedAt === undefined) {
      // A reload has confirmed the content, so the cache gets a newer time and position.
      this.#save(this.#follower.content.snapshot());
    }
  }

  async #convertChange(): Promise<void> {
    const outcome = await this.#convertContent();
    if (outcome instanceof InvalidConfigError) return this.#reject(outcome);
    const last = this.#valid;
    const isChanged =
      !isEqual(last.document.plain(), outcome.document.plain()) && !isUnchanged(last.value, outcome.value);
    this.#accept(isChanged ? outcome : { ...outcome, value: last.value });
    if (!isChanged) return;
    this.#isRefused = false;
    this.#follower.callbacks.request();
  }

  #convertContent(): Promise<Valid | InvalidConfigError> {
    const { content, currentAt } = this.#follower;
    [this.#hasUnconverted, this.#hasConvertedStore] = [false, content.isLoaded];
    if (content.isEmptied) {
      const message = `the configuration "${content.prefix}" has had no keys since a reset`;
      return Promise.resolve(new InvalidConfigError(message));
    }
    return this.#convert({ ...content.snapshot(), currentAt });
  }

  /** Never fails, and gives up on a schema that does not finish, which would block all later changes. */
  async #convert(snapshot: Snapshot): Promise<Valid | InvalidConfigError> {
    const { content, origin, signal } = this.#follower;
    try {
      const document = new Document(content.prefix, snapshot.entries, Boolean(this.#schema), this.#defaults);
      const converted = await atMost(origin.timeout, Promise.resolve(convert(document, this.#schema)), signal);
      if (!converted) return document.invalid(`the schema has not finished within ${origin.timeout} ms`);
      return { ...snapshot, document, value: frozenCopy(converted.value) };
    } catch (error) {
      if (error instanceof InvalidConfigError) return error;
      return new InvalidConfigError(`the configuration "${content.prefix}" cannot be converted: ${Object(error).name}`);
    }
  }

  #accept(valid: Valid): void {
    const { origin, content } = this.#follower;
    if (this.#invalid && this.#hasConvertedStore) {
      origin.warn(`the configuration at "${content.prefix}" is valid again, and the values from the store are in use`);
    }
    [this.#valid, this.#invalid] = [valid, undefined];
    if (this.#hasConvertedStore) this.#source = "the store";
    this.#outdatedAt = this.#hasUnconverted ? valid.currentAt : undefined;
    if (this.#hasConvertedStore) this.#save(valid);
  }

  #reject(error: InvalidConfigError): void {
    const { origin, signal } = this.#follower;
    if (signal.aborted) return;
    if (error.message !== this.#invalid?.message) {
      origin.warn(`keeping the last valid value, since ${error.message}; ${WHAT_STAYS[this.#source]}`);
    }
    this.#invalid = error;
  }

  #save(snapshot: Snapshot): void {
    this.#follower.cache?.save(() => snapshot);
  }
}

/** Something that was meant as a schema must not pass for options, since nothing would be validated. */
function checkedOptions(options: BindOptions | undefined): BindOptions | undefined {
  if (options === undefined) return undefined;
  const isOption = (name: string) => ["defaults", "cache", "onChange", "concurrent", "signal"].includes(name);
  if (isPlainObject(options) && Object.keys(options).every(isOption)) return options;
  throw new TypeError("bind needs a Standard Schema, or the options defaults, cache, onChange, concurrent and signal");
}
