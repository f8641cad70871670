import type { CallbackOptions } from "./callbacks.js";
import type { Publication } from "./content.js";
import type { KvsError } from "./errors.js";
import { Follower, type Origin } from "./follower.js";
import { clone, entriesOf } from "./objects.js";
import { FIRST_PATIENCE } from "./retry.js";

export interface LiveOptions extends CallbackOptions {
  /**
   * Keeps the content, and is used if no node delivers that within three seconds at the start.
   * It is a file in Node.js, and a key of `localStorage` in a browser.
   */
  cache?: string;
  /** The values of names that the store lacks, such as "db/host". With them, the start waits three seconds at most. */
  defaults?: Readonly<Record<string, unknown>> | ReadonlyMap<string, unknown>;
  /**
   * Gets the names of the keys that have changed since the start. The next call waits until the returned promise has
   * settled, and gets all names that have changed meanwhile.
   */
  onChange?: (config: Live, names: string[]) => unknown;
  /** Closes the copy. */
  signal?: AbortSignal;
}

/** The values below a prefix, by their names without the prefix. Each read returns a copy of the value. */
export class Live {
  readonly #follower: Follower;
  readonly #options: LiveOptions;
  readonly #defaults: Map<string, unknown>;
  /** The names for the next call of the callback. */
  readonly #changed = new Set<string>();
  /** Counts the publications that have changed a value. */
  #version = 0;
  readonly #snapshotVersions = new WeakMap<object, number>();
  #refusedVersion: number | undefined;
  #isInUse = false;
  #hasAdvised = false;

  /** @internal */
  constructor(origin: Origin, prefix: string, options: LiveOptions) {
    const view = {
      isBinding: false,
      update: (publication: Publication) => this.#update(publication),
      condition: () => ({
        isBusy: !this.#isInUse,
        isRefused: this.#refusedVersion === this.#version,
        ageMs: this.ageMs,
      }),
      notify: () => this.#notify(),
    };
    this.#follower = new Follower(origin, prefix, view, options);
    this.#options = options;
    this.#defaults = new Map(entriesOf(options.defaults ?? {}).map(([name, value]) => [name, clone(value)]));
  }

  /** Returns the value with a name such as "db/host". Its type is not checked. */
  get<T = unknown>(name: string): T | undefined {
    const entry = name ? this.#follower.content.entries.get(name) : undefined;
    return clone(entry ? entry.value : this.#defaults.get(name)) as T | undefined;
  }

  /** Returns all values at one moment. */
  snapshot(): Map<string, unknown> {
    const names = new Set([...this.#follower.content.entries.keys(), ...this.#defaults.keys()]);
    names.delete("");
    const snapshot = new Map(Array.from(names, (name) => [name, this.get(name)]));
    this.#snapshotVersions.set(snapshot, this.#version);
    return snapshot;
  }

  /**
   * Reports that the application cannot use a result of `snapshot`, so that a rollout that checks its instances is
   * undone. The refusal lasts until the next change, and affects neither the values nor `error`. It does nothing if the
   * snapshot is outdated.
   */
  refuse(snapshot: ReadonlyMap<string, unknown>): void {
    if (this.#snapshotVersions.get(snapshot) !== this.#version || this.#refusedVersion === this.#version) return;
    this.#refusedVersion = this.#version;
    this.#follower.warnOfRefusal();
  }

  /** The time since the copy was last known to be current. Up to two seconds are normal. */
  get ageMs(): number {
    return Math.max(0, Date.now() - this.#follower.currentAt);
  }

  /** Why the copy is not current. */
  get error(): KvsError | undefined {
    return this.#follower.error;
  }

  /** Stops the updates, which keep Node.js running, and waits until the cache is written. */
  close(): Promise<void> {
    return this.#follower.close();
  }

  /** @internal */
  async start(): Promise<this> {
    await this.#follower.start(async (saved) => {
      const hasFallback = Boolean(saved || this.#options.defaults);
      const isLoaded = await this.#follower.loadsWithin(hasFallback ? FIRST_PATIENCE : Infinity);
      if (!isLoaded && !hasFallback) throw this.#follower.unavailable();
      if (!isLoaded) this.#follower.warnOfFallback(saved ? "its cache file" : "its defaults");
    });
    this.#isInUse = true;
    return this;
  }

  #update({ names }: Publication): void {
    const { content, cache, callbacks } = this.#follower;
    if (names.some(Boolean)) this.#version++;
    if (content.isLoaded) {
      this.#adviseToBind();
      const isBelow = ({ key }: { key: string }) => key !== content.prefix;
      cache?.save(() => {
        const snapshot = content.snapshot();
        return { ...snapshot, entries: snapshot.entries.filter(isBelow) };
      });
    }
    if (!this.#isInUse || !this.#options.onChange) return;
    for (const name of names) if (name) this.#changed.add(name);
    if (this.#changed.size) callbacks.request();
  }

  #notify(): unknown {
    const names = [...this.#changed].sort();
    this.#changed.clear();
    return this.#options.onChange?.(this, names);
  }

  #adviseToBind(): void {
    const { content, origin } = this.#follower;
    if (this.#hasAdvised || content.entries.size !== 1 || !content.entries.has("")) return;
    this.#hasAdvised = true;
    const fact = `the live copy of "${content.prefix}" is empty, since it has only the keys below that key`;
    origin.warn(`${fact}; use bind to follow the key's own value`);
  }
}
