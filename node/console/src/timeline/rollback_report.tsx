// What a rollback will do or has done, grouped by action.

import type { RollbackItem } from "../api/types";
import { HiddenAdvice } from "../keys/hidden";
import { count, Name } from "../ui/parts";
import type { Report } from "./rollback";

const ACTIONS: [action: RollbackItem["action"], planned: string, done?: string][] = [
  ["change", "To change back", "Changed back"],
  ["restore", "To restore", "Restored"],
  ["delete", "To delete", "Deleted"],
  ["unknown", "Left alone, because this node does not know the old value"],
  ["refused", "Left alone, because permissions or a schema forbid the write"],
  ["changed", "Left alone, because of a write after the preview began"],
  ["expired", "Left alone, because the old value has expired"],
];

/** Longer lists begin closed, so that all totals are in view. */
const OPEN_UP_TO = 10;

export function RollbackReport({ report: { actions, warnings, hidden }, isDone }: { report: Report; isDone: boolean }) {
  return (
    <div class="rollback-report">
      {warnings.map((warning) => (
        <p key={warning} class="advice">
          Warning: {warning}
        </p>
      ))}
      <HiddenAdvice exist={hidden} effect={isDone ? "were not rolled back" : "will not be rolled back"} />
      {ACTIONS.map(([action, planned, done = planned]) => {
        const { total = 0, first = [] } = actions[action] ?? {};
        if (total === 0) return null;
        return (
          <details key={action} open={total <= OPEN_UP_TO}>
            <summary>
              {isDone ? done : planned}: <strong>{count(total, "key")}</strong>
            </summary>
            <ul>
              {first.map(({ key, metadata, reason }) => (
                <li key={`${key} ${metadata}`}>
                  <code>
                    <Name>{key}</Name>
                  </code>
                  {metadata && " (metadata)"}
                  {reason && (
                    <div class="soft">
                      <Name>{reason}</Name>
                    </div>
                  )}
                </li>
              ))}
              {total > first.length && <li class="soft">and {count(total - first.length, "more key")}</li>}
            </ul>
          </details>
        );
      })}
    </div>
  );
}
