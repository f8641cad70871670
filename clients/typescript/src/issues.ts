// What a schema reports about an invalid document, without the stored values, which may be secrets.
import { type Document, memberAt } from "./document.js";
import { formatPath, kindOf, mapLeaves } from "./objects.js";
import { describe } from "./warnings.js";

const MAX_ISSUES = 5;
/** A shorter value is likely to occur in a message by chance, so it is removed only as a word about its own field. */
const MIN_DISTINCT_LENGTH = 4;
/** Valibot and ArkType end a message with the value. zod names only its type there. */
const ECHO =
  /(?:[,:]?(?: but)? received (?!(?:undefined|null|string|number|bigint|boolean|array|object)$)| \(was (?!missing\))).*/is;

export interface Issue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

export function pathOf({ path = [] }: Issue): PropertyKey[] {
  return Array.from(path, (step) => (typeof step === "object" ? step.key : step));
}

/** The path of an issue, and those of the issues that zod (`errors`) and Valibot (`issues`) nest in one about a union. */
export function pathsWithin(issue: Issue): PropertyKey[][] {
  const { errors, issues } = issue as { errors?: unknown; issues?: unknown };
  const nested: Issue[] = [errors, issues].filter(Array.isArray).flat(2);
  const path = pathOf(issue);
  return [path, ...nested.flatMap(pathsWithin).map((rest) => [...path, ...rest])];
}

export function describeIssues(issues: readonly Issue[], document: Document): string {
  const plain = document.plain();
  const shown = issues.slice(0, MAX_ISSUES).map((issue) => {
    const path = pathOf(issue);
    const key = document.keyAt(path);
    const place = [path.length && `field ${formatPath(path)}`, key && key !== document.key && `key ${key}`];
    const message = withoutValues(String(issue.message).replace(ECHO, ""), plain, memberAt(plain, path));
    return [place.filter(Boolean).join(" of "), message].filter(Boolean).join(": ");
  });
  const rest = issues.length - shown.length;
  return [...shown, ...(rest ? [`and ${rest} more`] : [])].join("; ");
}

export function describeThrown(thrown: unknown, document: Document): string {
  const plain = document.plain();
  // A parser quotes only a part of its input, which would not be recognized.
  const isParserError = kindOf(thrown) === "Error" && Object(thrown).name === "SyntaxError";
  return `the schema has thrown ${isParserError ? "SyntaxError" : withoutValues(describe(thrown), plain, plain)}`;
}

function withoutValues(message: string, document: unknown, field: unknown): string {
  const echoed = textsIn(document).filter((text) => text.length >= MIN_DISTINCT_LENGTH && message.includes(text));
  const cleaned = echoed.sort((a, b) => b.length - a.length).reduce((rest, it) => rest.replaceAll(it, "…"), message);
  const words = new Set(textsIn(field));
  return cleaned.replace(/-?[\p{L}\d]+(?:\.\d+)?/gu, (word) => (words.has(word) ? "…" : word));
}

/** The forms in which a message may contain the strings and numbers of a value. */
function textsIn(value: unknown): string[] {
  const texts: string[] = [];
  mapLeaves(value, (leaf) => {
    if (typeof leaf === "number" || typeof leaf === "bigint") texts.push(String(leaf));
    if (typeof leaf === "string") texts.push(leaf, leaf.trim(), leaf.toLowerCase(), JSON.stringify(leaf).slice(1, -1));
    // The message may be about the number that has since become this string.
    if (typeof leaf === "string" && /^-?\d/.test(leaf)) texts.push(String(Number(leaf)));
  });
  return texts;
}
