import { parse, stringify } from "./json.js";
import type { Update } from "./stream.js";
import { type Entry, type Fields, toEntry, valueFields } from "./values.js";

/** A change of permissions causes no events for the keys that it reveals or hides. */
const RELOAD_INTERVAL = 600_000;

/** The content of a live copy. Methods return the names that they have changed. */
export class Content {
  entries = new Map<string, Entry>();
  /** By the wall clock, which goes on while a laptop sleeps. */
  currentAt = 0;
  reloadAt = Infinity;
  isLoaded = false;
  isUnsaved = false;
  /** This replaces the entries once it is complete. */
  #loading: Map<string, Entry> | undefined;
  #isCaughtUp = false;

  constructor(readonly prefix: string) {}

  startLoading(): void {
    [this.#loading, this.#isCaughtUp, this.reloadAt] = [new Map(), false, Infinity];
  }

  apply(update: Update, cutOffAt: number | undefined): string[] {
    let names: string[] = [];
    if (update.op === "reset") this.startLoading();
    if (update.op === "caught-up") [this.#isCaughtUp, this.reloadAt] = [true, performance.now() + RELOAD_INTERVAL];
    if (update.op === "metadata" && this.#isCaughtUp) this.reloadAt = Math.min(this.reloadAt, performance.now() + 1000);
    if ("key" in update && update.key !== this.prefix) {
      const [name, entries] = [this.#name(update.key), this.#loading ?? this.entries];
      const isChanged = update.op === "put" ? entries.set(name, update) : entries.delete(name);
      if (isChanged && !this.#loading) names = [name];
    }
    // A node that is cut off may lack what the copy already has.
    if (this.#loading && this.#isCaughtUp && (cutOffAt === undefined || this.#coversCache(this.#loading))) {
      const [before, after] = [this.entries, this.#loading];
      names = [...before.keys(), ...after.keys()].filter((name) => before.get(name)?.uuid !== after.get(name)?.uuid);
      [this.entries, this.#loading, this.currentAt] = [after, undefined, Date.now()];
      this.isLoaded = this.isUnsaved = true;
    }
    if (cutOffAt !== undefined) this.currentAt = Math.min(this.currentAt, cutOffAt);
    else if (!this.#loading) this.currentAt = Date.now();
    this.isUnsaved ||= names.length > 0;
    return names;
  }

  /** Does not rely on the node, which may be away or may never have had the value. */
  dropExpired(): string[] {
    const now = Date.now();
    const names = [...this.entries].filter(([, { expires }]) => expires && expires <= now).map(([name]) => name);
    for (const name of names) this.entries.delete(name);
    return names;
  }

  /** The text of the cache, which is the same in all client libraries. */
  serialize(): string {
    const item = ({ key, uuid, timestamp, expires, value }: Entry) => ({
      key,
      uuid,
      timestamp,
      expires,
      ...valueFields(value, "data"),
    });
    const items = Array.from(this.entries.values(), item);
    return stringify({ prefix: this.prefix, current_at: this.currentAt, items }, { allowsInfinity: true });
  }

  restore(text: string): void {
    const saved = parse<{ prefix: string; current_at: number; items: Fields[] }>(text.trim());
    if (saved.prefix !== this.prefix) throw new Error(`it is not a copy of "${this.prefix}"`);
    this.entries = new Map(saved.items.map((item) => [this.#name(item.key), toEntry(item)]));
    this.currentAt = Number(saved.current_at) || 0;
    this.dropExpired();
  }

  /** Whether this is the first content, and has each saved value or a newer one. */
  #coversCache(loaded: Map<string, Entry>): boolean {
    return (
      !this.isLoaded &&
      [...this.entries].every(([name, entry]) => (loaded.get(name)?.timestamp ?? 0) >= entry.timestamp)
    );
  }

  #name(key: string): string {
    return key.slice(this.prefix ? this.prefix.length + 1 : 0);
  }
}
