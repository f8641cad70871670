// The result of a roll call, in the words of `kvs instances`.
import { Fragment } from "preact";
import type { Instance, RollCall, UserInstances } from "../api/types";
import { formatMoment } from "../timeline/moment";
import { count, duration, Name } from "../ui/parts";
import { Table } from "../ui/table";

const STATES: Record<Instance["state"], [tone: string, title: string]> = {
  refusing: ["bad", "refusing"],
  failed: ["bad", "failed to start"],
  busy: ["warn", "busy"],
  running: ["good", "running"],
  unknown: ["", "unknown"],
};

const REASONS: Record<Exclude<Instance["reason"], "invalid" | null | undefined>, string> = {
  callback: "its callback has failed or refused the values",
  template: "a template has failed",
  check: "its --check has failed",
  reload: "its --exec has failed",
  target: "its file or object cannot be written",
  program: "its program has failed",
  other: "its log has the reason",
};

/** The nodes that the warning names. */
const NAMED = 10;

/** `at` is the start of the roll call, in Unix milliseconds. */
export function InstanceList({ found: { prefix, nodes, users }, at }: { found: RollCall; at: number }) {
  const all = Object.entries(users);
  return (
    <>
      <LackingNodes nodes={nodes.filter(({ uptime }) => typeof uptime !== "number")} />
      {all.length === 0 ? (
        <p>
          No instance follows <Name>{prefix}</Name>.
        </p>
      ) : (
        <Table class="stack" head={["User", "Name", "Reads", "State"]}>
          {all.map(([user, instances]) => (
            <Rows key={user} user={user} all={instances} at={at} />
          ))}
        </Table>
      )}
      <p class="soft">Plain reads are not listed.</p>
    </>
  );
}

function LackingNodes({ nodes }: { nodes: RollCall["nodes"] }) {
  if (nodes.length === 0) return null;
  return (
    <div class="advice">
      There is no response from {count(nodes.length, "node")}, so the list may lack instances.
      <ul>
        {nodes.slice(0, NAMED).map(({ name, reachable }) => (
          <li key={name}>
            <Name>{name}</Name> {reachable ? "lags behind." : "cannot be reached."}
          </li>
        ))}
      </ul>
    </div>
  );
}

function Rows({ user, all, at }: { user: string; all: UserInstances; at: number }) {
  const rest = unlisted(all);
  const userCell = (
    <td data-label="User">
      <Name>{user}</Name>
    </td>
  );
  return (
    <>
      {all.instances.map((instance, index) => (
        // Several instances can have the same name.
        <tr key={index}>
          {userCell}
          <td data-label="Name">{instance.name === "" ? "–" : <Name>{instance.name}</Name>}</td>
          <td data-label="Reads">
            <Prefixes prefixes={instance.prefixes} />
          </td>
          <td data-label="State">
            <State instance={instance} at={at} />
          </td>
        </tr>
      ))}
      {rest !== "" && (
        <tr>
          {userCell}
          <td colSpan={2} />
          <td data-label="State">{rest}</td>
        </tr>
      )}
    </>
  );
}

const Prefixes = ({ prefixes }: { prefixes: string[] }) => (
  <span>
    {prefixes.map((prefix, index) => (
      <Fragment key={prefix}>
        {index > 0 && ", "}
        {prefix === "" ? "the root" : <Name>{prefix}</Name>}
      </Fragment>
    ))}
  </span>
);

function State({ instance, at }: { instance: Instance; at: number }) {
  const { state, reason, path, age } = instance;
  // A node of a later release may report further states and reasons.
  const [tone, title] = STATES[state] ?? STATES.unknown;
  const keptSince = state === "refusing" && reason === "invalid" && typeof age === "number" && Math.max(0, at - age);
  return (
    <span>
      <span class={`badge ${tone}`}>{title}</span>
      {state === "failed" && ` ${duration(age ?? 0)} ago:`}
      {(state === "refusing" || state === "failed") &&
        (reason === "invalid" ? (
          <> {path ? <Name>{path}</Name> : "the content"} is invalid</>
        ) : (
          ` ${REASONS[reason ?? "other"] ?? REASONS.other}`
        ))}
      {keptSince !== false && `; keeps the values of ${formatMoment(keptSince).slice(0, -4)}`}
    </span>
  );
}

/** The instances that were counted, but have no row. */
function unlisted(all: UserInstances): string {
  const more = Object.entries(STATES).map(([state, [, title]]): [number, string] => [
    all[state as Instance["state"]] - all.instances.filter((instance) => instance.state === state).length,
    `more ${title}`,
  ]);
  return [...more, [all.silent, "did not answer"] as const]
    .flatMap(([number, text]) => (number > 0 ? `${number.toLocaleString("en")} ${text}` : []))
    .join(", ");
}
