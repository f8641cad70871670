import type { Origin } from "./follower.js";
import { Serial } from "./serial.js";
import { describe } from "./warnings.js";

/** The seconds for which a change may wait for an earlier call without a warning. */
const PATIENCE = 10;

export interface CallbackOptions {
  /** Calls `onChange` without waiting for the promise of the previous call, so that calls can overlap. */
  concurrent?: boolean;
}

/** Runs the application's callback, and logs if it fails or keeps changes waiting. */
export class Callbacks extends Serial {
  #reportedDueAt: number | undefined;
  /** Concurrent calls end in any order, so each has its own outcome, and that of the last one to begin counts. */
  #lastCall = { hasFailed: false };

  constructor(
    readonly origin: Origin,
    readonly prefix: string,
    notify: () => unknown,
    { concurrent }: CallbackOptions,
  ) {
    const call = async () => {
      const outcome = { hasFailed: false };
      this.#lastCall = outcome;
      try {
        await notify();
      } catch (error) {
        outcome.hasFailed = true;
        origin.warn(`onChange has failed: ${describe(error)}`);
      }
    };
    super(concurrent ? async () => void call() : call, origin.nextTurn);
  }

  get hasFailed(): boolean {
    return this.#lastCall.hasFailed;
  }

  /** The heartbeats of the stream drive this check, so it needs no timer. */
  warnIfBlocked(): void {
    const { dueAt = Infinity } = this;
    if (!this.isRunning || dueAt === this.#reportedDueAt || performance.now() - dueAt < PATIENCE * 1000) return;
    this.#reportedDueAt = dueAt;
    const fact = `a change of "${this.prefix}" has waited ${PATIENCE} seconds for the previous call of onChange`;
    this.origin.warn(`${fact}; do not await long work in the callback, or set the option concurrent`);
  }
}
