const MAX_DELAY = 2 ** 31 - 1;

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
  return new Promise((resolve) => signal.addEventListener("abort", () => resolve(undefined)));
}

export async function sleep(milliseconds: number, signal?: AbortSignal): Promise<void> {
  await within(milliseconds, signal, aborted);
  signal?.throwIfAborted();
}
