// An older version of a key beside the current one, and the way back to it.
import { keyRoute } from "../api/client";
import { curl, kvs, STRICT } from "../commands";
import { SideBySide } from "../differences/side_by_side";
import { usePage } from "../ui/context";
import { Dialog } from "../ui/dialog";
import { Command, Failure, Loading } from "../ui/parts";
import { useAction, useResource } from "../ui/resource";
import { ManagedWarning } from "./managed";
import { readValue, type Value } from "./value";

export interface CompareProps {
  path: string;
  /** An older version. */
  version: string;
  now: Value | null;
}

/** An older version beside the current value. */
export function Compare({ path, version, now }: CompareProps) {
  const { identity } = usePage();
  const old = useResource(`${path} ${version}`, (signal) =>
    readValue(identity.api, path, signal, { revision: version }),
  );
  if (old.data === undefined) return old.error === undefined ? <Loading /> : <Failure error={old.error} />;
  return <SideBySide path={path} old={old.data} now={now} />;
}

interface RestoreProps extends CompareProps {
  onClose: () => void;
  onDone: () => void;
}

export function RestoreVersion({ path, version, now, onClose, onDone }: RestoreProps) {
  const { identity, notify } = usePage();
  const restore = useAction(async () => {
    const headers = now === null ? {} : { "if-match": `"${now.uuid}"` };
    await identity.api.send(keyRoute(path, "_restore"), { method: "POST", json: { uuid: version }, headers });
    notify("Restored");
    onDone();
  });
  const lines = () => ({
    kvs: kvs(identity.server, "restore", [path, version], now === null ? [] : [["--if-match", now.uuid]]),
    curl: curl({
      method: "POST",
      url: `${identity.server}/${keyRoute(path, "_restore")}`,
      headers: ["content-type: application/json", ...(now === null ? [] : [`if-match: "${now.uuid}"`]), STRICT],
      body: JSON.stringify({ uuid: version }),
      authenticated: identity.who !== null,
    }),
  });
  return (
    <Dialog title="Restore this version?" onClose={onClose} submit="Restore" action={restore} wide>
      <p>Left is what comes back, right is what is there now{now === null && ": nothing"}. It becomes a new version.</p>
      <ManagedWarning keys={[path]} />
      <Compare path={path} version={version} now={now} />
      <Command lines={lines} />
    </Dialog>
  );
}
