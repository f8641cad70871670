// The sites of the cluster, and the links of the one that serves this page.
import type { LinkStatus } from "../api/types";
import { Name } from "../ui/parts";
import { Table } from "../ui/table";
import type { Snapshot } from "./data";
import { type ClusterNode, listOf, nodesOf } from "./nodes";
import { SiteMap } from "./site_map";
import { Prose } from "./text";

export function Sites({ snapshot }: { snapshot: Snapshot }) {
  const { sites = [], links = [] } = snapshot.cluster ?? {};
  if (sites.length === 0) return null;
  const nodes = nodesOf(snapshot);
  return (
    <section class="card" aria-labelledby="sites">
      <h2 id="sites">Sites</h2>
      <SiteMap sites={sites} links={links} />
      {links.length > 0 && (
        <Table head={["Link to", "State", "Gateways"]}>
          {links.map((link) => (
            <Link key={`${link.gateway} ${link.site} ${link.address}`} link={link} nodes={nodes} />
          ))}
        </Table>
      )}
    </section>
  );
}

const Link = ({ link, nodes }: { link: LinkStatus; nodes: ClusterNode[] }) => (
  <tr>
    <th scope="row">
      {link.site ?? "an unknown site"}
      <div class="soft">{link.address ?? "incoming"}</div>
    </th>
    <td data-label="State">
      <span class={`badge ${link.up ? "good" : "bad"}`}>{link.up ? "up" : "down"}</span>
      {link.error && (
        <div class="soft network-note">
          <Prose>{link.error}</Prose>
        </div>
      )}
    </td>
    <td data-label="Gateways">
      <Name>{listOf(nodes.filter(({ id }) => id === link.gateway || id === link.remote_gateway))}</Name>
    </td>
  </tr>
);
