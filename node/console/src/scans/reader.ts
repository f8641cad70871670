// Reads the values at and below a prefix in order, with one page in memory.
import { type Api, keyRoute } from "../api/client";
import type { Page } from "../api/types";
import { fromBase64, type Value } from "../keys/value";

export interface Entry {
  key: string;
  value: Value;
}

/** It never changes, so a step that fails or is aborted can be repeated. */
export interface Reader {
  prefix: string;
  /** The rest of the current page. */
  entries: Entry[];
  /** The cursor of the next page: missing before the first page, and `null` after the last one. */
  next?: string | null;
}

interface Item {
  key: string;
  uuid: string;
  content_type: string;
  data_base64: string;
}

export const readerOf = (prefix: string): Reader => ({ prefix, entries: [] });

export const advance = (reader: Reader): Reader => ({ ...reader, entries: reader.entries.slice(1) });

/** Returns a reader that has an entry or has ended. Pages of unreadable keys are empty. */
export async function fill(api: Api, reader: Reader, signal: AbortSignal): Promise<Reader> {
  if (reader.entries.length > 0 || reader.next === null) return reader;
  const { prefix } = reader;
  const query = { format: "bytes", self: prefix !== "", after: reader.next };
  const { items, next } = await api.json<Page<Item>>(keyRoute(prefix, "_tree"), { query, signal });
  const entries = items.map(({ key, uuid, content_type, data_base64 }) => ({
    key,
    value: { uuid, contentType: content_type, bytes: fromBase64(data_base64) },
  }));
  return fill(api, { prefix, entries, next }, signal);
}
