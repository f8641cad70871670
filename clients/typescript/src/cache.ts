import { parse, stringify } from "./json.js";
import { isWithin } from "./request.js";
import { Serial } from "./serial.js";
import type { Platform } from "./settings.js";
import { aborted, paced, within } from "./time.js";
import { type Entry, type Fields, savedFields, toEntry } from "./values.js";

/** The least milliseconds between two writes. */
const WRITE_INTERVAL = paced(1000);
/** The milliseconds between two checks whether another process has replaced the file. */
const CHECK_INTERVAL = paced(2000);

/** The timestamps of values by their keys. */
type Stamps = Map<string, number>;

export type Storage = Pick<Platform, "load" | "save" | "version">;

/** The entries at and below a prefix at one moment. */
export interface Snapshot {
  entries: Entry[];
  currentAt: number;
  /** The cursor of the stream at that moment. */
  position?: string;
}

/** The cache file of a copy, whose text is the same in all client libraries. It is written in the background. */
export class Cache {
  /** Why the file could not be loaded. */
  fault: string | undefined;
  /** Settles when the first write has succeeded or failed. */
  firstWrite: Promise<void> | undefined;
  #unsaved: (() => Snapshot) | undefined;
  #written: { snapshot: () => Snapshot; stamps: Stamps } | undefined;
  #checkedVersion: unknown;
  #checkedAt = performance.now();
  #checkInterval = CHECK_INTERVAL;
  #loggedCause: string | undefined;
  readonly #writer = new Serial(() => this.#writeAndPause());
  readonly #closing = new AbortController();

  constructor(
    readonly name: string,
    readonly prefix: string,
    readonly storage: Storage,
    readonly warn: (message: string) => void,
  ) {}

  async load(): Promise<Snapshot | undefined> {
    try {
      const text = await this.storage.load(this.name);
      return text === null ? undefined : this.#parse(text);
    } catch (error) {
      this.fault = `the cache file ${this.name} is unusable: ${error}`;
      this.warn(this.fault);
      return undefined;
    }
  }

  /** The snapshot is taken when the write begins, so frequent changes cost nothing. */
  save(snapshot: () => Snapshot): void {
    this.#unsaved = snapshot;
    this.firstWrite ??= this.#write();
    this.#writer.request();
  }

  /** Saves the content again if a process that lags has replaced it. Only a copy that is current may call this. */
  async check(): Promise<void> {
    const written = this.#written;
    if (!written || performance.now() - this.#checkedAt < this.#checkInterval) return;
    this.#checkedAt = performance.now();
    const found = await this.#loadIfReplaced().catch(() => undefined);
    if (!found || this.#unsaved || written !== this.#written || this.#closing.signal.aborted) return;
    if (!isBehind(stampsOf(found), written.stamps)) return;
    // Copies that disagree must not keep taking turns.
    this.#checkInterval *= 2;
    this.save(written.snapshot);
  }

  /** Writes what is unsaved. */
  async close(): Promise<void> {
    this.#closing.abort();
    await this.#writer.idle;
  }

  async #loadIfReplaced(): Promise<Snapshot | undefined> {
    const last = this.#checkedVersion;
    this.#checkedVersion = await this.storage.version(this.name);
    const text = this.#checkedVersion === last ? null : await this.storage.load(this.name);
    return text === null ? undefined : this.#parse(text);
  }

  async #writeAndPause(): Promise<void> {
    const { signal } = this.#closing;
    await this.firstWrite;
    await this.#write();
    if (signal.aborted) return;
    if (this.#unsaved) this.#writer.request();
    await within(WRITE_INTERVAL, signal, aborted);
  }

  async #write(): Promise<void> {
    const snapshot = this.#unsaved;
    if (!snapshot) return;
    this.#unsaved = undefined;
    try {
      const content = snapshot();
      const stamps = stampsOf(content);
      if (this.#written && !isSame(stamps, this.#written.stamps)) this.#checkInterval = CHECK_INTERVAL;
      this.#written = { snapshot, stamps };
      await this.storage.save(this.name, this.#serialize(content));
      this.#loggedCause = undefined;
    } catch (error) {
      this.#unsaved ??= snapshot;
      // The message names a temporary file, which is another one each time.
      const cause = String(Object(error).code ?? error);
      if (cause !== this.#loggedCause) this.warn(`cannot write the cache file ${this.name}: ${error}`);
      this.#loggedCause = cause;
    }
  }

  #serialize({ entries, currentAt, position }: Snapshot): string {
    const items = entries.map((entry) => {
      const { key, uuid, timestamp, expires } = entry;
      return { key, uuid, timestamp, expires, ...savedFields(entry) };
    });
    return stringify({ prefix: this.prefix, current_at: currentAt, cursor: position, items }, { allowsInfinity: true });
  }

  #parse(text: string): Snapshot {
    const saved = parse<{ prefix: string; current_at: number; cursor?: unknown; items: Fields[] }>(text.trim());
    if (saved.prefix !== this.prefix || !saved.items.every(({ key }) => isWithin(key, this.prefix))) {
      throw new Error(`it is not a copy of "${this.prefix}"`);
    }
    const position =
      typeof saved.cursor === "string" && /^[\w-]{1,4096}$/.test(saved.cursor) ? saved.cursor : undefined;
    return { entries: saved.items.map((item) => toEntry(item)), currentAt: Number(saved.current_at) || 0, position };
  }
}

function stampsOf({ entries }: Snapshot): Stamps {
  return new Map(entries.map(({ key, timestamp }) => [key, timestamp]));
}

function isSame(a: Stamps, b: Stamps): boolean {
  return a.size === b.size && [...a].every(([key, stamp]) => b.get(key) === stamp);
}

/** A key that only one side has proves nothing, since it may be new or deleted. */
function isBehind(found: Stamps, own: Stamps): boolean {
  return !isSame(found, own) && [...own].every(([key, stamp]) => (found.get(key) ?? 0) <= stamp);
}
