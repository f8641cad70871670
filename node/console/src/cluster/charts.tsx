// Small charts of what the node has done while this page was open.
import { useEffect, useRef, useState } from "preact/hooks";
import { duration } from "../ui/parts";
import { type Activity, activityOf } from "./activity";
import type { Snapshot } from "./data";

/** The charts span between one and five minutes. */
const MIN_SPAN = 60_000;
const MAX_SPAN = 300_000;

const rounded = (number: number) => number.toLocaleString("en", { maximumSignificantDigits: 2 });
const perSecond = (rate: number) => `${rounded(rate)} per second`;
const time = (length: number) => (length < 1_000 ? `${rounded(length)} ms` : duration(length));

export function Charts({ snapshot }: { snapshot: Snapshot }) {
  const before = useRef<Snapshot>(undefined);
  const [samples, setSamples] = useState<Activity[]>([]);
  useEffect(() => {
    const sample = activityOf(before.current, snapshot);
    before.current = snapshot;
    setSamples((old) => [...old.filter(({ at }) => at >= sample.at - MAX_SPAN), sample]);
  }, [snapshot]);
  const noLatency = samples.at(-1)?.rate === 0 ? "No requests" : "Measuring…";
  return (
    <div class="charts">
      {snapshot.metrics !== null && (
        <>
          <Chart title="Requests to this node" samples={samples} of="rate" format={perSecond} absent="Measuring…" />
          <Chart title="Latency, 99th percentile" samples={samples} of="latency" format={time} absent={noLatency} />
        </>
      )}
      {snapshot.cluster?.peers.some((peer) => peer.standing === "joined") && (
        <Chart title="Longest replication lag" samples={samples} of="lag" format={time} absent="Unknown" />
      )}
    </div>
  );
}

interface ChartProps {
  title: string;
  samples: Activity[];
  of: Exclude<keyof Activity, "at">;
  format: (value: number) => string;
  /** Shown if the last sample has no value. */
  absent: string;
}

function Chart({ title, samples, of, format, absent }: ChartProps) {
  const { at: end = 0, [of]: latest } = samples.at(-1) ?? {};
  const span = Math.max(MIN_SPAN, end - (samples[0]?.at ?? end));
  const peak = Math.max(0, ...samples.map((sample) => sample[of] ?? 0));
  const line = samples.map(({ at, [of]: value }, index) => {
    if (value === undefined) return "";
    const point = `${100 - (100 * (end - at)) / span} ${100 - (100 * value) / (peak || 1)}`;
    // After a gap, the line begins with a dot.
    return samples[index - 1]?.[of] === undefined ? `M${point}h0` : `L${point}`;
  });
  return (
    <figure class="card">
      <figcaption class="soft">{title}</figcaption>
      <strong>{latest === undefined ? absent : format(latest)}</strong>
      <svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">
        <path d={line.join("")} />
      </svg>
      <small class="row soft">
        Last {duration(span)} {peak > 0 && <span class="end">Peak: {format(peak)}</span>}
      </small>
    </figure>
  );
}
