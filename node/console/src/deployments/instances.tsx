// Which running applications have accepted the values of a deployed prefix.
import { useEffect, useRef, useState } from "preact/hooks";
import type { Deployment, RollCall } from "../api/types";
import { usePage } from "../ui/context";
import { Command, Failure } from "../ui/parts";
import { useAction } from "../ui/resource";
import { InstanceList } from "./instance_list";
import { holdRollCall, PATIENCE, rollCallLines } from "./roll_call";

/** Every instance answers a roll call with a request, so only a click starts one, and a failed one is not repeated. */
export function Instances({ deployment: { prefix, id, current } }: { deployment: Deployment }) {
  const { identity } = usePage();
  const [result, setResult] = useState<{ found: RollCall; at: number }>();
  const end = useRef<AbortController>(undefined);
  useEffect(() => () => end.current?.abort(), []);
  const ask = useAction(async () => {
    setResult(undefined);
    end.current = new AbortController();
    const at = Date.now();
    setResult({ found: await holdRollCall(identity.api, prefix, end.current), at });
  });
  if (!current) return <p class="soft">Instances can only be asked about the current deployment of a prefix.</p>;
  const concerned = result?.found.deployment ?? id;
  return (
    <section class="instances" aria-label="Instances">
      <div class="row">
        <h3>Instances</h3>
        {/* It stays enabled meanwhile, since it would otherwise lose the focus. */}
        <button type="button" aria-disabled={ask.running} onClick={ask.run}>
          Ask the instances
        </button>
      </div>
      <p class="soft" role="status">
        {ask.running && `Waiting for their answers, for up to ${PATIENCE} seconds…`}
        {result && `The instances were asked at ${new Date(result.at).toLocaleTimeString("en-GB")}.`}
        {!ask.running && !result && "A roll call shows which running applications have accepted the present values."}
      </p>
      <Failure error={ask.error} />
      {concerned !== id && (
        <p class="advice">
          This deployment is no longer current. The answers concern <code>{concerned}</code>.
        </p>
      )}
      {result && <InstanceList {...result} />}
      <Command lines={() => rollCallLines(identity, prefix)} />
    </section>
  );
}
