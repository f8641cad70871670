// What administrators can do here. Draining and leaving are for the command line, where upgrades are done.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { usePage } from "../ui/context";
import { Command, type CommandLines, Failure, Name } from "../ui/parts";
import { useAction } from "../ui/resource";
import { type Call, commandLines } from "./commands";
import { compareLines, compareNow } from "./compare";
import { mayAdminister, type Snapshot } from "./data";
import { ForgetDialog } from "./forget";
import { ModeDialog } from "./mode";
import { type ClusterNode, nodesOf } from "./nodes";

interface Props {
  snapshot: Snapshot;
  reload: () => void;
}

export function Actions({ snapshot, reload }: Props) {
  const { identity } = usePage();
  if (!mayAdminister(identity, "admin:cluster:update", snapshot)) return null;
  const others = nodesOf(snapshot).filter((node) => node.isMember && !node.isThis);
  return (
    <section class="card" aria-labelledby="actions">
      <h2 id="actions">Actions</h2>
      <div class="actions">
        {others.some((node) => node.state !== "down" && node.state !== "unknown") && <Compare reload={reload} />}
        <Mode snapshot={snapshot} reload={reload} />
        {others
          .filter((node) => node.state === "down")
          .map((node) => (
            <Forget key={node.id} node={node} reload={reload} />
          ))}
      </div>
    </section>
  );
}

interface ActionProps {
  button: ComponentChildren;
  /** What it does. */
  children: ComponentChildren;
  lines: () => CommandLines;
  dialog?: ComponentChildren;
}

/** An action, with the commands that do the same. */
function Entry({ button, children, lines, dialog }: ActionProps) {
  return (
    <div class="row">
      {button}
      <span class="what">{children}</span>
      <Command lines={lines} />
      {dialog}
    </div>
  );
}

function Compare({ reload }: { reload: () => void }) {
  const { identity, notify } = usePage();
  const compare = useAction(async () => {
    notify(await compareNow(identity.api));
    reload();
  });
  // Not `disabled`, which would take the focus from those who use a keyboard.
  const button = (
    <button type="button" onClick={compare.run} aria-disabled={compare.running}>
      {compare.running ? "Comparing…" : "Compare now"}
    </button>
  );
  return (
    <Entry button={button} lines={() => compareLines(identity)}>
      Compares the data of this node with the others, and repairs differences. Nodes also do this by themselves.
      <Failure error={compare.error} />
    </Entry>
  );
}

function Mode({ snapshot: { health, cluster }, reload }: Props) {
  const { identity } = usePage();
  const [asks, setAsks] = useState(false);
  const isRefusing = health.mode === "read_only" || health.status === "draining";
  const mode = isRefusing ? "normal" : "read_only";
  if (cluster?.departure || health.mode === "syncing") return null;
  const button = (
    <button type="button" onClick={() => setAsks(true)}>
      {isRefusing ? "Accept writes…" : "Make read-only…"}
    </button>
  );
  const call: Call = { method: "POST", path: "cluster/mode", json: { mode } };
  const dialog = asks && <ModeDialog mode={mode} onClose={() => setAsks(false)} reload={reload} />;
  return (
    <Entry button={button} lines={() => commandLines(identity, ["cluster mode", mode], call)} dialog={dialog}>
      {isRefusing
        ? "Clients can write to this node again."
        : "Clients can then read from this node, but not write to it."}
    </Entry>
  );
}

function Forget({ node, reload }: { node: ClusterNode; reload: () => void }) {
  const { identity } = usePage();
  const [asks, setAsks] = useState(false);
  const button = (
    <button type="button" class="danger" onClick={() => setAsks(true)}>
      Remove <Name>{node.name}</Name>…
    </button>
  );
  const call: Call = { method: "POST", path: "cluster/forget", json: { node: node.id } };
  const dialog = asks && <ForgetDialog node={node} onClose={() => setAsks(false)} reload={reload} />;
  return (
    <Entry button={button} lines={() => commandLines(identity, ["cluster remove", node.id], call)} dialog={dialog}>
      Only if it is lost for good. A node that is only stopped returns by itself when it is started.
    </Entry>
  );
}
