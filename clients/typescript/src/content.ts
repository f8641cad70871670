import type { Snapshot } from "./cache.js";
import type { Update } from "./stream.js";
import type { Entry } from "./values.js";

/** A change of permissions causes no events for the keys that it reveals or hides. */
const RELOAD_INTERVAL = 600_000;
/** The delay of the next reload, if the node has lacked writes that the copy has. */
const RELOAD_RETRY = 60_000;
/** The delay of a reload that has a reason. Further reasons in this time need no reload of their own. */
const RELOAD_SOON = 1000;

/** What became visible in one step. */
export interface Publication {
  /** The names that have changed. The name of the prefix itself is empty. */
  names: string[];
  /** The keys that were removed because the caller may no longer read them. */
  hidden: string[];
  /** Whether the step completes a load or a reload. */
  endsLoad: boolean;
}

/** The content of a copy. It holds changes back until the stream shows that they are complete. */
export class Content {
  entries = new Map<string, Entry>();
  /** By the wall clock, which goes on while a laptop sleeps. */
  currentAt = -Infinity;
  reloadAt = Infinity;
  isLoaded = false;
  /** Whether the node had more changes when it last ended a step. */
  isLagging = false;
  /** The changes that are held back. A removed key has no entry. */
  readonly #pending = new Map<string, Entry | undefined>();
  /** This replaces the entries once it is complete. */
  #loading: Map<string, Entry> | undefined;
  /** The names that a reload has listed so far. */
  #listed: Set<string> | undefined;
  #isCaughtUp = false;

  constructor(readonly prefix: string) {}

  /** Returns a publication if the update ends a step that may be shown. */
  apply(update: Update, cutOffAt: number | undefined): Publication | undefined {
    if (cutOffAt !== undefined) this.currentAt = Math.min(this.currentAt, cutOffAt);
    if ("key" in update) this.#listed?.add(this.#name(update.key));
    switch (update.op) {
      case "put":
      case "delete":
      case "expire":
        this.#pending.set(this.#name(update.key), update.op === "put" ? update : undefined);
        break;
      case "reset":
      case "restart":
      case "reload":
        this.#beginListing(update.op === "reload" && !this.#loading);
        break;
      case "metadata":
        if (this.#isCaughtUp) this.#reloadSoon();
        break;
      case "caught-up":
        return this.#endListing(update.isBehind === true, cutOffAt);
      case "settled":
        this.isLagging = !update.isWhole;
        return this.#publish(cutOffAt);
      case "heartbeat":
        if (!this.#pending.size) return this.#publish(cutOffAt);
    }
    return undefined;
  }

  has(key: string): boolean {
    const name = this.#name(key);
    return Boolean(this.#pending.has(name) ? this.#pending.get(name) : (this.#loading ?? this.entries).has(name));
  }

  /** Does not rely on the node, which may be away or may never have had the value. Returns the names. */
  dropExpired(): string[] {
    const [now, names] = [Date.now(), [] as string[]];
    for (const [name, { expires }] of this.entries) if (expires && expires <= now) names.push(name);
    for (const name of names) this.entries.delete(name);
    return names;
  }

  snapshot(): Snapshot {
    return { entries: [...this.entries.values()], currentAt: this.currentAt };
  }

  restore({ entries, currentAt }: Snapshot): void {
    this.entries = new Map(entries.map((entry) => [this.#name(entry.key), entry]));
    this.currentAt = currentAt;
    this.dropExpired();
  }

  #reloadSoon(): void {
    this.reloadAt = Math.min(this.reloadAt, performance.now() + RELOAD_SOON);
  }

  #beginListing(keepsEntries: boolean): void {
    if (!keepsEntries) this.#pending.clear();
    [this.#loading, this.#listed] = keepsEntries ? [undefined, new Set()] : [new Map(), undefined];
    [this.#isCaughtUp, this.reloadAt] = [false, Infinity];
  }

  #endListing(isBehind: boolean, cutOffAt: number | undefined): Publication | undefined {
    const listed = this.#listed;
    const unlisted = listed && !isBehind ? [...this.entries].filter(([name]) => !listed.has(name)) : [];
    for (const [name] of unlisted) this.#pending.set(name, undefined);
    [this.#listed, this.#isCaughtUp, this.isLagging] = [undefined, true, false];
    this.reloadAt = performance.now() + (isBehind ? RELOAD_RETRY : RELOAD_INTERVAL);
    const publication = this.#publish(cutOffAt);
    return publication && { names: publication.names, hidden: unlisted.map(([, { key }]) => key), endsLoad: true };
  }

  #publish(cutOffAt: number | undefined): Publication | undefined {
    const loading = this.#loading;
    const names = this.#applyPending(loading ?? this.entries);
    // A node that is cut off may lack what the copy already has.
    if (loading && !(this.#isCaughtUp && (cutOffAt === undefined || this.#coversCache(loading)))) return undefined;
    if (loading || (cutOffAt === undefined && !this.isLagging)) this.currentAt = cutOffAt ?? Date.now();
    return { names: loading ? this.#replace(loading) : names, hidden: [], endsLoad: loading !== undefined };
  }

  #applyPending(entries: Map<string, Entry>): string[] {
    const names: string[] = [];
    for (const [name, entry] of this.#pending) {
      if (entries.get(name)?.uuid !== entry?.uuid) names.push(name);
      if (entry) entries.set(name, entry);
      else entries.delete(name);
    }
    this.#pending.clear();
    return names;
  }

  #replace(after: Map<string, Entry>): string[] {
    const before = this.entries;
    // A prefix beyond the caller's scopes looks empty. The node refuses it at a reload, which is strict.
    if (!this.isLoaded && !after.size) this.#reloadSoon();
    [this.entries, this.#loading, this.isLoaded] = [after, undefined, true];
    const names = new Set([...before.keys(), ...after.keys()]);
    return [...names].filter((name) => before.get(name)?.uuid !== after.get(name)?.uuid);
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
