// The requests of a rollback and of its preview, and the commands that do the same.

import { type Api, ApiError, type Call, keyRoute } from "../api/client";
import type { RollbackItem, RollbackPage } from "../api/types";
import { curlPages, kvs, type Option, STRICT, shell } from "../commands";
import type { Identity } from "../identity";
import { hasHidden } from "../keys/subtree";
import { pause } from "../ui/pause";

export interface Target {
  /** Unix milliseconds. */
  to: number;
  metadata: boolean;
}

export interface Rollback extends Target {
  path: string;
  /** Keys that were written after this time are left alone. The first page of the preview sets it. */
  until?: number;
}

/** All pages so far. It counts every key, but keeps only the first ones of each action. */
export interface Report {
  rollback: Required<Rollback>;
  actions: Partial<Record<RollbackItem["action"], { total: number; first: RollbackItem[] }>>;
  warnings: string[];
  /** Whether keys were left out because the user may not read them; `undefined` if that is not known. */
  hidden?: boolean | undefined;
}

const LISTED = 100;

export const totalOf = (report: Report | undefined, actions: RollbackItem["action"][]) =>
  actions.reduce((sum, action) => sum + (report?.actions[action]?.total ?? 0), 0);

export const writesOf = (report: Report | undefined) => totalOf(report, ["change", "restore", "delete"]);

/** Previews a rollback with GET, or performs it with POST. */
export async function requestRollback(
  api: Api,
  method: "GET" | "POST",
  rollback: Rollback,
  signal: AbortSignal,
  onProgress: (report: Report) => void,
): Promise<Report> {
  let report: Report | undefined;
  let after: RollbackPage["next"];
  do {
    const { path, ...query } = report?.rollback ?? rollback;
    const page = await requestPage(api, path, { method, query: { ...query, after }, signal });
    const actions: Report["actions"] = { ...report?.actions };
    for (const item of page.items) {
      const { total = 0, first = [] } = actions[item.action] ?? {};
      actions[item.action] = { total: total + 1, first: total < LISTED ? [...first, item] : first };
    }
    const warnings = page.warning ? [page.warning, ...page.notes] : page.notes;
    report = { rollback: { ...rollback, until: page.until }, actions, warnings };
    onProgress(report);
    after = page.next;
  } while (typeof after === "string");
  // This comes last, since a rollback of metadata can hide or reveal keys. Its failure must not discard the report.
  const hidden = await hasHidden(api, rollback.path, signal).catch(() => undefined);
  return { ...report, hidden };
}

async function requestPage(api: Api, path: string, call: Call & { signal: AbortSignal }): Promise<RollbackPage> {
  for (;;) {
    try {
      return await api.json(keyRoute(path, "_rollback"), call);
    } catch (error) {
      if (!(error instanceof ApiError) || error.status !== 429) throw error;
      await pause(1_000 * (Number(error.headers.get("retry-after")) || 1), call.signal);
    }
  }
}

export function rollbackLines({ server, who }: Identity, { path, to, metadata, until }: Required<Rollback>) {
  const options: Option[] = [["--to", new Date(to).toISOString()]];
  if (metadata) options.push(["--metadata"]);
  const url = `${server}/${keyRoute(path, "_rollback")}?to=${to}&until=${until}${metadata ? "&metadata" : ""}`;
  const pages = curlPages({ method: "POST", url, headers: [STRICT], authenticated: who !== null });
  // It prints the keys that were left alone, and fails if there are any or if the last page is missing.
  const check =
    '[.[].items[] | select(.action | IN("unknown", "changed", "refused"))] as $left | $left[], ($left == [] and any(.next == null))';
  return { kvs: kvs(server, "rollback", [path || "/"], options), curl: `${pages} | ${shell("jq", "-sce", check)}` };
}
