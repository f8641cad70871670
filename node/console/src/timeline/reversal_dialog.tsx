// Undoing a deployment, or rolling back to one: the preview and the confirmation.

import { useState } from "preact/hooks";
import { type Api, ApiError, keyRoute } from "../api/client";
import type { Deployment } from "../api/types";
import { isUnchecked } from "../deployments/state";
import { usePage } from "../ui/context";
import { Dialog } from "../ui/dialog";
import { Command, count, Failure, Loading, Name } from "../ui/parts";
import { useAction, useResource } from "../ui/resource";
import { type Plan, preview, type Reversal, reversalLines, reversalRequest } from "./deployment";
import { ChangeList } from "./deployment_entry";
import { idOf } from "./entries";
import { HoldChoice } from "./holds";
import { ShortList } from "./parts";
import { adviceOn, leavesDoubt, outcomeOf, reasonOf } from "./refusals";

interface Props {
  reversal: Reversal;
  deployment: Deployment;
  onClose: () => void;
  /** Called once keys may have changed. */
  onChange: () => void;
}

/** The words of `kvs deployment undo` and `kvs rollback`. */
const WORDS: Record<Reversal, Record<"title" | "verb" | "object" | "done" | "effect", string>> = {
  undo: {
    title: "Undo",
    verb: "Undo",
    object: "change",
    done: "Undone",
    effect: "The keys that it changed get their earlier values, and other keys stay.",
  },
  restore: {
    title: "Roll back to",
    verb: "Roll back",
    object: "key",
    done: "Rolled back",
    effect: "All keys of the prefix become what they were right after it.",
  },
};

export function ReversalDialog(props: Props) {
  const { reversal, deployment, onClose } = props;
  const { identity } = usePage();
  const [hold, setHold] = useState(false);
  const { plan, error, perform, isInDoubt } = useReversal(props, hold);
  const isPossible = plan !== undefined && plan.refusals.length === 0;
  const keys = plan?.changes.length ?? 0;
  const { title, verb, object, effect } = WORDS[reversal];
  return (
    <Dialog
      title={`${title} ${deployment.id}?`}
      onClose={onClose}
      submit={isPossible && keys > 0 ? `${verb} ${count(keys, object)}` : verb}
      action={perform}
      disabled={!isPossible}
      danger
    >
      <p>
        <strong>
          <Name>{deployment.message}</Name>
        </strong>{" "}
        in{" "}
        <code>
          <Name>{deployment.prefix}</Name>
        </code>
      </p>
      <p>{effect} This is a new deployment, which the node writes whole or not at all.</p>
      {reversal === "undo" && Boolean(deployment.intent?.schemas?.length) && (
        <p>Its schemas are reverted too, unless they have changed since or you may not change them.</p>
      )}
      {reversal === "restore" && isUnchecked(deployment) && (
        <p class="advice">These values have not passed their check.</p>
      )}
      {/* Another choice makes another request, which could no longer repeat one that may have been written. */}
      <HoldChoice prefix={deployment.prefix} hold={hold} onChange={setHold} disabled={isInDoubt || perform.running} />
      <Failure error={error}>{error && <p>{adviceOn(error)}</p>}</Failure>
      {plan === undefined && error === undefined && <Loading />}
      {plan !== undefined && <Preview plan={plan} />}
      {plan !== undefined && <Command lines={() => reversalLines(identity, deployment, plan.request)} />}
      {perform.error !== undefined && (
        <p class="advice">
          {outcomeOf(perform.error, isInDoubt)} {adviceOn(perform.error)}
        </p>
      )}
    </Dialog>
  );
}

function useReversal({ reversal, deployment, onClose, onChange }: Props, hold: boolean) {
  const { identity, notify } = usePage();
  const { api } = identity;
  const { prefix } = deployment;
  const { data, error, loading, reload } = useResource(`${idOf(deployment)} ${hold}`, async (signal) => {
    const request = await reversalRequest(api, reversal, deployment, signal);
    return preview(api, prefix, hold ? { ...request, hold } : request, signal);
  });
  const plan = loading || error !== undefined ? undefined : data;
  const [isInDoubt, setInDoubt] = useState(false);
  const perform = useAction(async () => {
    if (plan === undefined) return;
    try {
      // A restore overwrites whatever is there, so it must still be what the user has seen.
      if (reversal === "restore") await checkUnchanged(api, prefix, plan);
      await api.send(keyRoute(prefix, "_deployments"), { method: "POST", json: plan.request });
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      // A rate limit says nothing about an earlier attempt.
      if (error.status !== 429) setInDoubt(leavesDoubt(error));
      // After an outage the request keeps its id, since the node may have written it.
      if (!error.isTemporary && error.status !== 202) reload();
      throw error;
    } finally {
      onChange();
    }
    notify(`${WORDS[reversal].done} by ${plan.request.id}`);
    onClose();
  });
  return { plan, error, perform, isInDoubt };
}

async function checkUnchanged(api: Api, prefix: string, seen: Plan) {
  const now = await preview(api, prefix, seen.request).catch((error) => {
    // The newer deployment may be an earlier attempt of this one. The request itself tells, and writes nothing either way.
    if (error instanceof ApiError && error.type === "deployment-overtaken") return seen;
    throw error;
  });
  const versions = ({ changes }: Plan) => JSON.stringify(changes.map(({ key, before }) => [key, before?.uuid]));
  if (versions(seen) !== versions(now)) {
    throw ApiError.own("Keys have changed since the preview", "Look at the new preview, and then decide again.");
  }
}

function Preview({ plan: { changes, refusals } }: { plan: Plan }) {
  const advice = new Set(refusals.flatMap(({ problem }) => adviceOn(problem) ?? []));
  return (
    <>
      {refusals.length > 0 && (
        <div class="failure" role="alert">
          <strong>Nothing can be written, because of {count(refusals.length, "key")}</strong>
          <ShortList
            items={refusals}
            noun="key"
            row={({ key, problem }) => (
              <li key={key}>
                <code>
                  <Name>{key}</Name>
                </code>
                : <Name>{reasonOf(problem)}</Name>
              </li>
            )}
          />
          <p>{[...advice].join(" ")}</p>
        </div>
      )}
      {changes.length === 0 && refusals.length === 0 && <p role="status">No key would change.</p>}
      <ChangeList changes={changes} />
    </>
  );
}
