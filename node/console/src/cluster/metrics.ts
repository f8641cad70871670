// The few metrics that no other route has. The node writes them as OpenMetrics text.

/** How many requests took at most each number of milliseconds, in ascending order. */
export type Histogram = Map<number, number>;

/** `undefined` stands for a metric that the node does not have, such as memory on other systems than Linux. */
export interface Metrics {
  /** Sizes in bytes. */
  diskFree: number | undefined;
  /** Writes are refused while less is free. */
  diskReserve: number | undefined;
  data: number | undefined;
  memory: number | undefined;
  /** Unix milliseconds. */
  started: number | undefined;
  requests: Histogram;
}

export function parseMetrics(text: string): Metrics {
  const lines = text.split("\n");
  const read = (name: string) => {
    const line = lines.find((line) => line.startsWith(`kvs_${name} `));
    return line === undefined ? undefined : Number(line.slice(line.lastIndexOf(" ") + 1));
  };
  const started = read("start_time_seconds");
  return {
    diskFree: read("disk_free_bytes"),
    diskReserve: read("disk_reserve_bytes"),
    data: read('store_bytes{part="directory"}'),
    memory: read("resident_memory_bytes"),
    started: started === undefined ? undefined : started * 1_000,
    requests: requestsIn(text),
  };
}

/** Probes and this page send these all the time, so that an idle node would seem to have clients. */
const MONITORING =
  /operation="(health|livez|readyz|metrics|members|cluster_status|backup_status|list_backups|audit_head|list_audit_entries)"/;

function requestsIn(text: string): Histogram {
  const requests: Histogram = new Map();
  for (const [line, seconds, count] of text.matchAll(/^kvs_request_duration_seconds_bucket.*\ble="(.+?)".* (\d+)$/gm)) {
    if (MONITORING.test(line)) continue;
    const bound = seconds === "+Inf" ? Infinity : 1_000 * Number(seconds);
    requests.set(bound, (requests.get(bound) ?? 0) + Number(count));
  }
  return requests;
}
