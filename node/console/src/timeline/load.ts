// Reads the lists of versions and deployments as far as the timeline needs them.
import { type Api, ifThere, isWithin, keyRoute } from "../api/client";
import { deploymentsPage } from "../api/deployments";
import type { Deployment, DeploymentDetails, Page, RecentVersion } from "../api/types";
import type { Identity } from "../identity";
import { type Entry, entriesOf, evidentWrites, idOf, type Listed } from "./entries";
import { type OwnVersion, ownVersions } from "./own_versions";

/** `key` leaves out the keys below. */
export type Filter = "all" | "deployments" | "key";

export interface Query {
  path: string;
  filter: Filter;
  /** Unix milliseconds. */
  until: number | undefined;
}

/** The cursor of a list: `undefined` before its first page, and `null` after its last one. */
type Cursor = string | null | undefined;

export interface Loaded extends Listed {
  nextVersions: Cursor;
  nextDeployments: Cursor;
  /** What `_history` adds about the versions of the key itself, by their ids. */
  own?: Map<string, OwnVersion>;
}

const PAGE = 1_000;
/** The node reads the whole prefix for each page of versions, so one click requests no more than these. */
const MOST_PAGES = 5;

export const isComplete = (loaded: Loaded) => loaded.nextVersions === null && loaded.nextDeployments === null;

export function entriesIn(loaded: Loaded, { path, filter, until = Infinity }: Query): Entry[] {
  // Plain writes before this time are still missing, and would belong between older deployments.
  const horizon = loaded.nextVersions === null ? 0 : (loaded.versions.at(-1)?.timestamp ?? Infinity);
  // A deployment of a prefix above may not have touched anything here.
  const concerns = (prefix: string) => filter === "deployments" || (filter === "all" && isWithin(prefix, path));
  return entriesOf(loaded, ({ prefix, timestamp }) => concerns(prefix) && timestamp >= horizon && timestamp <= until);
}

/** Continues after `from`, or starts with the newest changes, until there are `wanted` entries. */
export async function loadTimeline(
  identity: Identity,
  query: Query,
  { wanted, from }: { wanted: number; from: Loaded | undefined },
  signal: AbortSignal,
): Promise<Loaded> {
  const { api } = identity;
  let loaded = from ?? (await start(identity, query, signal));
  for (let pages = 0; pages < MOST_PAGES; pages += 1) {
    if (loaded.nextVersions !== null) loaded = await withVersions(api, query, loaded, signal);
    do loaded = await withDeployments(api, query, loaded, signal);
    while (lacksDeployments(loaded));
    loaded = { ...loaded, writers: await writersOf(api, loaded, signal) };
    if (isComplete(loaded) || entriesIn(loaded, query).length >= wanted) break;
  }
  const lacksOwn = loaded.own === undefined && loaded.versions.some(({ key }) => key === query.path);
  return lacksOwn ? { ...loaded, own: await ownVersions(identity, query.path, signal) } : loaded;
}

async function start(identity: Identity, { path, filter, until }: Query, signal: AbortSignal): Promise<Loaded> {
  const empty = { versions: [], deployments: [], writers: new Map(), nextVersions: null, nextDeployments: undefined };
  if (filter !== "key") return { ...empty, nextVersions: filter === "all" ? undefined : null };
  const own = await ownVersions(identity, path, signal);
  const versions = [...own.values()]
    .filter(({ timestamp }) => timestamp <= (until ?? Infinity))
    .map((version) => ({ key: path, metadata: false, ...version }));
  return { ...empty, versions, own };
}

async function withVersions(api: Api, { path, until }: Query, loaded: Loaded, signal: AbortSignal): Promise<Loaded> {
  const query = { limit: PAGE, until, after: loaded.nextVersions };
  const page: Page<RecentVersion> = await api.json(keyRoute(path, "_recent"), { query, signal });
  return { ...loaded, versions: [...loaded.versions, ...page.items], nextVersions: page.next };
}

async function withDeployments(api: Api, { path }: Query, loaded: Loaded, signal: AbortSignal): Promise<Loaded> {
  if (loaded.nextDeployments === null) return loaded;
  const page = await deploymentsPage(api, path, { after: loaded.nextDeployments }, signal);
  return { ...loaded, deployments: [...loaded.deployments, ...page.items], nextDeployments: page.next };
}

/** Whether a deployment that is not loaded yet could have written one of the versions. */
const lacksDeployments = ({ versions, deployments, nextDeployments }: Loaded) =>
  nextDeployments !== null && (deployments.at(-1)?.timestamp ?? Infinity) >= (versions.at(-1)?.timestamp ?? Infinity);

async function writersOf(api: Api, loaded: Loaded, signal: AbortSignal): Promise<Map<string, string>> {
  const writers = new Map(loaded.writers);
  // Details name all writes at once, so a deployment that has any here is done.
  const known = new Set(writers.values());
  for (const deployment of loaded.deployments.filter((deployment) => !known.has(idOf(deployment)))) {
    const writes = evidentWrites(deployment, loaded.versions) ?? (await exactWrites(api, deployment, signal));
    for (const uuid of writes) writers.set(uuid, idOf(deployment));
  }
  return writers;
}

async function exactWrites(api: Api, { prefix, id }: Deployment, signal: AbortSignal): Promise<string[]> {
  const details = await ifThere(
    api.json<DeploymentDetails>(keyRoute(prefix, "_deployment"), { query: { id }, signal }),
  );
  return details?.changes.flatMap(({ uuid }) => uuid ?? []) ?? [];
}
