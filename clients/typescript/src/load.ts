import type { Entry } from "./values.js";

/** A listing that replaces the content of a copy once it is complete. */
export class Load {
  readonly entries = new Map<string, Entry>();
  /** Whether the store has everything that the copy had, so that an absent key was deleted and an extra one is new. */
  isContinuous: boolean;
  #wasReset = false;

  /** `isAccepted` is whether the node has accepted the copy's position for this listing. */
  constructor(
    readonly hasPosition: boolean,
    isAccepted: boolean,
  ) {
    this.isContinuous = hasPosition && isAccepted;
  }

  /** Whether the node could also send just the changes after the copy's position. */
  get isResumable(): boolean {
    return this.isContinuous && !this.#wasReset;
  }

  /** Only the first reset concerns the copy's position. A later one concerns a position within the listing. */
  reset(cause: string | undefined): void {
    this.entries.clear();
    this.isContinuous = this.hasPosition && !this.#wasReset && cause === "purged";
    this.#wasReset = true;
  }

  /** Whether it lists an older version of one of these entries. */
  takesBack(entries: Map<string, Entry>): boolean {
    return [...entries].some(([name, { timestamp }]) => (this.entries.get(name)?.timestamp ?? Infinity) < timestamp);
  }
}
