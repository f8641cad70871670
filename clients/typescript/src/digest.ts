import { sha256 } from "#platform";
import type { Entry } from "./values.js";

/** Identifies the versions of some entries, so that a node that has the same ones need not list them. */
export async function digestOf(entries: Iterable<Entry>): Promise<string | undefined> {
  // Keys are sorted segment by segment.
  const sorted = Array.from(entries, (entry) => ({ entry, place: entry.key.replaceAll("/", "\x01") }));
  sorted.sort((a, b) => (a.place < b.place ? -1 : 1));
  return sha256(sorted.map(({ entry }) => `${entry.uuid} ${entry.timestamp} ${entry.key}\n`).join(""));
}
