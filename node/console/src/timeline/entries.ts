// Turns the versions and deployments of a prefix into the entries of its timeline.
import { isWithin } from "../api/client";
import type { Deployment, RecentVersion } from "../api/types";

/** A deployment with those of its writes that were loaded, a burst of plain writes, or a single one. */
export interface Entry {
  id: string;
  timestamp: number;
  deployment?: Deployment;
  /** Newest first. */
  versions: RecentVersion[];
}

export interface Listed {
  /** Both are newest first. */
  versions: RecentVersion[];
  deployments: Deployment[];
  /** The `idOf` the deployment that wrote a version, by the id of that version. */
  writers: ReadonlyMap<string, string>;
}

/** Ids are unique only within a prefix. */
export const idOf = ({ id, prefix }: Deployment) => `${id} ${prefix}`;

export const keysOf = ({ created, changed, deleted }: Deployment) => created + changed + deleted;

/** How many milliseconds the first write of a deployment can precede its last one. */
const SPREAD = 1_000;

/**
 * Returns the ids of the versions that a deployment wrote, or `undefined` if only its details can tell. Its writes almost
 * always have its node and its millisecond, but so can other writes, most of all while the clock of that node is behind.
 */
export function evidentWrites(deployment: Deployment, versions: RecentVersion[]): string[] | undefined {
  const { node, prefix, timestamp: last } = deployment;
  if (keysOf(deployment) === 0) return [];
  const near = versions.filter(
    ({ key, metadata, origin, timestamp }) =>
      timestamp <= last && timestamp >= last - SPREAD && origin === node && !metadata && isWithin(key, prefix),
  );
  const same = near.filter(({ timestamp }) => timestamp === last);
  const isCut = versions.at(-1)?.timestamp === last;
  const isEvident = near.length === 0 || (same.length === keysOf(deployment) && !isCut);
  return isEvident ? same.map(({ uuid }) => uuid) : undefined;
}

/** Returns the entries, newest first. A deployment without loaded writes is listed only if `standsAlone` accepts it. */
export function entriesOf(listed: Listed, standsAlone: (deployment: Deployment) => boolean): Entry[] {
  const deployed = new Map<string | undefined, Entry>();
  for (const deployment of listed.deployments) {
    const id = idOf(deployment);
    deployed.set(id, { id, timestamp: deployment.timestamp, deployment, versions: [] });
  }
  const entries = new Set<Entry>();
  for (const version of listed.versions) {
    const { uuid: id, timestamp } = version;
    const entry = deployed.get(listed.writers.get(id)) ?? { id, timestamp, versions: [] };
    entry.versions.push(version);
    entries.add(entry);
  }
  for (const entry of deployed.values()) if (entry.deployment && standsAlone(entry.deployment)) entries.add(entry);
  return [...entries].sort((first, second) => second.timestamp - first.timestamp);
}

/** A write, and the one before it if that has the same millisecond. Reading the key at a time cannot find that one. */
export interface Write {
  version: RecentVersion;
  earlier: RecentVersion | undefined;
}

export function writeOf(version: RecentVersion, versions: RecentVersion[]): Write {
  const same = versions.filter(
    ({ key, timestamp, metadata }) => timestamp === version.timestamp && key === version.key && !metadata,
  );
  return { version, earlier: same[same.indexOf(version) + 1] };
}

/** So many keys, written by one user without a pause of this many milliseconds, are an import or a script. */
const BURST = { keys: 10, pause: 1_000 };

/** Joins each burst of plain writes into one entry. */
export function withBursts(entries: Entry[]): Entry[] {
  const runs: Entry[][] = [];
  for (const entry of entries) {
    const run = runs.at(-1);
    if (run !== undefined && continues(run.at(-1), entry)) run.push(entry);
    else runs.push([entry]);
  }
  return runs.flatMap((run) => {
    const [newest] = run;
    const versions = run.flatMap((entry) => entry.versions);
    const isBurst = newest !== undefined && new Set(versions.map(({ key }) => key)).size >= BURST.keys;
    return isBurst ? [{ ...newest, versions }] : run;
  });
}

function continues(newer: Entry | undefined, older: Entry): boolean {
  if (newer === undefined || newer.deployment || older.deployment) return false;
  const [first, second] = [newer.versions[0], older.versions[0]];
  const isSameWriter = first?.author === second?.author && first?.origin === second?.origin;
  return isSameWriter && newer.timestamp - older.timestamp < BURST.pause;
}
