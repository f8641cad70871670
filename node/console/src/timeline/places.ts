// Who has confirmed a deployment, and who has not.
import type { Delivery } from "../api/types";

export interface Place {
  name: string;
  delivered: boolean;
  /** What is known about a place that lacks the deployment. */
  remark: string;
}

/** The nodes of a site, all nodes of a cluster without sites, or the edges. */
export interface Group {
  title: string;
  total: number;
  lacking: Place[];
}

export function groupsOf({ nodes, edges }: Pick<Delivery, "nodes" | "edges">): Group[] {
  const sites = [...new Set(nodes.map(({ site }) => site))].sort();
  const ofSites = sites.map((site) =>
    group(
      site ? `Site ${site}` : "Nodes",
      nodes
        .filter((node) => node.site === site)
        .map((node) => place(node.name, node, node.reachable ? null : "not reachable")),
    ),
  );
  const ofEdges = edges.map((edge) =>
    place(edge.machine ? `${edge.name} (${edge.machine})` : edge.name, edge, edge.reason),
  );
  return edges.length === 0 ? ofSites : [...ofSites, group("Edges", ofEdges)];
}

const group = (title: string, places: Place[]): Group => ({
  title,
  total: places.length,
  lacking: places.filter(({ delivered }) => !delivered),
});

function place(
  name: string,
  receipt: { delivered: boolean; confirmed?: string | null },
  reason?: string | null,
): Place {
  const last = receipt.confirmed ? `last confirmed ${receipt.confirmed}` : "has confirmed no deployment";
  return { name, delivered: receipt.delivered, remark: reason ? `${reason}; ${last}` : last };
}
