import type { Snapshot } from "./cache.js";
import type { Update } from "./stream.js";
import type { Entry } from "./values.js";

/** A change of permissions causes no events for the keys that it reveals or hides. */
const RELOAD_INTERVAL = 600_000;
/** The delay of the next reload, if the node has lacked writes that the copy has. */
const RELOAD_RETRY = 60_000;
/** The delay of a reload that has a reason. Further reasons in this time need no reload of their own. */
const RELOAD_SOON = 1000;
/** How long a node that was cut off may take to get what the cache has, once it has contact again. */
const CATCH_UP_TIME = 20_000;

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
  isLoaded = false;
  /** Whether a reset has removed all that a node had delivered, and nothing has arrived since. */
  isEmptied = false;
  /** Whether the node had more changes when it last ended a step. */
  isLagging = false;
  /** The changes that are held back. A removed key has no entry. */
  readonly #pending = new Map<string, Entry | undefined>();
  /** This replaces the entries once it is complete. */
  #loading: Map<string, Entry> | undefined;
  /** The names that a reload has listed so far. */
  #listed: Set<string> | undefined;
  #isCaughtUp = false;
  #reloadAt = Infinity;
  /** The node's time minus that of the monotonic clock. */
  #clockOffset: number | undefined;
  /** The names that the cache had, and when it was current, until the first load replaces it. */
  #saved: { names: Set<string>; currentAt: number } | undefined;
  /** Whether the first load is held back, because a node that was cut off has older content than the cache. */
  #isHeld = false;
  /** Since when the node has had contact with another member, by the monotonic clock. */
  #contactSince: number | undefined;

  constructor(
    readonly prefix: string,
    readonly showsOwnValue: boolean,
  ) {}

  get isReloadDue(): boolean {
    return this.#isCaughtUp && performance.now() > this.#reloadAt;
  }

  /** Whether the first load is still held back, although its node has contact again. */
  get isCatchingUp(): boolean {
    return this.#isHeld && this.#contactSince !== undefined;
  }

  /** Returns a publication if the update ends a step that may be shown. */
  apply(update: Update, cutOffAt: number | undefined): Publication | undefined {
    if (cutOffAt !== undefined) this.currentAt = Math.min(this.currentAt, cutOffAt);
    this.#contactSince = cutOffAt === undefined ? (this.#contactSince ?? performance.now()) : undefined;
    if ("now" in update && typeof update.now === "number") this.#clockOffset = update.now - performance.now();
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
        if (this.#isCaughtUp) this.#reloadWithin(RELOAD_SOON);
        break;
      case "rights":
        this.#reloadWithin(RELOAD_SOON);
        break;
      case "caught-up":
        this.isLagging = update.isWhole === false;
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
    const [now, names] = [this.#nodeTime(), [] as string[]];
    for (const [name, entry] of this.entries) if (isExpired(entry, now)) names.push(name);
    for (const name of names) this.entries.delete(name);
    return names;
  }

  snapshot(): Snapshot {
    return { entries: [...this.entries.values()], currentAt: this.currentAt };
  }

  restore({ entries, currentAt }: Snapshot): void {
    this.entries = new Map(entries.map((entry) => [this.#name(entry.key), entry]));
    this.currentAt = currentAt;
    this.#saved = { names: new Set(this.entries.keys()), currentAt };
    this.dropExpired();
  }

  /** The client's own clock may be wrong, so it counts only until a node has told its time. */
  #nodeTime(): number {
    return this.#clockOffset === undefined ? Date.now() : performance.now() + this.#clockOffset;
  }

  #reloadWithin(milliseconds: number): void {
    this.#reloadAt = Math.min(this.#reloadAt, performance.now() + milliseconds);
  }

  #beginListing(keepsEntries: boolean): void {
    if (!keepsEntries) this.#pending.clear();
    [this.#loading, this.#listed] = keepsEntries ? [undefined, new Set()] : [new Map(), undefined];
    [this.#isCaughtUp, this.#reloadAt] = [false, Infinity];
  }

  #endListing(isBehind: boolean, cutOffAt: number | undefined): Publication | undefined {
    const listed = this.#listed;
    const unlisted = listed && !isBehind ? [...this.entries].filter(([name]) => !listed.has(name)) : [];
    for (const [name] of unlisted) this.#pending.set(name, undefined);
    [this.#listed, this.#isCaughtUp] = [undefined, true];
    this.#reloadWithin(isBehind ? RELOAD_RETRY : RELOAD_INTERVAL);
    const publication = this.#publish(cutOffAt);
    return publication && { names: publication.names, hidden: unlisted.map(([, { key }]) => key), endsLoad: true };
  }

  #publish(cutOffAt: number | undefined): Publication | undefined {
    const loading = this.#loading;
    const names = this.#applyPending(loading ?? this.entries);
    if (loading && (!this.#isCaughtUp || this.#holdsBack(loading))) return undefined;
    if (loading || (cutOffAt === undefined && !this.isLagging)) this.currentAt = cutOffAt ?? Date.now();
    if ((loading ?? this.entries).size) this.isEmptied = false;
    else if (loading && this.isLoaded && this.entries.size) this.isEmptied = true;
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
    if (!this.isLoaded && !after.size) this.#reloadWithin(RELOAD_SOON);
    [this.entries, this.#loading, this.#saved, this.isLoaded] = [after, undefined, undefined, true];
    const names = new Set([...before.keys(), ...after.keys()]);
    return [...names].filter((name) => before.get(name)?.uuid !== after.get(name)?.uuid);
  }

  /** A node that is cut off, or has just been, may lack what the copy already has. */
  #holdsBack(loaded: Map<string, Entry>): boolean {
    const since = this.#contactSince;
    if (this.isLoaded) return since === undefined;
    const mayBeStale = since === undefined || (this.#isHeld && performance.now() - since < CATCH_UP_TIME);
    this.#isHeld = mayBeStale && !this.#coversCache(loaded);
    return this.#isHeld;
  }

  /** Whether a load has each saved value or a newer one, and no key that was deleted before the cache was saved. */
  #coversCache(loaded: Map<string, Entry>): boolean {
    const [saved, now] = [this.#saved, this.#nodeTime()];
    if (!saved) return true;
    const shown = (entries: Map<string, Entry>) =>
      [...entries].filter(([name, entry]) => (name || this.showsOwnValue) && !isExpired(entry, now));
    return (
      shown(this.entries).every(([name, { timestamp }]) => (loaded.get(name)?.timestamp ?? 0) >= timestamp) &&
      shown(loaded).every(([name, { timestamp }]) => saved.names.has(name) || timestamp >= saved.currentAt)
    );
  }

  #name(key: string): string {
    return key.slice(this.prefix ? this.prefix.length + 1 : 0);
  }
}

function isExpired({ expires = Infinity }: Entry, now: number): boolean {
  return expires <= now;
}
