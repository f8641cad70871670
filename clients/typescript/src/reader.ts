import type { Follower, Origin } from "./follower.js";
import { Lapse } from "./lapses.js";
import { RollCalls } from "./rollcall.js";
import { Stream } from "./stream.js";
import type { Transport } from "./transport.js";

/** The origin whose content comes from the nodes of a client. */
export function originOf(transport: Transport): Origin {
  const { timeout, warn, platform } = transport;
  return {
    timeout,
    warn,
    servers: () => transport.urls.length,
    storage: platform,
    nextTurn: platform.nextTurn,
    feed: (follower) => read(transport, follower),
  };
}

async function read(transport: Transport, follower: Follower): Promise<never> {
  const { content, view } = follower;
  const stream = new Stream(transport, content.prefix, "start", {
    isStrict: () => view.isBinding || content.isLoaded,
    has: (key) => content.has(key),
    mergesReloads: () => content.mergesReloads,
    digest: () => content.digest(),
  });
  if (content.position) stream.reload(content.position);
  const rollCalls = new RollCalls(transport, follower, stream);
  follower.reportFailedStart = (error) => rollCalls.reportFailedStart(error);
  while (true) await followUntilRepositioned(stream, follower, rollCalls);
}

async function followUntilRepositioned(stream: Stream, follower: Follower, rollCalls: RollCalls): Promise<void> {
  const { content } = follower;
  for await (const update of stream.follow(follower.signal)) {
    const wasResuming = content.isResuming;
    stream.forget(follower.receive(update, stream.cutOffAt, stream.staleAt));
    if ("calls" in update && update.calls) rollCalls.answer(update.calls);
    if (content.isResuming && !wasResuming && content.position) return stream.rewind(content.position);
    // Permissions can also change at an offline edge, or a node that is cut off.
    const kind = follower.error instanceof Lapse && follower.error.kind;
    const isServed = !follower.error || kind === "stale" || kind === "cut-off";
    if (isServed && content.isReloadDue) return stream.reload();
  }
}
