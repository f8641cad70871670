import type { Snapshot } from "./cache.js";
import { digestOf } from "./digest.js";
import { Load } from "./load.js";
import type { Span, Update } from "./stream.js";
import { paced } from "./time.js";
import type { Entry } from "./values.js";

/**
 * A change of permissions causes no events for the keys that it reveals or hides. Each pause is a random one of at
 * least half this time, so that copies that started together do not reload together.
 */
const RELOAD_INTERVAL = 600_000;
/** The delay of the next reload, if the node has lacked writes that the copy has. */
const RELOAD_RETRY = 60_000;
/** The delay of a reload that has a reason. Further reasons in this time need no reload of their own. */
const RELOAD_SOON = paced(1000);
/** A reload that is due within this time may still change what the copy has. */
const RELOAD_HORIZON = 2000;
/** How long a node that was cut off may take to get what the cache has, once it has contact again. */
const CATCH_UP_TIME = 20_000;

/** What became visible in one step. */
export interface Publication {
  /** The names that have changed. The name of the prefix itself is empty. */
  names: string[];
  /** The keys that were removed because the caller may no longer read them. */
  hidden: string[];
  /** The former entries of the shown keys that are gone, except those that have expired. */
  removed: Entry[];
  /** Whether the step completes a load or a reload. */
  endsLoad: boolean;
}

/** The content of a copy. It holds changes back until the stream shows that they are complete. */
export class Content {
  entries = new Map<string, Entry>();
  /** By the wall clock, which goes on while a laptop sleeps. */
  currentAt = -Infinity;
  /** The cursor at which the entries were published. */
  position: string | undefined;
  isLoaded = false;
  /** Whether a load has removed all values without proof that they were deleted, and nothing has arrived since. */
  isEmptied = false;
  /** Whether the node had more changes when it last ended a step. */
  isLagging = false;
  /** The changes that are held back. A removed key has no entry. */
  readonly #pending = new Map<string, Entry | undefined>();
  #loading: Load | undefined;
  /** The timestamps of the entries when a load was last discarded. They stand in for the orders, which a cache lacks. */
  #floors: Map<string, number> | undefined;
  /**
   * The names that have occurred since a load was first discarded. Those without an entry may have been deleted by
   * writes that the node lacks, whereas others that a later load has were revealed.
   */
  #known: Set<string> | undefined;
  /** Whether a load was discarded, and the changes after the position have not settled yet. */
  #isResuming = false;
  #isCacheInvalid = false;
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

  /** A reload waits for the changes that are held back, since it could not have a digest. */
  get isReloadDue(): boolean {
    return this.#isCaughtUp && !this.#loading && !this.#pending.size && performance.now() > this.#reloadAt;
  }

  /** Whether a load or a reload is running, or is about to begin. */
  get awaitsListing(): boolean {
    return !this.#isCaughtUp || Boolean(this.#loading) || performance.now() + RELOAD_HORIZON > this.#reloadAt;
  }

  get isResuming(): boolean {
    return this.#isResuming;
  }

  /** Whether a reload can be merged into the entries, which requires that their orders are known. */
  get mergesReloads(): boolean {
    return this.isLoaded && !this.#loading && !this.#floors;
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
        this.#collect(this.#name(update.key), update.op === "put" ? update : undefined, update.timestamp);
        break;
      case "reset":
        this.#beginListing(this.#loading ?? this.#newLoad(false));
        this.#loading?.reset(update.cause);
        break;
      case "restart":
        this.#beginListing(this.#newLoad(false));
        break;
      case "reload":
        this.#beginListing(this.mergesReloads ? undefined : this.#newLoad(true));
        break;
      case "unchanged":
        for (const [name, entry] of this.entries) {
          this.#listed?.add(name);
          this.#collect(name, entry);
        }
        break;
      case "metadata":
        if (this.#isCaughtUp) this.#reloadWithin(RELOAD_SOON);
        break;
      case "rights":
        this.#reloadWithin(RELOAD_SOON);
        break;
      case "caught-up":
        this.isLagging = update.isWhole === false;
        if (update.lacks && this.#loading?.isResumable) return this.#discardLoad(this.#loading, update.lacks);
        return this.#endListing(update.lacks, update.position, cutOffAt);
      case "settled":
        this.isLagging = !update.isWhole;
        return this.#isResuming
          ? this.#endResuming(update.position, cutOffAt)
          : this.#publish(update.position, cutOffAt);
      case "heartbeat":
        if (!this.#pending.size && !this.#isResuming) return this.#publish(update.position, cutOffAt);
    }
    return undefined;
  }

  /** There is none if the copy needs the listing even from a node that has the same entries. */
  async digest(): Promise<string | undefined> {
    return this.mergesReloads && !this.#pending.size ? digestOf(this.entries.values()) : undefined;
  }

  has(key: string): boolean {
    const name = this.#name(key);
    return Boolean(this.#pending.has(name) ? this.#pending.get(name) : (this.#loading ?? this).entries.has(name));
  }

  /** Does not rely on the node, which may be away or may never have had the value. Returns the names. */
  dropExpired(): string[] {
    const [now, names] = [this.#nodeTime(), [] as string[]];
    for (const [name, entry] of this.entries) if (isExpired(entry, now)) names.push(name);
    for (const name of names) this.entries.delete(name);
    return names;
  }

  snapshot(): Snapshot {
    return { entries: [...this.entries.values()], currentAt: this.currentAt, position: this.position };
  }

  restore({ entries, currentAt, position }: Snapshot): void {
    this.entries = new Map(entries.map((entry) => [this.#name(entry.key), entry]));
    [this.currentAt, this.position] = [currentAt, position];
    this.#saved = { names: new Set(this.entries.keys()), currentAt };
    this.dropExpired();
  }

  /** Lets an empty store replace the content of the cache, which is of no use to the application. */
  rejectCache(): void {
    [this.#isCacheInvalid, this.isEmptied] = [true, false];
  }

  /** The client's own clock may be wrong, so it counts only until a node has told its time. */
  #nodeTime(): number {
    return this.#clockOffset === undefined ? Date.now() : performance.now() + this.#clockOffset;
  }

  #reloadWithin(milliseconds: number): void {
    this.#reloadAt = Math.min(this.#reloadAt, performance.now() + milliseconds);
  }

  #collect(name: string, entry: Entry | undefined, timestamp = Infinity): void {
    if (this.#loading || timestamp >= (this.#floors?.get(name) ?? 0)) this.#pending.set(name, entry);
    if (!this.#loading) this.#known?.add(name);
  }

  #newLoad(isAccepted: boolean): Load {
    return new Load(this.position !== undefined, isAccepted);
  }

  /** Without a load, the listing is merged into the entries. */
  #beginListing(load: Load | undefined): void {
    if (load) this.#pending.clear();
    [this.#loading, this.#listed] = [load, load ? undefined : new Set()];
    [this.#isCaughtUp, this.#isResuming, this.#reloadAt] = [false, false, Infinity];
  }

  /** Keeps only what it shows about permissions, since its values could take writes of the cache back. */
  #discardLoad({ entries: listed }: Load, lacks: Span): undefined {
    this.#applyPending(listed);
    this.#known ??= new Set([...listed.keys(), ...this.entries.keys()]);
    for (const [name, entry] of listed) if (!this.#known.has(name)) this.#pending.set(name, entry);
    for (const name of listed.keys()) this.#known.add(name);
    for (const key of this.#hideAllBut(listed, lacks)) this.#known.delete(this.#name(key));
    this.#floors = new Map(Array.from(this.entries, ([name, { timestamp }]) => [name, timestamp]));
    [this.#loading, this.#isResuming] = [undefined, true];
  }

  /** Removes the entries that a node omits although it has their writes. Returns their keys. */
  #hideAllBut(listed: { has(name: string): boolean }, [first, last]: Span = [Infinity, 0]): string[] {
    const keys: string[] = [];
    for (const [name, entry] of new Map([...this.entries, ...this.#pending])) {
      if (!entry || listed.has(name) || (first <= entry.timestamp && entry.timestamp <= last)) continue;
      this.#pending.set(name, undefined);
      keys.push(entry.key);
    }
    return keys;
  }

  /** Until here, metadata causes no reload, which could be discarded and bring the same metadata again. */
  #endResuming(position: string | undefined, cutOffAt: number | undefined): Publication | undefined {
    [this.#isResuming, this.#saved, this.isLoaded] = [false, undefined, true];
    return this.#endListing([0, Infinity], position, cutOffAt);
  }

  #endListing(lacks: Span | undefined, position: string | undefined, cutOffAt?: number): Publication | undefined {
    if (lacks && this.#loading) this.#loading.isContinuous = false;
    const hidden = this.#listed ? this.#hideAllBut(this.#listed, lacks) : [];
    [this.#listed, this.#isCaughtUp] = [undefined, true];
    this.#reloadWithin(lacks ? RELOAD_RETRY : RELOAD_INTERVAL * (1 - Math.random() / 2));
    const publication = this.#publish(position, cutOffAt);
    return publication && { ...publication, hidden, endsLoad: true };
  }

  #publish(position: string | undefined, cutOffAt: number | undefined): Publication | undefined {
    const loading = this.#loading;
    const former = loading ? this.entries : this.#entriesOf(this.#pending.keys());
    const changed = this.#applyPending((loading ?? this).entries);
    if (loading && (!this.#isCaughtUp || this.#holdsBack(loading))) return undefined;
    if (loading || (cutOffAt === undefined && !this.isLagging)) this.currentAt = cutOffAt ?? Date.now();
    if (this.#isCaughtUp) this.position = position;
    if ((loading ?? this).entries.size) this.isEmptied = false;
    else if (loading && this.#mayLoseValues(loading)) this.isEmptied = true;
    const names = loading ? this.#replace(loading.entries) : changed;
    const gone = names.filter((name) => !this.entries.has(name) && (name || this.showsOwnValue));
    const removed = gone.flatMap((name) => former.get(name) ?? []).filter((it) => !isExpired(it, this.#nodeTime()));
    return { names, hidden: [], removed, endsLoad: loading !== undefined };
  }

  #entriesOf(names: Iterable<string>): Map<string, Entry | undefined> {
    return new Map(Array.from(names, (name) => [name, this.entries.get(name)]));
  }

  /** A cache without a position cannot tell deletes from a replaced store, and follows the store. */
  #mayLoseValues({ isContinuous, hasPosition }: Load): boolean {
    return !isContinuous && this.entries.size > 0 && (this.isLoaded || (hasPosition && !this.#isCacheInvalid));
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
    [this.#floors, this.#known, this.#isHeld] = [undefined, undefined, false];
    const names = new Set([...before.keys(), ...after.keys()]);
    return [...names].filter((name) => before.get(name)?.uuid !== after.get(name)?.uuid);
  }

  /** A node that is cut off, or has just been, may lack what the copy already has. */
  #holdsBack(load: Load): boolean {
    if (load.isContinuous && !load.takesBack(this.entries)) return false;
    const since = this.#contactSince;
    if (this.isLoaded) return since === undefined;
    const mayBeStale = since === undefined || (this.#isHeld && performance.now() - since < CATCH_UP_TIME);
    this.#isHeld = mayBeStale && !this.#coversCache(load.entries);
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
