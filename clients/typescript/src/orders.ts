/** At least so many keys are remembered, and at most twice as many besides those that are held. */
const REMEMBERED_KEYS = 50_000;

/** The order of the newest change of each key. After a change of nodes or a reload, older ones may follow. */
export class Orders {
  #recent = new Map<string, string>();
  #earlier = new Map<string, string>();
  readonly #held = new Map<string, string>();

  /** A key that a copy holds is remembered however old its last change is. */
  constructor(readonly isHeld: (key: string) => boolean) {}

  /** Remembers a change and returns true, unless the key has had one that is at least as new. */
  advance(key: string, order: string): boolean {
    if (order <= (this.#recent.get(key) ?? this.#earlier.get(key) ?? this.#held.get(key) ?? "")) return false;
    if (this.#recent.size >= REMEMBERED_KEYS) this.#age();
    this.forget(key);
    this.#recent.set(key, order);
    return true;
  }

  forget(key: string): void {
    for (const orders of [this.#recent, this.#earlier, this.#held]) orders.delete(key);
  }

  clear(): void {
    for (const orders of [this.#recent, this.#earlier, this.#held]) orders.clear();
  }

  #age(): void {
    for (const [key, order] of this.#earlier) if (this.isHeld(key)) this.#held.set(key, order);
    [this.#recent, this.#earlier] = [new Map(), this.#recent];
  }
}
