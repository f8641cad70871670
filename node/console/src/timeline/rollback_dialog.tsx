// Rolling a prefix back: the choice of a time, the preview, and the result.
import { useEffect, useState } from "preact/hooks";
import { ManagedWarning } from "../keys/managed";
import { usePage } from "../ui/context";
import { Dialog } from "../ui/dialog";
import { Command, count, Failure, Name, Progress } from "../ui/parts";
import { pause, TYPING } from "../ui/pause";
import { useAction, useResource } from "../ui/resource";
import { formatMoment } from "./moment";
import { MomentField } from "./moment_field";
import { type Report, requestRollback, rollbackLines, type Target, totalOf, writesOf } from "./rollback";
import { RollbackReport } from "./rollback_report";

interface Props {
  path: string;
  initial: Partial<Target>;
  onClose: () => void;
  /** Called once keys may have changed, also after an interruption. */
  onChange: () => void;
  onUndo: (target: Target) => void;
}

export function RollbackDialog({ path, initial, onClose, onChange, onUndo }: Props) {
  const { identity, notify } = usePage();
  const [to, setTo] = useState(initial.to);
  const [metadata, setMetadata] = useState(initial.metadata ?? false);
  const [progress, setProgress] = useState<Report>();
  const [result, setResult] = useState<Report>();
  const [closed] = useState(() => new AbortController());
  useEffect(() => () => closed.abort(), [closed]);
  const { data: preview, error } = useResource(`${to} ${metadata}`, async (signal) => {
    setProgress(undefined);
    if (to === undefined) return undefined;
    await pause(TYPING, signal);
    return requestRollback(identity.api, "GET", { path, to, metadata }, signal, setProgress);
  });
  const perform = useAction(async () => {
    if (preview === undefined) return;
    setProgress(undefined);
    try {
      setResult(await requestRollback(identity.api, "POST", preview.rollback, closed.signal, setProgress));
    } finally {
      if (closed.signal.aborted) notify("The rollback was interrupted. Repeat it to roll back the remaining keys.");
      onChange();
    }
  });
  if (result !== undefined) return <Result report={result} onClose={onClose} onUndo={onUndo} />;
  const writes = writesOf(preview);
  return (
    <Dialog
      title="Roll back"
      onClose={onClose}
      submit={writes === 0 ? "Roll back" : `Roll back ${count(writes, "key")}`}
      action={perform}
      disabled={writes === 0}
      danger
    >
      <p>
        All keys{" "}
        {path === "" ? (
          "of the store"
        ) : (
          <>
            at and below{" "}
            <code>
              <Name>{path}</Name>
            </code>
          </>
        )}{" "}
        get the values that they had at this time. Keys that were created later are deleted.
      </p>
      <ManagedWarning keys={[path]} recursive />
      <fieldset class="rollback-target" disabled={perform.running}>
        <MomentField label="Time" at={to} onChange={setTo} />
        <label class="choice">
          <input type="checkbox" checked={metadata} onChange={() => setMetadata(!metadata)} /> Also roll back metadata,
          such as permissions
        </label>
      </fieldset>
      <Failure error={error} />
      {to !== undefined && preview === undefined && error === undefined && (
        <p class="loading">Loading… The preview has {count(writesOf(progress), "key")} so far.</p>
      )}
      {preview !== undefined && (
        <>
          {writes === 0 && <p role="status">A rollback to this time would change nothing.</p>}
          <RollbackReport report={preview} isDone={false} />
          <Command lines={() => rollbackLines(identity, preview.rollback)} />
        </>
      )}
      {perform.running && <Progress done={writesOf(progress)} all={writes} />}
      {perform.error !== undefined && (
        <p class="advice">Some keys may be rolled back already. It is safe to repeat the rollback.</p>
      )}
    </Dialog>
  );
}

function Result({ report, onClose, onUndo }: { report: Report } & Pick<Props, "onClose" | "onUndo">) {
  const { until, metadata } = report.rollback;
  const left = totalOf(report, ["unknown", "refused", "changed"]);
  const except = [left > 0 && count(left, "key"), report.hidden && "keys that you may not read"].filter(Boolean);
  return (
    <Dialog
      title={except.length === 0 ? "Rolled back" : `Rolled back, except for ${except.join(" and ")}`}
      onClose={onClose}
    >
      <RollbackReport report={report} isDone />
      <p>A rollback to {formatMoment(until)} undoes this one, and all other changes here since then.</p>
      <button type="button" onClick={() => onUndo({ to: until, metadata })}>
        Undo…
      </button>
    </Dialog>
  );
}
