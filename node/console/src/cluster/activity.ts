// Request rate, latency and replication lag, computed from two successive snapshots.
import type { Snapshot } from "./data";
import type { Histogram } from "./metrics";

/** `undefined` stands for a figure that is unknown. Times are in milliseconds. */
export interface Activity {
  at: number;
  /** Requests per second. */
  rate: number | undefined;
  /** The 99th percentile. */
  latency: number | undefined;
  lag: number | undefined;
}

export function activityOf(before: Snapshot | undefined, now: Snapshot): Activity {
  const activity = { at: now.at, rate: undefined, latency: undefined, lag: longestLag(now) };
  const old = before?.metrics;
  // A restart resets the counters, and a load balancer may have chosen another node.
  if (!old || !now.metrics || old.started !== now.metrics.started) return activity;
  const added = new Map([...now.metrics.requests].map(([bound, all]) => [bound, all - (old.requests.get(bound) ?? 0)]));
  const total = added.get(Infinity) ?? 0;
  const latency = total > 0 ? latencyAt(0.99 * total, added) : undefined;
  return { ...activity, rate: (1_000 * total) / (now.at - before.at), latency };
}

/** Interpolates within the bucket of the request with this rank, as Prometheus does. */
function latencyAt(rank: number, requests: Histogram): number {
  let [lower, faster] = [0, 0];
  for (const [upper, within] of requests) {
    if (upper === Infinity) break;
    if (within >= rank) return lower + ((upper - lower) * (rank - faster)) / (within - faster);
    [lower, faster] = [upper, within];
  }
  return lower;
}

/** For how long writes of another member or site may have been missing on this node. */
function longestLag({ cluster }: Snapshot): number | undefined {
  const { peers = [], sites = [] } = cluster ?? {};
  const lags = [
    ...peers
      .filter((peer) => peer.standing === "joined" && !peer.remote)
      .map((peer) => (peer.stream === "open" && peer.versions_behind === 0 ? 0 : peer.complete_age)),
    ...sites.filter((site) => site.connection !== "local").map((site) => site.lag),
  ];
  return lags.length > 0 && lags.every((lag) => typeof lag === "number") ? Math.max(...lags) : undefined;
}
