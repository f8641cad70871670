// Work on a key with everything below it, in the same steps as `kvs cp -r`, `kvs mv -r` and `kvs delete -r`.
import { type Api, keyRoute } from "../api/client";
import type { TransferRequest, Transferred } from "../api/types";

export interface Entry {
  key: string;
  /** The version. What others write meanwhile is left alone. */
  uuid: string;
}

/** With more keys the command line is the better tool: it goes on when this tab is closed. */
export const MOST_KEYS = 10_000;
const PAGE = 5_000;
const BATCH = 500;

/** All keys at and below a path; `undefined` if there are more than `MOST_KEYS`. */
export async function entries(api: Api, path: string, signal?: AbortSignal): Promise<Entry[] | undefined> {
  const page = await api.all<Entry>(keyRoute(path, "_tree"), { limit: PAGE, self: path !== "" }, MOST_KEYS, signal);
  return page.next === null && page.items.length <= MOST_KEYS ? page.items : undefined;
}

/** Whether there are keys at or below a path that the caller may not read; `undefined` if the node does not tell. */
export async function hasHidden(api: Api, path: string, signal: AbortSignal): Promise<boolean | undefined> {
  const query = { limit: 1, hidden: true };
  return (await api.json<{ hidden?: boolean }>(keyRoute(path, "_ls"), { query, signal })).hidden;
}

interface BatchResult {
  items: { status: number }[];
}

/** Deletes entries that nobody has changed. Returns the number of the others. */
export async function deleteEntries(api: Api, all: Entry[], onProgress: (done: number) => void): Promise<number> {
  let kept = 0;
  for (let at = 0; at < all.length; at += BATCH) {
    const part = all.slice(at, at + BATCH);
    const items = part.map(({ key, uuid }) => ({ op: "delete", key, if_match: `"${uuid}"` }));
    const result: BatchResult = await api.json("kv/_batch", { method: "POST", json: { items } });
    kept += result.items.filter(({ status }) => status >= 300 && status !== 404).length;
    onProgress(at + part.length);
  }
  return kept;
}

/** Lets the node copy or move keys, a part in each request. */
export async function transfer(api: Api, route: string, json: TransferRequest, onProgress: (done: number) => void) {
  const notes: string[] = [];
  let after: string | null | undefined;
  for (;;) {
    const done: Transferred = await api.json(route, { method: "POST", json, query: { after } });
    notes.push(...done.notes);
    onProgress(done.keys);
    after = done.next;
    if (typeof after !== "string") return { keys: done.keys, notes };
  }
}
