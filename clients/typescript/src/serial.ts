/** Runs a job, which must not fail, one at a time. All requests that arrive during a run lead to one more run. */
export class Serial {
  /** Settles when no run is left. */
  idle: Promise<void> = Promise.resolve();
  /** The time of the oldest request that no run covers yet, by the monotonic clock. */
  protected dueAt: number | undefined;
  #state: "idle" | "waiting" | "running" = "idle";

  /** Each run first waits for `gather`, and covers the requests that arrive meanwhile. */
  constructor(
    readonly job: () => Promise<void>,
    readonly gather: () => Promise<void> | undefined = () => undefined,
  ) {}

  get isIdle(): boolean {
    return this.#state === "idle";
  }

  get isRunning(): boolean {
    return this.#state === "running";
  }

  request(): void {
    this.dueAt ??= performance.now();
    if (this.#state === "idle") this.idle = this.#run();
  }

  async #run(): Promise<void> {
    while (this.dueAt !== undefined) {
      this.#state = "waiting";
      await this.gather();
      [this.#state, this.dueAt] = ["running", undefined];
      await this.job();
    }
    this.#state = "idle";
  }
}
