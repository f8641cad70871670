// The answer at the top: all well, or the problems that the node reports, worst first.
import type { NodeProblem } from "../api/types";
import type { Snapshot } from "./data";
import { isFormer, nodesOf } from "./nodes";
import { DocsReference, Prose } from "./text";

export function Summary({ snapshot }: { snapshot: Snapshot }) {
  const { problems } = snapshot.health;
  const [worst, ...others] = problems ?? [];
  // A node lists them only for a caller with `admin:cluster:read`.
  const [state, text] = problems ? ["well", allWell(snapshot)] : ["note", "This node does not list its problems."];
  return (
    <section class={`card summary ${worst?.severity ?? state}`} aria-label="Summary">
      <div role="status">
        <h1>
          <Prose>{worst === undefined ? text : headline(worst)}</Prose>
        </h1>
      </div>
      {worst !== undefined && <Advice problem={worst} />}
      <ProblemList problems={others} />
      {worst !== undefined && (
        <p>
          <DocsReference page="reference/errors.md#problem-codes">The manual explains each code</DocsReference>
        </p>
      )}
    </section>
  );
}

export function ProblemList({ problems }: { problems: NodeProblem[] }) {
  if (problems.length === 0) return null;
  return (
    <ul>
      {problems.map((problem) => (
        <li key={problem.cause} class={problem.severity}>
          <strong>
            <Prose>{headline(problem)}</Prose>
          </strong>
          <Advice problem={problem} />
        </li>
      ))}
    </ul>
  );
}

function Advice({ problem: { code, cause, next_step } }: { problem: NodeProblem }) {
  const details = cause.split(": ").slice(1).join(": ");
  return (
    <>
      {details && (
        <p>
          <Prose>{`Details: ${details}.`}</Prose>
        </p>
      )}
      <p>
        <Prose>{`Next step: ${next_step}.`}</Prose> Code: <code>{code}</code>
      </p>
    </>
  );
}

/** The details are left out, since screen readers would read each change of their measurements. */
function headline({ cause, node }: NodeProblem): string {
  const [text = ""] = cause.split(": ");
  const mayBeginWithName = node && !/^(the|this|replication) /.test(text);
  return `${mayBeginWithName ? text : text.charAt(0).toUpperCase() + text.slice(1)}.`;
}

function allWell(snapshot: Snapshot): string {
  if (snapshot.cluster === null) return "All well: this node serves, on its own.";
  const serving = nodesOf(snapshot).filter((node) => node.isMember && !isFormer(node)).length;
  if (serving === 1) return "All well: this node serves, and is the only member of its cluster.";
  const isConverged = snapshot.health.convergence === "converged";
  const sites = snapshot.cluster.sites?.length ?? 0;
  const where = sites > 1 ? ` at ${sites} sites` : "";
  return `All well: ${serving} nodes serve${where}${isConverged ? ", with the same data" : ", and exchange their latest writes"}.`;
}
