// Goes through two prefixes side by side, and finds the keys that differ.
import type { Api } from "../api/client";
import { isSame } from "../differences/field_list";
import { advance, type Entry, fill, type Reader } from "./reader";
import type { Step } from "./scan";

export type Readers = [from: Reader, to: Reader];

/** The keys with one name below both prefixes. One of them can be missing. */
export interface Pair {
  from: Entry | undefined;
  to: Entry | undefined;
}

export async function compareNext(
  api: Api,
  readers: Readers,
  signal: AbortSignal,
): Promise<Step<Readers, Pair> | undefined> {
  const [left, right] = await Promise.all([fill(api, readers[0], signal), fill(api, readers[1], signal)]);
  const order = compareNames(nextName(left), nextName(right));
  const from = order <= 0 ? left.entries[0] : undefined;
  const to = order >= 0 ? right.entries[0] : undefined;
  if (from === undefined && to === undefined) return undefined;
  const isEqual = from && to && from.value.contentType === to.value.contentType && isSame(from.value, to.value);
  return {
    position: [from ? advance(left) : left, to ? advance(right) : right],
    result: isEqual ? undefined : { from, to },
  };
}

const nextName = ({ prefix, entries }: Reader) => entries[0]?.key.slice(prefix.length);

/** Nodes sort keys by segments in UTF-8, whereas JavaScript compares UTF-16. The end of a list comes last. */
function compareNames(one: string | undefined, other: string | undefined): number {
  if (one === other) return 0;
  if (one === undefined || other === undefined) return one === undefined ? 1 : -1;
  let at = 0;
  while (one.codePointAt(at) === other.codePointAt(at)) at += 1;
  const rank = (name: string) => (name[at] === "/" ? 0 : (name.codePointAt(at) ?? -1));
  return rank(one) - rank(other);
}
