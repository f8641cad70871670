// The state and the commit of a deployment, as all views show them.
import type { Deployment } from "../api/types";
import { Name } from "../ui/parts";

type Badge = [tone: string, title: string];

const STATES: Record<Deployment["state"], Badge> = {
  applied: ["good", "applied"],
  checking: ["warn", "checking"],
  failed: ["bad", "check failed"],
  undone: ["", "undone"],
};

/** Whether its values have a check that they have not passed.  */
export const isUnchecked = ({ intent }: Deployment) => intent?.check === "pending" || intent?.check === "failed";

function badgeOf({ state, intent, current }: Deployment): Badge {
  if (state !== "applied") return STATES[state];
  if (intent?.kind === "commit") return ["", "commit recorded"];
  // An undo or a rollback is applied even if it returns to such values.
  if (intent?.check === "failed") return ["bad", "values failed their check"];
  if (intent?.check === "pending") return ["warn", "values not checked"];
  const precedesValues = intent?.kind === "announcement" || intent?.kind === "barrier";
  return current && precedesValues ? ["warn", "unfinished"] : STATES.applied;
}

export function State({ deployment }: { deployment: Deployment }) {
  const [tone, title] = badgeOf(deployment);
  return (
    <>
      <span class={`badge ${tone}`}>{title}</span>
      {deployment.held && " "}
      {deployment.held && <span class="badge warn">has a hold</span>}
    </>
  );
}

export const Commit = ({ commit }: { commit: string }) => (
  <code title={commit}>
    <Name>{commit.replace(/^([\da-f]{7})[\da-f]{33,}/, "$1")}</Name>
  </code>
);
