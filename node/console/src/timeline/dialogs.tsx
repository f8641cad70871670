// The dialogs of the timeline. They stay open when the entry that opened them is loaded again.
import { keyRoute } from "../api/client";
import type { Deployment } from "../api/types";
import { curl, kvs } from "../commands";
import type { Identity } from "../identity";
import { Compare, type CompareProps, RestoreVersion } from "../keys/restore";
import type { Value } from "../keys/value";
import { usePage } from "../ui/context";
import { Dialog } from "../ui/dialog";
import { Command } from "../ui/parts";
import { ChangeSides } from "./change";
import { DeliveryDialog } from "./delivery";
import type { Change, Reversal } from "./deployment";
import type { Write } from "./entries";
import { LiftDialog } from "./holds";
import { ReversalDialog } from "./reversal_dialog";
import type { Target } from "./rollback";
import { RollbackDialog } from "./rollback_dialog";
import { WriteDialog } from "./write_difference";

export type Opened =
  | { kind: "write"; write: Write }
  | { kind: "change"; change: Change }
  | { kind: "since" | "restore-version"; uuid: string }
  | { kind: "time"; target: Partial<Target> }
  | { kind: "delivery" | "lift"; deployment: Deployment }
  | { kind: "reversal"; reversal: Reversal; deployment: Deployment };

interface Props {
  opened: Opened;
  path: string;
  now: Value | null;
  open: (opened: Opened | undefined) => void;
  onChange: () => void;
}

export function OpenedDialog({ opened, path, now, open, onChange }: Props) {
  const { identity } = usePage();
  const onClose = () => open(undefined);
  const onDone = () => {
    onClose();
    onChange();
  };
  switch (opened.kind) {
    case "write":
      return <WriteDialog write={opened.write} onClose={onClose} />;
    case "change":
      return (
        <Dialog title="Before and after this change" onClose={onClose} wide>
          <ChangeSides change={opened.change} byMode />
        </Dialog>
      );
    case "since":
      return (
        <Dialog title="What has changed since this version" onClose={onClose} wide>
          <Compare path={path} version={opened.uuid} now={now} />
          <Command lines={() => compareLines(identity, { path, version: opened.uuid, now })} />
        </Dialog>
      );
    case "restore-version":
      return <RestoreVersion path={path} version={opened.uuid} now={now} onClose={onClose} onDone={onDone} />;
    case "time":
      return (
        <RollbackDialog
          key={opened.target.to}
          path={path}
          initial={opened.target}
          onUndo={(target) => open({ kind: "time", target })}
          onClose={onClose}
          onChange={onChange}
        />
      );
    case "delivery":
      return <DeliveryDialog deployment={opened.deployment} onClose={onClose} />;
    case "lift":
      return <LiftDialog deployment={opened.deployment} onClose={onClose} onDone={onDone} />;
    case "reversal":
      return <ReversalDialog {...opened} onClose={onClose} onChange={onChange} />;
  }
}

function compareLines({ server, who }: Identity, { path, version, now }: CompareProps) {
  const read = (query: string) => curl({ url: `${server}/${keyRoute(path)}?${query}`, authenticated: who !== null });
  const old = read(`raw&revision=${version}`);
  // Of a deleted key, there is only the old value.
  if (now === null) return { kvs: kvs(server, "get", [path], [["--revision", version]]), curl: old };
  const steps = [
    `folder=$(mktemp -d) && trap 'rm -r "$folder"' EXIT`,
    `${old} > "$folder/old"`,
    `${read("raw")} > "$folder/current"`,
    // 1 only means that they differ.
    '{ diff "$folder/old" "$folder/current" || [ $? = 1 ]; }',
  ];
  return { kvs: kvs(server, "diff", [path], [["--revision", version]]), curl: `(${steps.join(" && ")})` };
}
