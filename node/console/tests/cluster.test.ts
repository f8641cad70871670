// What the page about the cluster says about the data of a node.
import { describe, expect, test } from "vitest";
import type { AuditEntry, ClusterStatus, Member, PeerStatus } from "../src/api/types";
import { activityOf } from "../src/cluster/activity";
import { eventOf, groupsOf } from "../src/cluster/audit_entries";
import type { Snapshot } from "../src/cluster/data";
import { parseMetrics } from "../src/cluster/metrics";
import { lagOf, nodesOf } from "../src/cluster/nodes";
import { purgingOf } from "../src/cluster/purging";

const NOW = 1_800_000_000_000;

const peer = (name: string, changes: Partial<PeerStatus> = {}): PeerStatus => ({
  id: name,
  name,
  standing: "joined",
  reachable: true,
  life: "serving",
  stream: "open",
  versions_behind: 0,
  agreed_age: 3_000,
  clock_offset: 1,
  ...changes,
});

const down = { reachable: false, stream: "off", life: null };

function snapshot(peers: PeerStatus[] = [peer("db2"), peer("db3")], changes: Partial<ClusterStatus> = {}): Snapshot {
  const member = (name: string, state: string): Member => ({
    ...{ id: name, name, state, address: "10.0.0.1:8080", joined: NOW, last_seen: NOW, version: "0.1.0" },
  });
  return {
    at: NOW,
    health: { status: "ok", mode: "normal", version: "0.1.0" },
    cluster: {
      ...{ cluster: "c", node: "db1", name: "db1", life: "serving", now: NOW, held: NOW, held_age: 0, horizon: NOW },
      ...{ dead_waiting: 0, clock_ahead: 0, peers, ...changes },
    },
    members: [member("db1", "alive"), ...peers.map(({ id, reachable }) => member(id, reachable ? "alive" : "down"))],
    metrics: null,
    backups: null,
    audit: null,
  };
}

const metrics = (text: string) => parseMetrics(text);

describe("the charts", () => {
  /** The counts are of requests within 1 ms, within 11 ms, and of all. */
  const counted = (at: number, started: number, counts: number[]): Snapshot => {
    const lines = ["read_value", "write_value", "health"].flatMap((name) =>
      ["0.001", "0.011", "+Inf"].map(
        (bound, at) => `kvs_request_duration_seconds_bucket{le="${bound}",operation="${name}"} ${counts[at]}`,
      ),
    );
    return { ...snapshot(), at, metrics: metrics([`kvs_start_time_seconds ${started}`, ...lines].join("\n")) };
  };
  const before = counted(0, 1, [0, 0, 50]);

  test.each([
    ["only the requests of clients since the last sample", 1, [98, 100, 150], 40, 6],
    ["the last bound for slower requests", 1, [0, 0, 55], 2, 11],
    ["no latency without requests", 1, [0, 0, 50], 0, undefined],
    ["a gap after a restart", 2, [1, 1, 1], undefined, undefined],
  ])("show %s", (_, started, counts, rate, latency) => {
    expect(activityOf(before, counted(5_000, started, counts))).toMatchObject({ rate, latency });
  });

  test("show the longest lag of a member, unless one is unknown", () => {
    const lagWith = (changes: Partial<PeerStatus>) =>
      activityOf(undefined, snapshot([peer("a", { complete_age: 900 }), peer("b", changes)])).lag;
    expect(lagWith({ versions_behind: 3, complete_age: 40 })).toBe(40);
    expect(lagWith({ ...down, standing: "left", complete_age: 40 })).toBe(0);
    expect(lagWith(down)).toBeUndefined();
  });
});

describe("the purge of tombstones", () => {
  test("waits for members that are down, whoever is named as the blocker", () => {
    const purging = purgingOf(snapshot([peer("db2"), peer("db3", down)], { horizon_held_by: "db1", dead_waiting: 8 }));
    expect(purging).toMatchObject({ tombstones: "8 tombstones", what: "db3 is down, so tombstones are kept for it." });
  });

  test("waits for nobody if all are in sync", () => {
    const purging = purgingOf(snapshot(undefined, { horizon_held_by: "db2", dead_waiting: 10_000 }));
    expect(purging).toMatchObject({ tombstones: "10,000 tombstones or more" });
    expect(purging).not.toHaveProperty("advice");
  });
});

test("nodes are known by either route, this one first", () => {
  const of = { ...snapshot([peer("a"), peer("b", { standing: null, life: "filling" })]), members: [] };
  expect(nodesOf(of).map(({ name, state, phase, isMember }) => [name, state, phase, isMember])).toEqual([
    ["db1", "alive", "serving", true],
    ["a", "alive", "serving", true],
    ["b", "alive", "initial sync", false],
  ]);
});

test("the lag is unknown without a connection", () => {
  expect(lagOf(peer("a"))).toBe("none");
  expect(lagOf(peer("a", { stream: "off", complete_age: 61_000 }))).toBe("unknown for 1 min");
  expect(lagOf(peer("a", { versions_behind: 7, bytes_behind: 2_048 }))).toBe("7 writes (2.0 KiB or more)");
});

test("metrics are read by their whole name", () => {
  const text = 'kvs_store_bytes{part="directory"} 7\nkvs_start_time_seconds 1.5\n# EOF\n';
  expect(metrics(text)).toMatchObject({ data: 7, memory: undefined, started: 1_500 });
});

test("audit entries of the same kind are one row, newest first", () => {
  const entry = (sequence: number, event: string): AuditEntry => ({
    ...{ sequence, event, time: sequence, subject: "socket", outcome: "done", hash: "", bytes: "" },
  });
  const groups = groupsOf([entry(0, "started"), entry(1, "write"), entry(2, "write")]);
  expect(groups.map(({ newest, count }) => [newest.sequence, count])).toEqual([
    [2, 2],
    [0, 1],
  ]);
  expect(eventOf({ ...entry(3, "denial"), right: "write" })).toBe("Was denied `write`");
  expect(eventOf({ ...entry(4, "write"), account: "user ann", change: "disabled" })).toBe("User ann: disabled");
});
