// The edges of a hub.
import { useState } from "preact/hooks";
import type { Edge } from "../api/types";
import { curlPages } from "../commands";
import { usePage } from "../ui/context";
import { PAGE } from "../ui/pages";
import { Command, count, Empty } from "../ui/parts";
import { Table } from "../ui/table";
import { type Filter, listCommand, NO_FILTER, select } from "./filter";
import { FilterFields } from "./filter_fields";
import { HEAD, Row } from "./row";
import { STATES } from "./states";

export function EdgeList({ edges }: { edges: Edge[] }) {
  const { server, who } = usePage().identity;
  const [filter, setFilter] = useState(NO_FILTER);
  const [most, setMost] = useState(PAGE);
  const found = select(edges, filter).sort((one, other) => STATES.indexOf(one.state) - STATES.indexOf(other.state));
  const changeFilter = (change: Partial<Filter>) => {
    setFilter({ ...filter, ...change });
    setMost(PAGE);
  };
  const lines = () => ({
    kvs: listCommand(server, filter),
    curl: curlPages({ url: `${server}/api/edges`, authenticated: who !== null }),
  });
  return (
    <section class="card" aria-labelledby="edge-list">
      <h2 id="edge-list">Edges of this store</h2>
      <p class="soft">
        Edges report every 5 minutes. An edge is silent after 11 minutes without a report, and outdated until it
        confirms its prefixes and the hub's addresses and authorities.
      </p>
      <FilterFields edges={edges} filter={filter} onChange={changeFilter} />
      <div class="row">
        <span role="status">
          {found.length.toLocaleString("en")} of {count(edges.length, "edge")}
        </span>
        <button type="button" class="quiet" onClick={() => changeFilter(NO_FILTER)}>
          Clear filters
        </button>
        <Command lines={lines} />
        <small class="soft command-note">
          {filter.error !== "" && "kvs does not filter by error. "}curl lists all edges.
        </small>
      </div>
      {found.length === 0 ? (
        <Empty>No edge matches the filter.</Empty>
      ) : (
        <Table class="stack fleet" head={HEAD}>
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
