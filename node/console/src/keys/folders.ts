// The tree of keys as far as it was loaded. Folders are loaded when they are opened, a page at a time.
import { type Api, ApiError, keyRoute } from "../api/client";
import type { ListItem, Page } from "../api/types";

/** The children of a prefix. */
export interface Folder {
  items: ListItem[];
  /** The cursor of the next page: `undefined` before the first one, `null` after the last one. */
  next: string | null | undefined;
  loading: boolean;
  error?: ApiError;
}

export type Row =
  | { kind: "key"; id: string; level: number; item: ListItem; isOpen: boolean }
  /** Loads the next page when it is scrolled into view. */
  | { kind: "more"; id: string; level: number; prefix: string; next: Folder["next"]; error: ApiError | undefined };

/** The first page is small, so that a folder opens at once; the next ones are as large as the node allows. */
const FIRST_PAGE = 200;
const PAGE = 1_000;

export class Folders {
  readonly #api: Api;
  readonly #onChange: () => void;
  readonly #folders = new Map<string, Folder>();
  readonly #open = new Set<string>([""]);

  constructor(api: Api, onChange: () => void) {
    this.#api = api;
    this.#onChange = onChange;
  }

  isOpen = (prefix: string) => this.#open.has(prefix);

  open(prefix: string) {
    this.#open.add(prefix);
    if (!this.#folders.has(prefix)) this.load(prefix);
    this.#onChange();
  }

  close(prefix: string) {
    this.#open.delete(prefix);
    this.#onChange();
  }

  /** Opens all folders above a key. */
  reveal(key: string) {
    const segments = key.split("/");
    for (let at = 0; at < segments.length; at += 1) this.open(segments.slice(0, at).join("/"));
  }

  /** Loads the page at `next` of a folder, unless that was done meanwhile. */
  async load(prefix: string, next?: Folder["next"]) {
    const folder = this.#folders.get(prefix) ?? { items: [], next: undefined, loading: false };
    if (folder.loading || folder.next === null || folder.next !== next) return;
    this.#folders.set(prefix, { items: folder.items, next: folder.next, loading: true });
    const query = { limit: folder.items.length === 0 ? FIRST_PAGE : PAGE, after: folder.next };
    try {
      const page: Page<ListItem> = await this.#api.json(keyRoute(prefix, "_ls"), { query });
      this.#folders.set(prefix, { items: [...folder.items, ...page.items], next: page.next, loading: false });
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      this.#folders.set(prefix, { ...folder, loading: false, error });
    }
    this.#onChange();
  }

  /** Loads the folders again that are above a changed key or below a changed folder, as far as they were loaded. */
  async refresh(key: string) {
    const isFolder = key === "" || key.endsWith("/");
    for (const [prefix, folder] of this.#folders) {
      const isAffected = prefix === "" || key.startsWith(`${prefix}/`) || (isFolder && prefix.startsWith(key));
      if (!isAffected || folder.loading) continue;
      const most = Math.max(folder.items.length, FIRST_PAGE);
      const query = { limit: Math.min(most, PAGE) };
      const page = await this.#api.all<ListItem>(keyRoute(prefix, "_ls"), query, most).catch(() => folder);
      this.#folders.set(prefix, { items: page.items, next: page.next, loading: false });
    }
    this.#onChange();
  }

  rows(): Row[] {
    const rows: Row[] = [];
    this.#add(rows, "", 1);
    return rows;
  }

  #add(rows: Row[], prefix: string, level: number) {
    const folder = this.#folders.get(prefix);
    if (folder === undefined) return;
    for (const item of folder.items) {
      const isOpen = item.children && this.#open.has(item.key);
      rows.push({ kind: "key", id: `key:${item.key}`, level, item, isOpen });
      if (isOpen) this.#add(rows, item.key, level + 1);
    }
    if (folder.next !== null) {
      rows.push({ kind: "more", id: `more:${prefix}`, level, prefix, next: folder.next, error: folder.error });
    }
  }
}
