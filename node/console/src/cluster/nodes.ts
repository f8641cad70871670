// One object for each node. `/members/` has where it is, and `/cluster` how it replicates.
import type { ClusterStatus, PeerStatus } from "../api/types";
import { count, duration, size } from "../ui/parts";
import type { Snapshot } from "./data";

export interface ClusterNode {
  id: string;
  name: string;
  isThis: boolean;
  /** `down` also if this node has not met it since it started; `unknown` while its site is not connected. */
  state: "alive" | "suspect" | "down" | "unknown" | "left" | "forgotten";
  /** Nodes become members once they have the data. */
  isMember: boolean;
  phase: string | undefined;
  address: string | undefined;
  site: string | undefined;
  zone: string | undefined;
  version: string | undefined;
  lastSeen: number | undefined;
  /** How it replicates with this node; `undefined` for this node. */
  peer: PeerStatus | undefined;
}

const PHASES: Record<string, string> = {
  unborn: "uninitialized",
  filling: "initial sync",
  "catching-up": "syncing",
};

export const isFormer = (node: ClusterNode) => node.state === "left" || node.state === "forgotten";

/** All nodes by name, with this one first and those of other sites last. */
export function nodesOf({ cluster, members, health }: Snapshot): ClusterNode[] {
  const peers = new Map(cluster?.peers.map((peer) => [peer.id, peer]));
  const known = new Map(members.map((member) => [member.id, member]));
  const thisId = cluster?.node ?? health.node_id ?? members[0]?.id;
  const ids = new Set([...(thisId === undefined ? [] : [thisId]), ...known.keys(), ...peers.keys()]);
  const nodes = [...ids].map((id): ClusterNode => {
    const [peer, member, isThis] = [peers.get(id), known.get(id), id === thisId];
    return {
      id,
      name: member?.name ?? peer?.name ?? (isThis ? cluster?.name : undefined) ?? id,
      isThis,
      state: isThis ? "alive" : stateOf(peer, member?.state, cluster),
      isMember: isThis ? cluster?.departure !== "left" : peer?.standing === "joined",
      phase: isThis ? ownPhase(cluster) : phaseName(peer?.life),
      address: member?.address,
      site: (isThis ? cluster?.site : peer?.site) ?? undefined,
      zone: member?.zone ?? undefined,
      version: member?.version,
      lastSeen: member?.last_seen,
      peer,
    };
  });
  const siteOf = (node: ClusterNode) => (node.peer?.remote && node.site) || "";
  return nodes.sort(
    (one, other) =>
      Number(other.isThis) - Number(one.isThis) ||
      siteOf(one).localeCompare(siteOf(other)) ||
      one.name.localeCompare(other.name),
  );
}

function stateOf(
  peer: PeerStatus | undefined,
  state: string | undefined,
  cluster: ClusterStatus | null,
): ClusterNode["state"] {
  if (peer?.standing === "left" || peer?.standing === "forgotten") return peer.standing;
  if (cluster?.sites?.some((site) => site.name === peer?.site && site.connection === "none")) return "unknown";
  if (state === "alive" || state === "suspect" || state === "left") return state;
  return state === undefined && peer?.reachable ? "alive" : "down";
}

const phaseName = (life: string | null | undefined) => (life ? (PHASES[life] ?? life) : undefined);

function ownPhase(cluster: ClusterStatus | null): string | undefined {
  const copied = cluster?.filled;
  return typeof copied === "number" ? `initial sync, ${Math.floor(copied * 100)} %` : phaseName(cluster?.life);
}

/** The writes of a node that have not arrived here, as far as is known. */
export function lagOf({ stream, versions_behind, bytes_behind, complete_age }: PeerStatus): string {
  const age = typeof complete_age === "number" ? duration(complete_age) : undefined;
  if (versions_behind > 0) {
    const bytes = bytes_behind ? ` (${size(bytes_behind)} or more)` : "";
    return `${count(versions_behind, "write")}${bytes}${age === undefined ? "" : `, for ${age}`}`;
  }
  if (stream === "open") return "none";
  return age === undefined ? "unknown" : `unknown for ${age}`;
}

const list = new Intl.ListFormat("en");
export const listOf = (nodes: ClusterNode[]) => list.format(nodes.map((node) => node.name));
