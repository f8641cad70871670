const MAX_DELAY = 2 ** 31 - 1;
/** This is set only in the conformance suite, whose README explains it. A browser has no `process`. */
const SPEEDUP = Number(globalThis.process?.env?.KVS_CONFORMANCE_SPEEDUP) || 1;

/** The length of a pause. A limit for a response is no pause, since a busy machine needs all of it. */
export function paced(milliseconds: number): number {
  return milliseconds / SPEEDUP;
}

/** Runs a step with the controller's signal, which aborts after a time or with the caller's signal. */
export async function within<T>(
  milliseconds: number,
  caller: AbortSignal | undefined,
  step: (signal: AbortSignal) => Promise<T>,
  controller = new AbortController(),
): Promise<T> {
  caller?.throwIfAborted();
  const abort = () => controller.abort(caller?.reason ?? new DOMException("timed out", "TimeoutError"));
  const timer = setTimeout(abort, Math.min(Math.max(0, milliseconds), MAX_DELAY));
  caller?.addEventListener("abort", abort);
  try {
    return await step(controller.signal);
  } finally {
    clearTimeout(timer);
    caller?.removeEventListener("abort", abort);
  }
}

export function aborted(signal: AbortSignal): Promise<undefined> {
  if (signal.aborted) return Promise.resolve(undefined);
  return new Promise((resolve) => signal.addEventListener("abort", () => resolve(undefined)));
}

/** Returns undefined if the promise is not settled in time, or when the signal aborts. */
export function atMost<T>(milliseconds: number, promise: Promise<T>, signal: AbortSignal): Promise<T | undefined> {
  if (signal.aborted) return Promise.race([promise, undefined]);
  return within(milliseconds, signal, (s) => Promise.race([promise, aborted(s)]));
}

/** Aborts the controller when the signal aborts. The listener is removed once `until` has aborted. */
export function link(
  controller: AbortController,
  signal: AbortSignal | undefined,
  until = controller.signal,
): AbortController {
  const abort = () => controller.abort(signal?.reason);
  signal?.addEventListener("abort", abort);
  until.addEventListener("abort", () => signal?.removeEventListener("abort", abort));
  if (signal?.aborted) abort();
  return controller;
}

export async function sleep(milliseconds: number, signal?: AbortSignal): Promise<void> {
  await within(milliseconds, signal, aborted);
  signal?.throwIfAborted();
}
