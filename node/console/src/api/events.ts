// Streams of server-sent events. `EventSource` cannot send a token, so this reads them from a response.
import { EventSourceParserStream } from "eventsource-parser/stream";
import { type Api, ApiError, keyRoute } from "./client";

export interface Change {
  op: "put" | "delete" | "expire" | "metadata" | "conflict";
  key: string;
  uuid?: string;
}

const RETRY_AFTER = 2_000;

/**
 * Calls `onChange` for each change at and below `prefix`, until `signal` is aborted. After an interruption it continues with
 * what was missed. It also calls it whenever something may have changed unseen.
 */
export async function watch(api: Api, prefix: string, onChange: (change: Change) => void, signal: AbortSignal) {
  const unseen: Change = { op: "put", key: prefix };
  let last: string | null = null;
  while (!signal.aborted) {
    try {
      const headers: Record<string, string> = { accept: "text/event-stream" };
      if (last !== null) headers["last-event-id"] = last;
      const response = await api.stream(keyRoute(prefix, "_changes"), { headers, signal });
      // Without a position to continue from, the stream begins now, but the page was read before.
      if (last === null) onChange(unseen);
      const events = response.body?.pipeThrough(new TextDecoderStream()).pipeThrough(new EventSourceParserStream());
      if (!events) return;
      for await (const event of events) {
        if (event.id !== undefined) last = event.id;
        if (event.event === "reset") onChange(unseen);
        else if (event.event !== undefined && event.data !== "") onChange(JSON.parse(event.data) as Change);
      }
    } catch (error) {
      if (signal.aborted || (error instanceof ApiError && !error.isTemporary)) return;
    }
    // Reading again tells whether the node is gone.
    onChange(unseen);
    await new Promise((resolve) => setTimeout(resolve, RETRY_AFTER));
  }
}
