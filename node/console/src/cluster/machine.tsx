// Disk, memory and clock of the node that serves this page.
import { duration, size, Time } from "../ui/parts";
import type { Snapshot } from "./data";
import type { Metrics } from "./metrics";

export function Machine({ metrics, snapshot }: { metrics: Metrics; snapshot: Snapshot }) {
  const { diskFree, diskReserve, data, memory, started } = metrics;
  const ahead = snapshot.cluster?.clock_ahead;
  return (
    <section class="card" aria-labelledby="machine">
      <h2 id="machine">This node</h2>
      <dl class="facts">
        {diskFree !== undefined && (
          <>
            <dt>Free disk space</dt>
            <dd>
              {size(diskFree)}
              {diskReserve !== undefined && <span class="soft"> (writes need {size(diskReserve)})</span>}
            </dd>
          </>
        )}
        {data !== undefined && (
          <>
            <dt>Data on disk</dt>
            <dd>{size(data)}</dd>
          </>
        )}
        {memory !== undefined && (
          <>
            <dt>Memory</dt>
            <dd>{size(memory)}</dd>
          </>
        )}
        {ahead !== undefined && (
          <>
            <dt>Clock</dt>
            <dd>{ahead > 0 ? `${duration(ahead)} ahead of the others` : "not ahead of the others"}</dd>
          </>
        )}
        {started !== undefined && (
          <>
            <dt>Started</dt>
            <dd>
              <Time at={started} />
            </dd>
          </>
        )}
      </dl>
    </section>
  );
}
