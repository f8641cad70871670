// The newest entries of this node's audit log.
import { userNames } from "../accounts/user_names";
import { usePage } from "../ui/context";
import { Command, Name, Time } from "../ui/parts";
import { useResource } from "../ui/resource";
import { Table } from "../ui/table";
import { callerOf, eventOf, type Group, groupsOf } from "./audit_entries";
import { commandLines } from "./commands";
import { type AuditLog, auditPath } from "./data";
import { useFirst } from "./first";
import type { ClusterNode } from "./nodes";
import { DocsReference, Prose } from "./text";

/** Rows that are shown at first. */
const MOST = 10;
const OUTCOMES: Record<string, string> = { done: "", refused: "warn", failed: "bad" };

export function AuditList({ log: { head, entries }, nodes }: { log: AuditLog; nodes: ClusterNode[] }) {
  const { identity } = usePage();
  const path = auditPath(head);
  const from = path.replace(/.*=/, "");
  const users = useResource("users", (signal) => userNames(identity, signal));
  const [groups, more] = useFirst(groupsOf(entries), MOST, "rows");
  const names = new Map([...nodes.map((node): [string, string] => [node.id, node.name]), ...(users.data ?? [])]);
  return (
    <section class="card" aria-labelledby="audit">
      <h2 id="audit">Audit log</h2>
      <p class="soft">
        What this node recorded last; <code>kvs audit list</code> has the logs of all nodes. To prove that nobody
        altered the log, run{" "}
        <DocsReference page="operate/audit.md#verify-it">
          <code>kvs audit verify</code>
        </DocsReference>
        .
      </p>
      <Entries groups={groups} names={names} />
      {more}
      <Command lines={() => commandLines(identity, [`audit list --from ${from}`], { method: "GET", path })} />
    </section>
  );
}

function Entries({ groups, names }: { groups: Group[]; names: Map<string, string> }) {
  return (
    <Table class="stacked" head={["When", "Who", "What", "Result"]}>
      {groups.map(({ newest, count }) => (
        <tr key={newest.sequence}>
          <td>
            <Time at={newest.time} />
          </td>
          <td>
            <Name>{callerOf(newest.subject, names)}</Name>
          </td>
          <td>
            <Prose>{eventOf(newest)}</Prose>
            {count > 1 && <span class="soft"> · {count} times</span>}
          </td>
          <td>
            <span class={`badge ${OUTCOMES[newest.outcome] ?? ""}`}>{newest.outcome}</span>
          </td>
        </tr>
      ))}
    </Table>
  );
}
