// Where a text occurs in a value.
import { compare, type Document } from "../differences/compare";

export interface Match {
  /** The path of a field or the number of a line; empty for the whole value. */
  place: string;
  /** The first occurrence, with its surroundings. It is empty if only the name of the field matches. */
  parts: [before: string, found: string, after: string];
  isSecret: boolean;
}

export const patternOf = (text: string, ignoresCase: boolean) =>
  new RegExp(text.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&"), ignoresCase ? "iu" : "u");

/** Whether a value is worth parsing. An escape can hide the text, as in `https:\/\/`. */
export const mayMatch = (text: string, pattern: RegExp) => pattern.test(text) || text.includes("\\");

/** Returns the matching fields, or else the lines, which also cover comments and text that spans fields. */
export function matchesIn({ text, tree }: Document, pattern: RegExp): Match[] {
  // Everything differs from a missing value. So places and secrets are the same here as in differences.
  const fields = tree === undefined ? [] : compare(null, { text, tree });
  const inFields = fields.flatMap(({ place, after = "", isSecret }) => {
    const value = unquoted(after);
    const isFound = pattern.test(value) || pattern.test(place.replace(/^\.|\[\d+\]/g, ""));
    return isFound ? [{ place, parts: partsOf(value, pattern), isSecret }] : [];
  });
  if (inFields.length > 0) return inFields;
  const hasSecretField = fields.some(({ isSecret }) => isSecret);
  return compare(null, { text }).flatMap(({ place, after = "", isSecret }) =>
    pattern.test(after) ? [{ place, parts: partsOf(after, pattern), isSecret: isSecret || hasSecretField }] : [],
  );
}

const unquoted = (scalar: string): string => (scalar.startsWith('"') ? JSON.parse(scalar) : scalar);

const CONTEXT = 60;

function partsOf(text: string, pattern: RegExp): Match["parts"] {
  const match = pattern.exec(text);
  const [start, found] = [match?.index ?? 0, match?.[0] ?? ""];
  const [before, after] = [text.slice(0, start), text.slice(start + found.length)];
  return [
    before.length > CONTEXT ? `…${before.slice(-CONTEXT)}` : before,
    found,
    after.length > CONTEXT ? `${after.slice(0, CONTEXT)}…` : after,
  ];
}
