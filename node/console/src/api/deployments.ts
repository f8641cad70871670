// Lists of deployments.
import { type Api, ApiError, keyRoute } from "./client";
import type { Deployment, Page } from "./types";

/** A page of the deployments at, below and above a prefix. It is empty if the node or the cluster is too old to have any. */
export async function deploymentsPage(
  api: Api,
  prefix: string,
  query: { current?: true; after: string | null | undefined },
  signal: AbortSignal,
): Promise<Page<Deployment>> {
  try {
    return await api.json(keyRoute(prefix, "_deployments"), { query: { ...query, limit: 1_000 }, signal });
  } catch (error) {
    const isTooOld = error instanceof ApiError && ["no-route", "key-malformed", "upgrade-needed"].includes(error.type);
    if (!isTooOld) throw error;
    return { items: [], next: null };
  }
}

/** The current deployment of each prefix at, below and above this one. */
export async function currentDeployments(api: Api, prefix: string, signal: AbortSignal): Promise<Deployment[]> {
  const all: Deployment[] = [];
  let after: string | null = null;
  do {
    const page: Page<Deployment> = await deploymentsPage(api, prefix, { current: true, after }, signal);
    all.push(...page.items);
    after = page.next;
  } while (after !== null);
  return all;
}
