// What the page about the cluster says about the data of a node.
import { describe, expect, test } from "vitest";
import type { AuditEntry, ClusterStatus, Member, PeerStatus } from "../src/api/types";
import { activityOf } from "../src/cluster/activity";
import { eventOf, groupsOf } from "../src/cluster/audit_entries";
import type { Snapshot } from "../src/cluster/data";
import { findingsOf } from "../src/cluster/findings";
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
const sentences = (of: Snapshot) => findingsOf(of).map(({ severity, what }) => `${severity}: ${what}`);

describe("findings", () => {
  test("a healthy cluster has none", () => {
    expect(findingsOf(snapshot())).toEqual([]);
  });

  test("a node without a cluster has none", () => {
    expect(findingsOf({ ...snapshot([]), cluster: null })).toEqual([]);
  });

  test("another store and a kept one are named once each", () => {
    const apart = peer("db9", { standing: null, stream: "off", founded_apart: true, refusal: "founded apart" });
    const split = snapshot([peer("db2"), apart], { kept_stores: [{ path: "kept/a.tar.zst", bytes: 1 }] });
    expect(sentences(split)).toEqual([
      "critical: The store of db9 was founded apart from this one",
      "warning: This node has started over, and keeps its earlier store",
    ]);
  });

  test("members that are down come before lesser faults", () => {
    const faulty = snapshot([peer("db2", { clock_offset: 9_000 }), peer("db3", down)]);
    expect(sentences(faulty)).toEqual(["critical: db3 is down", "warning: The clock of db2 is ahead"]);
  });

  test("a node that reaches nobody may be the one with the fault", () => {
    const [finding] = findingsOf(snapshot([peer("db2", down), peer("db3", down)], { cut_off: true }));
    expect(finding?.what).toBe("This node is cut off: it reaches no other member");
    expect(finding?.advice).toContain("whether db2 and db3 run");
    const [ofTwo] = findingsOf(snapshot([peer("db2", down)], { cut_off: true }));
    expect(ofTwo?.advice).toContain("whether db2 runs. This node goes on, but its data may be out of date");
  });

  test("a member that is reachable over a broken network is not all well", () => {
    const [finding] = findingsOf(snapshot([peer("db2", { note: "it answers over TCP, but not over UDP" })]));
    expect(finding?.what).toBe("The network between this node and db2 has a problem");
    expect(finding?.advice).toContain("not over UDP");
  });

  test("archives of the audit log that fill the disk are a warning", () => {
    expect(sentences({ ...snapshot(), metrics: metrics("kvs_audit_fills_disk 1\n") })).toEqual([
      "warning: Archives of the audit log are filling the disk of this node",
    ]);
  });

  test("former members and their clocks are no fault", () => {
    const former = [
      peer("db2", { ...down, standing: "forgotten" }),
      peer("db3", { standing: "left", clock_offset: 9_000 }),
    ];
    expect(findingsOf(snapshot(former))).toEqual([]);
  });

  test("nodes that refuse each other are named with the reason", () => {
    const [finding] = findingsOf(snapshot([peer("db2", { refusal: "the refusing node belongs to cluster x" })]));
    expect(finding).toMatchObject({ severity: "critical", what: "This node and db2 do not replicate" });
    expect(finding?.advice).toContain("belongs to cluster x");
  });

  test("a wrong clock of this node is not blamed on the others", () => {
    const peers = [peer("db2", { clock_offset: -20_000 }), peer("db3", { clock_offset: -20_000 })];
    expect(sentences(snapshot(peers, { clock_ahead: 20_000 }))).toEqual([
      "critical: The clock of this node is ahead of the others",
    ]);
  });

  test.each([
    [500, []],
    [149, ["warning: The disk of this node is almost full"]],
    [99, ["critical: The disk of this node is full, so it refuses writes"]],
  ])("with %i bytes free and a reserve of 100", (free, expected) => {
    const of = metrics(`kvs_disk_free_bytes ${free}\nkvs_disk_reserve_bytes 100\n`);
    expect(sentences({ ...snapshot(), metrics: of })).toEqual(expected);
  });

  test("a failed backup counts until the next one succeeds", () => {
    const status = { target: "backups", made: 1, failed: 1, last_failure: { name: "b", at: 5, reason: "no space" } };
    const success = (created: number) => ({ ...status, last_success: { name: "c", size: 1, created } });
    expect(sentences({ ...snapshot(), backups: success(4) })).toEqual(["warning: The last backup failed"]);
    expect(sentences({ ...snapshot(), backups: success(6) })).toEqual([]);
  });
});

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
  const text = 'kvs_store_bytes{part="directory"} 7\nkvs_audit_tampered 1\nkvs_start_time_seconds 1.5\n# EOF\n';
  expect(metrics(text)).toMatchObject({ data: 7, memory: undefined, auditTampered: true, started: 1_500 });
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
});
