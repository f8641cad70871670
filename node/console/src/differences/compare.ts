// What differs between two values: fields for JSON and YAML, lines for other text.
import { containsSecret } from "../secrets";
import { fieldsOf, type Tree } from "./fields";

/** A value as text, with its structure if it has one. */
export interface Document {
  text: string;
  tree?: Tree | undefined;
}

/** A side is missing if the field or line is new, or was removed. */
export interface Difference {
  /** The path of a field or the number of a line; empty for the whole value. */
  place: string;
  before?: string | undefined;
  after?: string | undefined;
  isSecret: boolean;
}

/** `null` stands for a key without a value. The result is empty if only layout, order or comments differ. */
export function compare(before: Document | null, after: Document | null): Difference[] {
  const isStructured = [before, after].every((side) => side === null || side.tree !== undefined);
  return isStructured ? compareFields(before?.tree, after?.tree) : compareLines(before, after);
}

/** Decides for all that cannot mask single fields. The text counts too, since it has the comments. */
export const hasSecret = (document: Document | null) =>
  document !== null &&
  (containsSecret(document.text) || [...fieldsOf(document.tree).values()].some(({ isSecret }) => isSecret));

function compareFields(before: Tree | undefined, after: Tree | undefined): Difference[] {
  const [old, now] = [fieldsOf(before, after), fieldsOf(after, before)];
  return [...new Set([...old.keys(), ...now.keys()])].flatMap((place) => {
    const [from, to] = [old.get(place), now.get(place)];
    const isSecret = from?.isSecret === true || to?.isSecret === true;
    return from?.text === to?.text ? [] : [{ place, before: from?.text, after: to?.text, isSecret }];
  });
}

function compareLines(before: Document | null, after: Document | null): Difference[] {
  // In an unknown format, a secret can go on in any line.
  const isSecret = hasSecret(before) || hasSecret(after);
  const lines = (text: string | undefined) => text?.replace(/\r?\n$/, "").split(/\r?\n/) ?? [];
  const [old, now] = [lines(before?.text), lines(after?.text)];
  const [removed, added] = [missingFrom(now, old), missingFrom(old, now)];
  const isOneLine = old.length <= 1 && now.length <= 1;
  return [...new Set([...removed.keys(), ...added.keys()])]
    .sort((first, second) => first - second)
    .map((at) => ({
      place: isOneLine ? "" : `line ${at + 1}`,
      before: removed.get(at),
      after: added.get(at),
      isSecret,
    }));
}

/** Returns the `lines` that `others` lack, by their index. Unlike a shortest edit, this takes linear time. */
function missingFrom(others: string[], lines: string[]): Map<number, string> {
  const unmatched = new Map<string, number>();
  for (const line of others) unmatched.set(line, (unmatched.get(line) ?? 0) + 1);
  const missing = new Map<number, string>();
  for (const [at, line] of lines.entries()) {
    const left = unmatched.get(line) ?? 0;
    if (left === 0) missing.set(at, line);
    else unmatched.set(line, left - 1);
  }
  return missing;
}

const EXCERPT = 120;
const CONTEXT = 20;

/** Shortens a long text to the part where it begins to differ from the other one. */
export function excerpt(text: string, other = ""): string {
  if (text.length <= EXCERPT && other.length <= EXCERPT) return text;
  let same = 0;
  while (same < text.length && text[same] === other[same]) same += 1;
  const start = Math.max(0, same - CONTEXT);
  const end = start + EXCERPT;
  return `${start > 0 ? "…" : ""}${text.slice(start, end)}${end < text.length ? "…" : ""}`;
}
