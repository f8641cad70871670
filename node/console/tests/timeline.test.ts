import { expect, test } from "vitest";
import type { Deployment, RecentVersion } from "../src/api/types";
import { entriesOf, evidentWrites, idOf, withBursts, writeOf } from "../src/timeline/entries";
import { groupsOf } from "../src/timeline/places";

const version = (key: string, timestamp: number, more: Partial<RecentVersion> = {}): RecentVersion => ({
  key,
  uuid: `${key}@${timestamp}`,
  timestamp,
  origin: "db1",
  op: "put",
  metadata: false,
  ...more,
});

const DEPLOYMENT: Deployment = {
  id: "d-1",
  prefix: "shop",
  timestamp: 5_000,
  node: "db1",
  message: "",
  state: "applied",
  current: true,
  hash: "",
  created: 1,
  changed: 1,
  deleted: 0,
};
const WRITES = [version("shop/a", 5_000), version("shop/b", 5_000)];
const OLDER = version("shop/a", 10);

test("writes of other nodes, prefixes and times are not those of a deployment", () => {
  const others = [
    version("shop/c", 5_001),
    version("shop/c", 5_000, { origin: "db2" }),
    version("shop/d", 5_000, { metadata: true }),
    version("shopping", 5_000),
  ];
  expect(evidentWrites(DEPLOYMENT, [...others, ...WRITES, OLDER])).toEqual(["shop/a@5000", "shop/b@5000"]);
  expect(evidentWrites(DEPLOYMENT, [...others, OLDER])).toEqual([]);
});

test("the details decide if a plain write shares the millisecond, or the writes span two", () => {
  expect(evidentWrites(DEPLOYMENT, [version("shop/c", 5_000), ...WRITES, OLDER])).toBeUndefined();
  expect(evidentWrites(DEPLOYMENT, [version("shop/a", 5_000), version("shop/b", 4_999), OLDER])).toBeUndefined();
  // The next page can have more writes of that millisecond.
  expect(evidentWrites(DEPLOYMENT, WRITES)).toBeUndefined();
});

test("entries are ordered by time, also deployments without writes", () => {
  const empty = { ...DEPLOYMENT, id: "d-0", timestamp: 20 };
  const writers = new Map(WRITES.map(({ uuid }) => [uuid, idOf(DEPLOYMENT)]));
  const listed = { versions: [...WRITES, OLDER], deployments: [DEPLOYMENT, empty], writers };
  const ids = (standsAlone: boolean) => entriesOf(listed, () => standsAlone).map(({ id }) => id);
  expect(ids(true)).toEqual(["d-1 shop", "d-0 shop", "shop/a@10"]);
  expect(ids(false)).toEqual(["d-1 shop", "shop/a@10"]);
});

test("a burst has ten keys of one author, without a pause", () => {
  const sizes = (length: number, make: (at: number) => RecentVersion) => {
    const listed = { versions: Array.from({ length }, (_, at) => make(at)), deployments: [], writers: new Map() };
    return withBursts(entriesOf(listed, () => true)).map(({ versions }) => versions.length);
  };
  expect(sizes(10, (at) => version(`k${at}`, 20_000 - 999 * at))).toEqual([10]);
  expect(sizes(9, (at) => version(`k${at}`, 0))).toHaveLength(9);
  expect(sizes(10, (at) => version(`k${at}`, 20_000 - 1_000 * at))).toHaveLength(10);
  expect(sizes(10, (at) => version("k", 100 - at))).toHaveLength(10);
  expect(sizes(11, (at) => version(`k${at}`, 0, { author: at === 0 ? "ann" : "bob" }))).toEqual([1, 10]);
});

test("of two writes of a key in one millisecond, the first is the value before the second", () => {
  const [second, first] = [version("a", 5, { uuid: "second" }), version("a", 5)];
  const versions = [second, version("b", 5), first, version("a", 4)];
  expect([second, first].map((one) => writeOf(one, versions).earlier)).toEqual([first, undefined]);
});

test("a delivery is counted by site, and names what lacks it", () => {
  const node = (name: string, site: string, delivered: boolean) => ({
    id: name,
    name,
    site,
    delivered,
    reachable: delivered,
  });
  const nodes = [node("b1", "iad", false), node("a1", "fra", true), node("b2", "iad", true)];
  const edges = [{ name: "store", machine: "17", delivered: false, confirmed: "d-0" }];
  expect(groupsOf({ nodes, edges })).toMatchObject([
    { title: "Site fra", total: 1, lacking: [] },
    { title: "Site iad", total: 2, lacking: [{ name: "b1", remark: "not reachable; has confirmed no deployment" }] },
    { title: "Edges", total: 1, lacking: [{ name: "store (17)", remark: "last confirmed d-0" }] },
  ]);
});
