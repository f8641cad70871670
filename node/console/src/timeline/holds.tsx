// Holds, which keep out the values that an undo or a rollback has replaced: asking for one, and lifting it.

import { keyRoute } from "../api/client";
import { configMapOf, lastApply } from "../api/deployments";
import type { Deployment } from "../api/types";
import { curl, kvs, STRICT } from "../commands";
import { useApi, usePage } from "../ui/context";
import { Dialog } from "../ui/dialog";
import { Command, Name } from "../ui/parts";
import { useAction, useResource } from "../ui/resource";

interface ChoiceProps {
  prefix: string;
  hold: boolean;
  onChange: (hold: boolean) => void;
  disabled: boolean;
}

/** Offers a hold, and says what becomes of the restored values. */
export function HoldChoice({ prefix, hold, onChange, disabled }: ChoiceProps) {
  return (
    <>
      <p>
        <label class="choice">
          <input type="checkbox" checked={hold} disabled={disabled} onChange={() => onChange(!hold)} /> Hold: refuse
          deployments that bring the bad values back
        </label>
      </p>
      <p class="advice" role="status">
        Your files stay as they are.{" "}
        {hold ? "The hold ends with the first apply that has none of the bad values." : <Overwriter prefix={prefix} />}
      </p>
    </>
  );
}

function Overwriter({ prefix }: { prefix: string }) {
  const configMap = useConfigMap(prefix);
  return configMap === undefined ? (
    <>
      Revert the change there too, or the next <code>kvs apply</code> brings it back.
    </>
  ) : (
    <Name>{`KvsConfigMap ${configMap} deploys them, and will overwrite the restored values within a minute.`}</Name>
  );
}

/** The KvsConfigMap that deploys a prefix, if one is known to. */
function useConfigMap(prefix: string): string | undefined {
  const api = useApi();
  const { data } = useResource(prefix, (signal) => lastApply(api, prefix, signal));
  return data && configMapOf(data);
}

interface LiftProps {
  deployment: Deployment;
  onClose: () => void;
  onDone: () => void;
}

export function LiftDialog({ deployment: { prefix, id }, onClose, onDone }: LiftProps) {
  const { identity, notify } = usePage();
  const { api, server, who } = identity;
  const configMap = useConfigMap(prefix);
  const route = keyRoute(prefix, "_holds");
  const lift = useAction(async () => {
    await api.send(route, { method: "DELETE", query: { id } });
    notify(`The hold of ${id} is lifted`);
    onDone();
  });
  const lines = () => ({
    kvs: kvs(server, "deployment lift", [prefix, id]),
    curl: curl({
      method: "DELETE",
      url: `${server}/${route}?id=${id}`,
      headers: [STRICT],
      authenticated: who !== null,
    }),
  });
  return (
    <Dialog title={`Lift the hold of ${id}?`} onClose={onClose} submit="Lift the hold" action={lift} danger>
      <p>
        Deployments to{" "}
        <code>
          <Name>{prefix}</Name>
        </code>{" "}
        can then bring back the values that were undone or rolled back.
      </p>
      {configMap !== undefined && (
        <p class="advice">
          <Name>{`KvsConfigMap ${configMap} will do so within a minute, unless its files are corrected.`}</Name>
        </p>
      )}
      <Command lines={lines} />
    </Dialog>
  );
}
