// Which member delays the purge of tombstones. They are kept until all members know of the deletes.
import { count } from "../ui/parts";
import type { Snapshot } from "./data";
import { isFormer, listOf, nodesOf } from "./nodes";

/** The limit of the alert `KvsDiverging`, in milliseconds. */
const OUT_OF_SYNC = 300_000;

/** Nodes count no further. */
const MAX_COUNT = 10_000;

export interface Purging {
  tombstones: string;
  what: string;
  advice?: string;
}

export function purgingOf(snapshot: Snapshot): Purging | null {
  const { cluster } = snapshot;
  if (cluster === null) return null;
  const { dead_waiting: waiting, horizon_held_by: blockerId } = cluster;
  const tombstones = waiting >= MAX_COUNT ? `${count(MAX_COUNT, "tombstone")} or more` : count(waiting, "tombstone");
  const members = nodesOf(snapshot).filter((node) => node.isMember && !isFormer(node));
  const away = cluster.sites?.find((site) => site.connection === "none");
  if (away !== undefined) {
    return { tombstones, what: `The site ${away.name} is not connected, so tombstones are kept for it.` };
  }
  // While a member is down, the others do not know its writes. Each of them may then be named as the blocker.
  const down = members.filter((node) => node.state === "down");
  if (down.length > 0) {
    const [is, it] = down.length === 1 ? ["is", "it"] : ["are", "them"];
    return {
      tombstones,
      what: `${listOf(down)} ${is} down, so tombstones are kept for ${it}.`,
      advice: `Start ${it}. A node that is lost for good has to be removed from the cluster.`,
    };
  }
  const blocker = members.find((node) => node.id === blockerId);
  const { refusal, agreed_age: age } = blocker?.peer ?? {};
  if (blocker !== undefined && (refusal || (age ?? 0) > OUT_OF_SYNC)) {
    return {
      tombstones,
      what: `${blocker.name} is not in sync, so tombstones are kept for it.`,
      advice: refusal ? `It does not replicate: ${refusal}.` : "`kvs cluster sync` compares the nodes now.",
    };
  }
  const furthest = members.length > 1 && blocker ? ` ${blocker.name} is the furthest behind, but in sync.` : "";
  return {
    tombstones,
    what: `No member delays the purge.${furthest} Tombstones are kept for \`tombstone_retention\`.`,
  };
}
