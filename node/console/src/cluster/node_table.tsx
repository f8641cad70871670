// All nodes, as the one that serves this page sees them.
import type { ComponentChildren } from "preact";
import { count, Name, Time } from "../ui/parts";
import { Table } from "../ui/table";
import type { Snapshot } from "./data";
import { type ClusterNode, isFormer, lagOf, listOf, nodesOf } from "./nodes";
import { DocsReference, Prose } from "./text";

/** Columns about another node. */
const REPLICATION = ["Behind", "In sync", "Clock", "Last repair"];

export function NodeTable({ snapshot }: { snapshot: Snapshot }) {
  const nodes = nodesOf(snapshot);
  const left = nodes.filter((node) => node.state === "left");
  const removed = nodes.filter((node) => node.state === "forgotten");
  return (
    <section class="card" aria-labelledby="nodes">
      <h2 id="nodes">Nodes</h2>
      <Table class="nodes" head={["Node", "State", ...(nodes.length > 1 ? REPLICATION : [])]}>
        {nodes
          .filter((node) => !isFormer(node))
          .map((node) => (
            <Row key={node.id} node={node} />
          ))}
      </Table>
      {left.length > 0 && (
        <p class="soft">
          Left the cluster: <Name>{listOf(left)}</Name>
        </p>
      )}
      {removed.length > 0 && (
        <p class="soft">
          Removed from the cluster: <Name>{listOf(removed)}</Name>
        </p>
      )}
      {snapshot.cluster === null && (
        <p class="soft">
          This node runs without a cluster (<code>clustering_enabled: false</code>), so a backup is the only other copy
          of its data. <DocsReference page="operate/linux.md#form-a-cluster">Form a cluster</DocsReference>
        </p>
      )}
    </section>
  );
}

function Row({ node }: { node: ClusterNode }) {
  const { peer } = node;
  return (
    <tr>
      <th scope="row">
        <Name>{node.name}</Name> {node.isThis && <span class="badge">serves this page</span>}
        <div class="soft">
          {[
            node.site && `site ${node.site}`,
            node.address,
            node.zone && `zone ${node.zone}`,
            node.version && `version ${node.version}`,
          ]
            .filter((part) => part)
            .join(" · ")}
        </div>
      </th>
      <Cell label="State">
        <State node={node} />
      </Cell>
      {peer !== undefined && (
        <>
          <Cell label="Behind">{peer.remote ? "as its site" : lagOf(peer)}</Cell>
          {/* The age is right even if the clocks of browser and node differ. */}
          <Cell label="In sync">
            {typeof peer.agreed_age === "number" ? <Time at={Date.now() - peer.agreed_age} /> : "unknown"}
          </Cell>
          <Cell label="Clock">{clock(peer.reachable ? peer.clock_offset : undefined)}</Cell>
          <Cell label="Last repair">
            {peer.last_repair ? (
              <>
                {count(peer.last_repair.differing, "record")}, <Time at={peer.last_repair.at} />
              </>
            ) : (
              "none"
            )}
          </Cell>
        </>
      )}
      {peer === undefined && <td colSpan={REPLICATION.length} class="unused" />}
    </tr>
  );
}

const Cell = ({ label, children }: { label: string; children: ComponentChildren }) => (
  <td data-label={label}>{children}</td>
);

const BADGES = { alive: "good", suspect: "warn", down: "bad", unknown: "", left: "", forgotten: "" };

function State({ node }: { node: ClusterNode }) {
  const { peer, phase, state } = node;
  return (
    <>
      <span class={`badge ${BADGES[state]}`}>{state}</span> {state !== "down" && state !== "unknown" && phase}
      {state === "unknown" && <div class="soft">its site is not connected</div>}
      {!node.isMember && <div class="soft">not a member yet</div>}
      {state === "down" && node.lastSeen !== undefined && (
        <div class="soft">
          last seen <Time at={node.lastSeen} />
        </div>
      )}
      {peer?.refusal && (
        <div class="refusal">
          Does not replicate: <Prose>{peer.refusal}</Prose>
        </div>
      )}
      {peer?.note && !peer.refusal && (
        <div class="soft network-note">
          <Prose>{peer.note}</Prose>
        </div>
      )}
    </>
  );
}

function clock(offset: number | null | undefined): string {
  if (typeof offset !== "number") return "unknown";
  return `${offset > 0 ? "+" : ""}${offset.toLocaleString("en")} ms`;
}
