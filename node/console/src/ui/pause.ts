// Delays before requests.

/** After how many milliseconds without a keystroke the node is asked about what was typed. */
export const TYPING = 300;

/** Fails if the signal was aborted meanwhile. */
export async function pause(milliseconds: number, signal: AbortSignal) {
  await new Promise((resolve) => setTimeout(resolve, milliseconds));
  signal.throwIfAborted();
}
