// Lists of deployments.
import { type Api, ApiError, keyRoute } from "./client";
import type { Deployment, Page } from "./types";

/** A page of the deployments at, below and above a prefix. It is empty while the data format of the cluster has none. */
export async function deploymentsPage(
  api: Api,
  prefix: string,
  query: { current?: true; after: string | null | undefined },
  signal: AbortSignal,
): Promise<Page<Deployment>> {
  try {
    return await api.json(keyRoute(prefix, "_deployments"), { query: { ...query, limit: 1_000 }, signal });
  } catch (error) {
    if (!(error instanceof ApiError && error.type === "upgrade-needed")) throw error;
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

/** The newest deployment that has written files to the prefix, even if it was undone. */
export async function lastApply(api: Api, prefix: string, signal: AbortSignal): Promise<Deployment | undefined> {
  let after: string | null = null;
  do {
    const page: Page<Deployment> = await deploymentsPage(api, prefix, { after }, signal);
    const found = page.items.find((deployment) => deployment.prefix === prefix && deployment.intent?.kind === "apply");
    if (found !== undefined) return found;
    after = page.next;
  } while (after !== null);
  return undefined;
}

/** `NAMESPACE/NAME` of the KvsConfigMap that has made a deployment. Records from before 0.5 have it only in the message. */
export function configMapOf({ intent, message }: Deployment): string | undefined {
  if (!intent?.writer) return /, by KvsConfigMap (\S+)$/.exec(message)?.[1];
  return (intent.writer.kind === "KvsConfigMap" && intent.writer.name) || undefined;
}
