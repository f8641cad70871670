/** Runs a job, which must not fail, one at a time. All requests that arrive during a run lead to one more run. */
export class Serial {
  /** Settles when no run is left. */
  idle: Promise<void> = Promise.resolve();
  #state: "idle" | "waiting" | "running" = "idle";
  #isDue = false;

  /** Each run first waits for `gather`, and covers the requests that arrive meanwhile. */
  constructor(
    readonly job: () => Promise<void>,
    readonly gather: () => Promise<void> | undefined = () => undefined,
  ) {}

  get isRunning(): boolean {
    return this.#state === "running";
  }

  request(): void {
    this.#isDue = true;
    if (this.#state === "idle") this.idle = this.#run();
  }

  async #run(): Promise<void> {
    while (this.#isDue) {
      this.#state = "waiting";
      await this.gather();
      [this.#state, this.#isDue] = ["running", false];
      await this.job();
    }
    this.#state = "idle";
  }
}
