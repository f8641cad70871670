// What is wrong, and what to do: docs/troubleshooting.md in short.
import { count, duration, size } from "../ui/parts";
import type { Snapshot } from "./data";
import { type ClusterNode, isFormer, listOf, nodesOf } from "./nodes";

export type Severity = "critical" | "warning" | "note";

/** Its sentences have code between backticks. They name no ages, since screen readers read each change of them. */
export interface Finding {
  severity: Severity;
  what: string;
  advice: string;
  /** The section of the docs. */
  docs: string;
}

const SEVERITIES: Severity[] = ["critical", "warning", "note"];

/** The limits of charts/kvs-operator/files/alerts.yaml, in milliseconds. */
const CLOCK_DIFFERENCE = 5_000;
const SITE_LAG = 60_000;
export const OUT_OF_SYNC = 300_000;

/** All findings, worst first. */
export function findingsOf(snapshot: Snapshot): Finding[] {
  const nodes = nodesOf(snapshot);
  const findings = [
    ...aboutThisNode(snapshot),
    ...aboutStores(snapshot, nodes),
    ...aboutDisk(snapshot),
    ...aboutSites(snapshot),
    ...aboutUnreachable(snapshot, nodes),
    ...nodes
      .filter((node) => node.peer?.reachable && !node.peer.founded_apart && !isFormer(node))
      .flatMap((node) => [...aboutPeer(node, snapshot)]),
    ...aboutAudit(snapshot, nodes),
    ...aboutBackups(snapshot),
  ];
  return findings.sort((one, other) => SEVERITIES.indexOf(one.severity) - SEVERITIES.indexOf(other.severity));
}

function* aboutThisNode({ cluster, health }: Snapshot): Generator<Finding> {
  if (cluster?.twin) {
    yield {
      severity: "critical",
      what: "Two processes run with the id of this node, and both refuse writes",
      advice: `The other one is ${cluster.twin}. Stop the copy, and the original accepts writes again within seconds. After \`kvs reset-identity\` the copy can join as a new node.`,
      docs: "troubleshooting.md#requests-get-503",
    };
  }
  if (cluster && cluster.clock_ahead > CLOCK_DIFFERENCE) {
    yield {
      severity: "critical",
      what: "The clock of this node is ahead of the others",
      advice: `It is ${duration(cluster.clock_ahead)} ahead. Set it. At a quarter of \`max_clock_drift\` the node refuses writes, and goes on by itself once the clock is right.`,
      docs: "troubleshooting.md#requests-get-503",
    };
  }
  if (cluster?.departure === "left") {
    yield {
      severity: "critical",
      what: "This node has left its cluster",
      advice: "It serves no data. Stop it, or let it join again as a new node with `kvs cluster rejoin`.",
      docs: "operate-linux.md#remove-a-node",
    };
  } else if (health.status !== "ok") {
    yield {
      severity: "warning",
      what: `This node is ${health.status}`,
      advice:
        health.status === "draining"
          ? "Load balancers send it no requests. It serves again after a restart or `kvs cluster mode normal`."
          : "Use another node.",
      docs: "operate-linux.md#start-and-stop-nodes",
    };
  }
  if (cluster?.life === "unborn") {
    yield {
      severity: "critical",
      what: "This node has no data, and waits for a member that has",
      advice: `It waits for ${cluster.waiting ?? "a member"}. Check the cluster file, addresses and firewalls, for TCP and UDP on the peer port.`,
      docs: "troubleshooting.md#a-node-stays-syncing",
    };
  } else if (health.mode === "syncing") {
    yield {
      severity: "warning",
      what: "This node is not up to date yet",
      advice: "Requests for keys get 503 until it has the data of the others. Use another node meanwhile.",
      docs: "troubleshooting.md#a-node-stays-syncing",
    };
  }
  if (health.mode === "read_only") {
    yield {
      severity: "warning",
      what: "This node is read-only",
      advice: "It refuses writes of clients until `kvs cluster mode normal`.",
      docs: "monitoring.md#states-of-a-node",
    };
  }
}

function* aboutStores({ cluster }: Snapshot, nodes: ClusterNode[]): Generator<Finding> {
  const apart = nodes.filter((node) => node.peer?.founded_apart);
  if (apart.length > 0) {
    yield {
      severity: "critical",
      what: `The store of ${listOf(apart)} was founded apart from this one`,
      advice:
        "Both keep their data, and do not replicate. To make them one, run `kvs cluster rejoin` on each node of one store, and then `kvs cluster kept --merge` there. To keep them separate, correct `seed_nodes`.",
      docs: "troubleshooting.md#two-stores-were-founded-apart",
    };
  }
  if (cluster?.kept_stores?.length) {
    yield {
      severity: "warning",
      what: "This node has started over, and keeps its earlier store",
      advice:
        "That store may have writes that the cluster lacks. On its machine, `kvs cluster kept --merge --dry-run` shows them, and `kvs cluster kept --delete` deletes it.",
      docs: "troubleshooting.md#a-node-started-over",
    };
  }
}

function* aboutDisk({ metrics }: Snapshot): Generator<Finding> {
  const { diskFree, diskReserve } = metrics ?? {};
  if (diskFree === undefined || diskReserve === undefined || diskFree >= 1.5 * diskReserve) return;
  const isFull = diskFree < diskReserve;
  yield {
    severity: isFull ? "critical" : "warning",
    what: isFull ? "The disk of this node is full, so it refuses writes" : "The disk of this node is almost full",
    advice: `${size(diskFree)} are free, and writes need ${size(diskReserve)} (\`disk_reserve\`). Delete keys that are not needed, or enlarge the disk. No restart is needed.`,
    docs: "troubleshooting.md#writes-get-507",
  };
}

function* aboutSites({ cluster }: Snapshot): Generator<Finding> {
  const docs = "troubleshooting.md#a-site-is-not-connected";
  const { sites = [], links = [] } = cluster ?? {};
  // A site that refuses this one is not lost, and this one may be the one that has to give way.
  const isRefused = links.some((link) => link.error?.includes("join again"));
  for (const { name, connection, lag } of sites) {
    if (connection === "none") {
      yield {
        severity: "critical",
        what: `The site ${name} is not connected`,
        advice: isRefused
          ? "Reads and writes go on here, but a link is refused. Its error explains what to do."
          : `Reads and writes go on here, and the sites exchange their writes once a link works. Only if the site is lost for good, remove it with \`kvs site forget ${name}\`.`,
        docs,
      };
    } else if ((lag ?? 0) > SITE_LAG) {
      const advice = "Its link may be too slow, or it is catching up after a partition.";
      yield { severity: "warning", what: `The writes of the site ${name} arrive late`, advice, docs };
    }
  }
  const failing = links.filter((link) => link.address && !links.some((other) => other.up && other.site === link.site));
  for (const [address, error] of new Map(failing.map((link) => [link.address, link.error]))) {
    const advice = error ? `The last error: ${error}.` : "The nodes keep trying to open it.";
    yield { severity: "warning", what: `The link to ${address} is down`, advice, docs };
  }
}

function* aboutUnreachable({ cluster }: Snapshot, nodes: ClusterNode[]): Generator<Finding> {
  const others = nodes.filter((node) => node.isMember && !node.isThis && !isFormer(node));
  const down = others.filter((node) => node.state === "down");
  const [one] = down;
  if (cluster?.cut_off) {
    yield {
      severity: "critical",
      what: "This node is cut off: it reaches no other member",
      advice: `Check its network, and whether ${listOf(others)} ${others.length === 1 ? "runs" : "run"}. This node goes on, but its data may be out of date. It replicates its writes once it reaches a member.`,
      docs: "troubleshooting.md#a-member-is-lost-for-good",
    };
  } else if (one !== undefined) {
    const it = down.length === 1 ? "it" : "them";
    yield {
      severity: "critical",
      what: `${listOf(down)} ${down.length === 1 ? "is" : "are"} down`,
      advice: `Reads and writes go on without ${it}. Start ${it} again. Only if a node is lost for good, remove it from the cluster, and start a new one.`,
      docs: "troubleshooting.md#a-member-is-lost-for-good",
    };
  }
  const suspect = others.filter((node) => node.state === "suspect");
  if (suspect.length > 0) {
    yield {
      severity: "note",
      what: `${listOf(suspect)} missed a probe`,
      advice: "Wait some seconds: a node that does not answer the next ones is down.",
      docs: "monitoring.md#endpoints",
    };
  }
}

/** About a node that this one reaches. */
function* aboutPeer({ name, phase, peer }: ClusterNode, { cluster }: Snapshot): Generator<Finding> {
  if (peer === undefined) return;
  const offset = peer.clock_offset ?? 0;
  // If the clock of this node is ahead, all others seem to be behind.
  const isOursWrong = offset < 0 && (cluster?.clock_ahead ?? 0) > CLOCK_DIFFERENCE;
  if (Math.abs(offset) > CLOCK_DIFFERENCE && !isOursWrong) {
    yield {
      severity: "warning",
      what: `The clock of ${name} is ${offset > 0 ? "ahead" : "behind"}`,
      advice: `It differs by ${duration(Math.abs(offset))}. Set it. ${offset > 0 ? "Its writes win over later ones" : "Its writes lose against earlier ones, and keys expire late there"}.`,
      docs: "troubleshooting.md#requests-get-503",
    };
  }
  if (peer.note && !peer.refusal) {
    yield {
      severity: "warning",
      what: `The network between this node and ${name} has a problem`,
      advice: `The details: ${peer.note}.`,
      docs: "operate-linux.md#form-a-cluster",
    };
  }
  if (phase !== undefined && phase !== "serving") {
    yield {
      severity: "note",
      what: `${name} is not up to date yet`,
      advice: `Its phase is: ${phase}. Requests for keys get 503 there until it has the data of the others.`,
      docs: "troubleshooting.md#a-node-stays-syncing",
    };
  } else if (peer.refusal) {
    yield {
      severity: "critical",
      what: `This node and ${name} do not replicate`,
      advice: `The reason: ${peer.refusal}. ${
        peer.stream === "held"
          ? "Set the clocks. Nothing is lost, since refused writes are requested again."
          : "Check that both have the same cluster file, and releases that follow each other."
      }`,
      docs: "troubleshooting.md#requests-get-503",
    };
  } else if ((peer.agreed_age ?? 0) > OUT_OF_SYNC) {
    yield {
      severity: "warning",
      what: `This node and ${name} have not been in sync for minutes`,
      advice: "`kvs cluster sync` compares them now. If that does not help, their logs have the reason.",
      docs: "monitoring.md#alerts",
    };
  }
}

function* aboutAudit({ metrics, audit }: Snapshot, nodes: ClusterNode[]): Generator<Finding> {
  const docs = "troubleshooting.md#the-audit-log-reports-a-problem";
  if (metrics?.auditTampered) {
    yield {
      severity: "critical",
      what: "The audit log of this node was altered or cut",
      advice: "Copy its disk, and run `kvs audit verify` on the copy.",
      docs,
    };
  }
  for (const peer of audit?.head.peers ?? []) {
    const name = nodes.find((node) => node.id === peer.node)?.name ?? peer.node;
    if (peer.rewritten) {
      const advice = `${peer.rewritten}. Harmless causes: a copied data directory, or a disk that was reset to an old image.`;
      yield { severity: "critical", what: `The audit log of ${name} was replaced`, advice, docs };
    } else if (peer.silent_since) {
      const advice = "Its log is turned off, or an archive is missing there.";
      yield { severity: "warning", what: `${name} sends no signatures of its audit log`, advice, docs };
    }
  }
  if (metrics?.auditFillsDisk) {
    yield {
      severity: "warning",
      what: "Archives of the audit log are filling the disk of this node",
      advice:
        "A full disk stops writes. Set `audit_max_size` to a size that fits, which deletes the oldest archives, or move them elsewhere.",
      docs: "audit.md#delete-old-archives",
    };
  }
  if (metrics && metrics.auditDropped > 0) {
    yield {
      severity: "warning",
      what: "The audit log of this node is incomplete",
      advice: `${count(metrics.auditDropped, "denial")} could not be recorded: the write queue or the disk was full.`,
      docs,
    };
  }
}

function* aboutBackups({ backups }: Snapshot): Generator<Finding> {
  const failure = backups?.last_failure;
  if (!failure || failure.at < (backups.last_success?.created ?? 0)) return;
  yield {
    severity: "warning",
    what: "The last backup failed",
    advice: `The reason: ${failure.reason}. Correct it, and back up now.`,
    docs: "backup.md",
  };
}
