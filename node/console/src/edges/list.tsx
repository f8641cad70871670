// The edges of a hub. An edge may be stolen, so its texts are never formatted as commands or links.
import { useState } from "preact/hooks";
import type { Edge } from "../api/types";
import { PAGE } from "../ui/pages";
import { Empty, Name, Time } from "../ui/parts";
import { Table } from "../ui/table";
import { Events } from "./events";

/** The badge of each state, in the order of the list. */
const BADGES: Record<Edge["state"], string> = { failing: "bad", silent: "warn", invited: "", ok: "good", disabled: "" };
const HEAD = ["Edge", "State", "Last contact", "Pending writes", "Pulls", "Pushes", "Reported by the edge"];

const matches = ({ name, machine, state, error, pull, push }: Edge, search: string) =>
  [name, machine, state, error, ...pull, ...push].join(" ").toLowerCase().includes(search.trim().toLowerCase());

export function EdgeList({ edges }: { edges: Edge[] }) {
  const [search, setSearch] = useState("");
  const [most, setMost] = useState(PAGE);
  const groups = Object.entries(BADGES)
    .map(([state, badge]) => ({ state, badge, members: edges.filter((edge) => edge.state === state) }))
    .filter(({ members }) => members.length > 0);
  const found = groups.flatMap(({ members }) => members).filter((edge) => matches(edge, search));
  return (
    <section class="card" aria-labelledby="edge-list">
      <div class="row">
        <h2 id="edge-list">Edges of this store</h2>
        {groups.map(({ state, badge, members }) => (
          <span key={state} class={`badge ${badge}`}>
            {members.length.toLocaleString("en")} {state}
          </span>
        ))}
        <input
          type="search"
          class="end"
          aria-label="Filter edges"
          placeholder="Name, state, prefix or error"
          value={search}
          onInput={(event) => setSearch(event.currentTarget.value)}
        />
      </div>
      <p class="soft">Edges report every 5 minutes. An edge is silent after 11 minutes without a report.</p>
      {found.length === 0 ? (
        <Empty>No edge matches the filter.</Empty>
      ) : (
        <Table class="stack" head={HEAD}>
          {found.slice(0, most).map((edge) => (
            <Row key={`${edge.name} ${edge.machine}`} edge={edge} />
          ))}
        </Table>
      )}
      {found.length > most && (
        <button type="button" onClick={() => setMost(most + PAGE)}>
          Show more
        </button>
      )}
    </section>
  );
}

const Row = ({ edge }: { edge: Edge }) => (
  <tr>
    <td>
      <Name>{edge.name}</Name>
      {edge.machine && (
        <div class="soft">
          <Name>{edge.machine}</Name>
        </div>
      )}
    </td>
    <td data-label="State">
      <span class={`badge ${BADGES[edge.state]}`}>{edge.state}</span>
    </td>
    <td data-label="Last contact">
      <Time at={edge.last_contact} />
    </td>
    <td data-label="Pending writes">{edge.pending_writes.toLocaleString("en")}</td>
    <td data-label="Pulls">
      <Name>{edge.pull.join(", ")}</Name>
    </td>
    <td data-label="Pushes">
      <Name>{edge.push.join(", ")}</Name>
    </td>
    <td class="report">
      {edge.error && <Name>{edge.error}</Name>}
      <Events events={edge.events} />
    </td>
  </tr>
);
