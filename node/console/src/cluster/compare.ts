// Compares this node with all members, and waits for the results, like `kvs cluster sync`.
import { type Api, ApiError } from "../api/client";
import type { ClusterStatus, PeerStatus } from "../api/types";
import { curl, kvs, shell } from "../commands";
import type { Identity } from "../identity";
import { type CommandLines, count } from "../ui/parts";

const POLL_EVERY = 500;
const TIMEOUT = 60_000;
/** Comparisons leave out the changes of the last moments, in milliseconds. So one begins that long after the click. */
const IN_FLIGHT = 2_000;

/** What differed, in a sentence. */
export async function compareNow(api: Api): Promise<string> {
  await pause(IN_FLIGHT);
  const started = await api.json<ClusterStatus>("cluster/sync", { method: "POST" });
  const deadline = Date.now() + TIMEOUT;
  for (let status = started; ; status = await api.json<ClusterStatus>("cluster")) {
    const members = status.peers.filter((peer) => peer.standing === "joined");
    const peers = members.filter((peer) => peer.reachable && !peer.refusal);
    if (members.length === 0) return "There is no other node to compare with";
    const pending = peers.filter((peer) => !isCompared(peer, started.now));
    const away = members.filter((peer) => !peers.includes(peer));
    if (pending.length === 0 && away.length > 0) {
      throw ApiError.own(`Not compared with ${namesOf(away)}`, `${result(peers, started.now)}.`);
    }
    if (pending.length === 0) return result(peers, started.now);
    if (Date.now() > deadline) {
      throw ApiError.own("The comparison takes long", `It goes on with ${namesOf(pending)}.`);
    }
    await pause(POLL_EVERY);
  }
}

const namesOf = (peers: PeerStatus[]) => peers.map((peer) => peer.name ?? peer.id).join(", ");

const pause = (millis: number) => new Promise((resolve) => setTimeout(resolve, millis));

/** The commands that compare, and wait for the end of it. */
export function compareLines({ server, who }: Identity): CommandLines {
  const authenticated = who !== null;
  const begin = curl({ method: "POST", url: `${server}/cluster/sync`, authenticated });
  const isPending = `.standing == "joined" and ([.compared, (.agreed // 0) + ${IN_FLIGHT}] | max) < $since`;
  const away = 'if .reachable and .refusal == null then . else error("not compared with \\(.name // .id)") end';
  const filter = shell(`[input.peers[] | select(${isPending}) | ${away}] | length`);
  const pending = `${curl({ url: `${server}/cluster`, authenticated })} | jq -n --argjson since "$since" ${filter}`;
  const steps = [
    `sleep ${IN_FLIGHT / 1_000}`,
    `since=$(${begin} | jq -n 'input | .now // error(tojson)') || exit`,
    `for _ in $(seq ${TIMEOUT / 1_000}); do left=$(${pending}) || exit; [ "$left" != 0 ] || exit 0; sleep 1; done`,
    "echo 'the comparison goes on' >&2; exit 1",
  ];
  return { kvs: kvs(server, "cluster sync", []), curl: `(${steps.join("; ")})` };
}

/** The other node may have begun a comparison by itself, which proves the same. */
const isCompared = ({ compared, agreed }: PeerStatus, started: number) =>
  (compared ?? 0) >= started || (agreed ?? 0) + IN_FLIGHT >= started;

function result(peers: PeerStatus[], started: number): string {
  const repairs = peers.flatMap(({ last_repair: repair }) =>
    repair && repair.at >= started ? [repair.differing] : [],
  );
  const differing = repairs.reduce((sum, records) => sum + records, 0);
  const others = count(peers.length, "other node");
  return differing === 0
    ? `Compared with ${others}: the data is the same`
    : `Compared with ${others}: ${count(differing, "record")} differed, and the latest versions were copied`;
}
