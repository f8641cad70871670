import type { Follower } from "./follower.js";
import { entriesOf } from "./objects.js";
import { isWithin, keyPath } from "./request.js";
import { DEFAULT_TIMEOUT } from "./retry.js";
import type { Settings } from "./settings.js";
import { Source } from "./source.js";
import { aborted } from "./time.js";
import { type Change, encode, toPut, valueFields } from "./values.js";
import { warnerOf } from "./warnings.js";

type Values = Readonly<Record<string, unknown>> | ReadonlyMap<string, unknown>;
type Write = Change & { key: string };

/**
 * A store in memory for unit tests. It needs no node, no settings and no running timers, and ignores the option
 * `cache`. When the promise of a change resolves, all copies have the change, and their callbacks have run. It does not
 * wait for a callback that is already running, since that may be the caller.
 */
export class FakeStore extends Source {
  readonly #puts = new Map<string, Write>();
  readonly #followers = new Set<Follower>();
  #versions = 0;

  /** Takes values by their keys, such as `{ "shop/port": 80 }`. Text is an instance of `Bytes`. */
  constructor(values: Values = {}, settings: Pick<Settings, "warn"> = {}) {
    super({ timeout: DEFAULT_TIMEOUT, warn: warnerOf(settings), isLocal: true, feed: (it) => this.#feed(it) });
    for (const put of this.#toPuts(values)) this.#puts.set(put.key, put);
  }

  put(key: string, value: unknown): Promise<void> {
    return this.update(new Map([[key, value]]));
  }

  /** Writes several keys as one change. */
  async update(values: Values): Promise<void> {
    await this.#commit(this.#toPuts(values));
  }

  /** Does nothing if the key has no value. */
  async delete(key: string): Promise<void> {
    await this.#commit([{ op: "delete", key: checkedKey(key), cursor: "" }]);
  }

  /** A value takes the way through its encoding, so that a test reads what it would read from a node. */
  #toPuts(values: Values): Write[] {
    return entriesOf(values).map(([key, value]) => {
      const version = { key: checkedKey(key), uuid: String(++this.#versions), timestamp: Date.now() };
      return toPut({ ...version, ...valueFields(encode(value), "data") }, "");
    });
  }

  async #commit(writes: Write[]): Promise<void> {
    for (const write of writes) {
      if (write.op === "put") this.#puts.set(write.key, write);
      else this.#puts.delete(write.key);
    }
    await Promise.all(Array.from(this.#followers, (follower) => deliver(follower, writes)));
  }

  async #feed(follower: Follower): Promise<void> {
    follower.receive({ op: "restart" });
    send(follower, [...this.#puts.values()]);
    follower.receive({ op: "caught-up", cursor: "" });
    this.#followers.add(follower);
    await aborted(follower.signal);
    this.#followers.delete(follower);
    follower.signal.throwIfAborted();
  }
}

async function deliver(follower: Follower, writes: Write[]): Promise<void> {
  if (follower.signal.aborted) return;
  const mayWait = !follower.callbacks.isRunning;
  send(follower, writes);
  follower.receive({ op: "settled", isWhole: true });
  await follower.view.shown?.();
  if (mayWait) await follower.callbacks.idle;
}

function send(follower: Follower, writes: Write[]): void {
  for (const write of writes) if (isWithin(write.key, follower.content.prefix)) follower.receive(write);
}

function checkedKey(key: string): string {
  keyPath(key);
  return key.replace(/^\//, "");
}
