// What an edge knows about its own mirror.

import type { EdgePrefix, EdgeStatus } from "../api/types";
import { placeLink } from "../router";
import { Name, Time } from "../ui/parts";
import { Table } from "../ui/table";
import { Events } from "./events";

const BADGES: Record<EdgePrefix["state"], string> = { occupied: "bad", copying: "warn", copied: "good" };
const HEAD = ["Prefix", "Direction", "State", "Last compared", "Error"];

export const OwnStatus = ({ status }: { status: EdgeStatus }) => (
  <section class="card" aria-labelledby="own-edge">
    <h2 id="own-edge">
      This store is the edge <Name>{status.name}</Name>
    </h2>
    {status.error && (
      <div class="failure" role="alert">
        <Name>{status.error}</Name>
      </div>
    )}
    <dl class="facts">
      <dt>Hub</dt>
      <dd>
        <Name>{status.hub.join(", ")}</Name>
      </dd>
      <dt>Last contact</dt>
      <dd>
        <Time at={status.last_contact} />
      </dd>
      <dt>Pending writes</dt>
      <dd>{status.pending_writes.toLocaleString("en")}</dd>
    </dl>
    <Table class="stack" head={HEAD}>
      {status.prefixes.map((prefix) => (
        <Row key={prefix.prefix} {...prefix} />
      ))}
    </Table>
    {status.refused.length > 0 && (
      <>
        <h3>Keys that were refused</h3>
        <ul>
          {status.refused.map(({ key, reason }) => (
            <li key={key}>
              <KeyLink path={key} />: <Name>{reason}</Name>
            </li>
          ))}
        </ul>
      </>
    )}
    <Events events={status.events} isOpen />
  </section>
);

const Row = ({ prefix, direction, state, last_compared, error }: EdgePrefix) => (
  <tr>
    <td>
      <KeyLink path={prefix} />
    </td>
    <td data-label="Direction">{direction === "pull" ? "from the hub" : "to the hub"}</td>
    <td data-label="State">
      <span class={`badge ${error ? "bad" : BADGES[state]}`}>{state}</span>
    </td>
    <td data-label="Last compared">
      <Time at={last_compared} />
    </td>
    <td class="report">{error && <Name>{error}</Name>}</td>
  </tr>
);

const KeyLink = ({ path }: { path: string }) => (
  <a href={placeLink("keys", path)}>
    <Name>{path}</Name>
  </a>
);
