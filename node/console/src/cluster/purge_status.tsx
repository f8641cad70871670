import type { Snapshot } from "./data";
import { purgingOf } from "./purging";
import { DocsReference, Prose } from "./text";

export function PurgeStatus({ snapshot }: { snapshot: Snapshot }) {
  const purging = purgingOf(snapshot);
  if (purging === null) return null;
  return (
    <section class="card" aria-labelledby="purging">
      <h2 id="purging">Deleted keys</h2>
      <p>
        {purging.tombstones} to purge. <Prose>{purging.what}</Prose>
      </p>
      {purging.advice !== undefined && (
        <p class="advice">
          <Prose>{purging.advice}</Prose>
        </p>
      )}
      <p>
        <DocsReference page="concepts/consistency.md#deletes">How deletes work</DocsReference>
      </p>
    </section>
  );
}
