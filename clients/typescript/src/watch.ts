import { KvsError } from "./errors.js";
import { isMisrouted, remedyFor } from "./retry.js";
import type { Stream } from "./stream.js";
import { link } from "./time.js";
import type { Change } from "./values.js";

/** Closes the connection of a watch that the application has dropped without ending it. */
const abandoned = new FinalizationRegistry<AbortController>((ending) => ending.abort());

/** The changes of a watch. Its `return` also ends a pending `next`, for which a generator would wait. */
export function changesOf<T>(stream: Stream, signal?: AbortSignal): AsyncGenerator<Change<T>, void> {
  const ending = new AbortController();
  const changes = read<T>(stream, ending, signal);
  const end = changes.return;
  changes.return = (value) => {
    ending.abort();
    return end.call(changes, value);
  };
  abandoned.register(changes, ending);
  return changes;
}

async function* read<T>(
  stream: Stream,
  ending: AbortController,
  signal?: AbortSignal,
): AsyncGenerator<Change<T>, void> {
  let failures = 0;
  try {
    for await (const update of stream.follow(link(ending, signal).signal)) {
      if (update instanceof KvsError) {
        if (remedyFor(update) === "give-up" && !isMisrouted(update)) throw update;
        // Proxies end streams routinely, so an outage begins only when the reconnection fails too.
        if (++failures === 2)
          stream.transport.warn(`the watch of "${stream.prefix}" is interrupted: ${update.message}`);
      } else if ("cursor" in update) {
        failures = 0;
        yield update as Change<T>;
      } else if (update.op === "heartbeat") failures = 0;
    }
  } catch (error) {
    if (signal?.aborted || !ending.signal.aborted) throw error;
  } finally {
    ending.abort();
  }
}
