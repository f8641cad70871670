// The answers with which a copy tells a node whether it runs the present content.
import type { InvalidConfigError } from "./errors.js";
import type { Follower } from "./follower.js";
import type { Request } from "./request.js";
import { within } from "./time.js";
import { bodyOf, type Transport } from "./transport.js";
import { encode } from "./values.js";

/** A new stream repeats the roll calls of the last ten seconds, and no answer may count twice. */
const REMEMBERED_CALLS = 256;
const ANSWER_TIMEOUT = 10_000;
/** How long a start that fails waits for the node to learn of that. */
const FAILED_START_PATIENCE = 1000;

/** What a view knows about the application's use of the content. */
export interface Condition {
  /** Whether the start or a conversion is still to be finished. */
  isBusy: boolean;
  invalid?: InvalidConfigError;
  /** Whether the application has refused the present value. */
  isRefused: boolean;
  ageMs: number;
}

/** It has no text of an error, since that may quote a secret. */
interface State {
  state: "running" | "busy" | "refusing" | "failed";
  reason?: "invalid" | "callback";
  path?: string;
}

export class RollCalls {
  readonly #answered = new Set<string>();
  readonly #startedAt = performance.now();

  constructor(
    readonly transport: Transport,
    readonly follower: Follower,
    readonly stream: { readonly node: string },
  ) {}

  /** Follows the publication of the changes that preceded the roll calls. It does not wait for the node. */
  answer(calls: string[]): void {
    for (const call of calls) {
      if (this.#answered.has(call)) continue;
      this.#answered.add(call);
      if (this.#answered.size > REMEMBERED_CALLS) this.#answered.delete([...this.#answered][0] as string);
      const condition = this.follower.view.condition();
      const uptime = Math.floor(performance.now() - this.#startedAt);
      const age = Number.isFinite(condition.ageMs) ? Math.floor(condition.ageMs) : undefined;
      const details = { uptime, age, ...stateOf(this.follower, condition) };
      // The request ends with the copy, so that it does not keep Node.js running.
      void this.#send(call, details, ANSWER_TIMEOUT, this.follower.signal);
    }
  }

  reportFailedStart(error: InvalidConfigError): Promise<void> {
    const details = { uptime: 0, state: "failed", ...faultOf(error, this.follower) } as const;
    return this.#send(undefined, details, FAILED_START_PATIENCE, this.follower.signal);
  }

  /** Makes one attempt and ignores its outcome, so that it changes neither the session nor the choice of the node. */
  async #send(
    call: string | undefined,
    details: State & { uptime: number; age?: number },
    timeout: number,
    signal: AbortSignal,
  ): Promise<void> {
    const { transport, follower, stream } = this;
    try {
      // The stream may have outlived its token, and a new token must not get to an address that was removed.
      transport.reload();
      const node = transport.urls.includes(stream.node) ? stream.node : transport.node;
      const instance = { name: transport.platform.instanceName(), prefixes: [follower.content.prefix], ...details };
      const body = encode({ call, instances: [instance] });
      const request: Request = { method: "POST", path: "/api/instances", body, effect: "once" };
      await within(timeout, signal, async (s) => bodyOf(await transport.open(node, request, [], s)));
    } catch {
      // The node counts an instance without an answer as silent.
    }
  }
}

function stateOf(follower: Follower, { isBusy, invalid, isRefused }: Condition): State {
  const { content, callbacks, error } = follower;
  if (isBusy || !callbacks.isIdle || content.awaitsListing) return { state: "busy" };
  if (invalid) return { state: "refusing", ...faultOf(invalid, follower) };
  if (isRefused || callbacks.hasFailed) return { state: "refusing", reason: "callback" };
  return { state: error ? "busy" : "running" };
}

function faultOf({ path }: InvalidConfigError, { content }: Follower): Omit<State, "state"> {
  return { reason: "invalid", path: path || content.prefix || undefined };
}
