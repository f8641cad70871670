// The answer at the top: all well, or what is wrong, worst first.
import type { Snapshot } from "./data";
import { type Finding, findingsOf } from "./findings";
import { isFormer, nodesOf } from "./nodes";
import { DocsReference, Prose } from "./text";

export function Summary({ snapshot }: { snapshot: Snapshot }) {
  const [worst, ...others] = findingsOf(snapshot);
  return (
    <section class={`card summary ${worst?.severity ?? "well"}`} aria-label="Summary">
      <div role="status">
        <h1>
          <Prose>{worst === undefined ? allWell(snapshot) : `${worst.what}.`}</Prose>
        </h1>
      </div>
      {worst !== undefined && <Advice finding={worst} />}
      {others.length > 0 && (
        <ul>
          {others.map((finding) => (
            <li key={finding.what} class={finding.severity}>
              <strong>
                <Prose>{`${finding.what}.`}</Prose>
              </strong>
              <Advice finding={finding} />
            </li>
          ))}
        </ul>
      )}
    </section>
  );
}

const Advice = ({ finding: { advice, docs } }: { finding: Finding }) => (
  <p>
    <Prose>{advice}</Prose> <DocsReference page={docs}>Read more</DocsReference>
  </p>
);

function allWell(snapshot: Snapshot): string {
  if (snapshot.cluster === null) return "All well: this node serves, on its own.";
  const serving = nodesOf(snapshot).filter((node) => node.isMember && !isFormer(node)).length;
  if (serving === 1) return "All well: this node serves, and is the only member of its cluster.";
  const isConverged = snapshot.health.convergence === "converged";
  const sites = snapshot.cluster.sites?.length ?? 0;
  const where = sites > 1 ? ` at ${sites} sites` : "";
  return `All well: ${serving} nodes serve${where}${isConverged ? ", with the same data" : ", and exchange their latest writes"}.`;
}
