// What a schema reports about an invalid document, without the stored values and names that may be secrets.
import { type Document, memberAt } from "./document.js";
import type { InvalidConfigError } from "./errors.js";
import { formatPath, kindOf, mapLeaves } from "./objects.js";
import { HIDDEN_NAME, SecretNames } from "./secrets.js";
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

export function errorFor(issues: readonly Issue[], document: Document, schema: object): InvalidConfigError {
  const plain = document.plain();
  const secrets = new SecretNames(document.key, plain, schema);
  const shown = issues.slice(0, MAX_ISSUES).map((issue) => {
    const [path, depth] = [secrets.hideIn(pathOf(issue)), document.depthOfKeyAt(pathOf(issue))];
    const place = [path.length && `field ${formatPath(path)}`, depth && `key ${document.keyOf(path.slice(0, depth))}`];
    const message = redact(String(issue.message).replace(ECHO, ""), secrets, plain, memberAt(plain, pathOf(issue)));
    return [place.filter(Boolean).join(" of "), message].filter(Boolean).join(": ");
  });
  const rest = issues.length - shown.length;
  const reason = [...shown, ...(rest ? [`and ${rest} more`] : [])].join("; ");
  return document.invalid(reason, issues[0] && secrets.hideIn(pathOf(issues[0])));
}

export function describeThrown(thrown: unknown, document: Document, schema: object): string {
  const plain = document.plain();
  const secrets = new SecretNames(document.key, plain, schema);
  // A parser quotes only a part of its input, which would not be recognized.
  const isParserError = kindOf(thrown) === "Error" && Object(thrown).name === "SyntaxError";
  return `the schema has thrown ${isParserError ? "SyntaxError" : redact(describe(thrown), secrets, plain, plain)}`;
}

function redact(message: string, secrets: SecretNames, document: unknown, field: unknown): string {
  const names = new Set(textsIn(secrets.all()).filter(Boolean));
  const texts = [...names, ...textsIn(document).filter((text) => text.length >= MIN_DISTINCT_LENGTH)];
  const echoed = texts.filter((text) => message.includes(text)).sort((a, b) => b.length - a.length);
  const cleaned = echoed.reduce((rest, it) => (names.has(it) ? hideName(rest, it) : rest.replaceAll(it, "…")), message);
  const words = new Set(textsIn(field));
  return cleaned.replace(/-?[\p{L}\d]+(?:\.\d+)?/gu, (word) => (words.has(word) ? "…" : word));
}

function hideName(message: string, name: string): string {
  return message.replaceAll(name, (_, at: number) => {
    const isInWord = /[\p{L}\d]/u.test(message.charAt(at - 1) + message.charAt(at + name.length));
    return isInWord && name.length < MIN_DISTINCT_LENGTH ? name : HIDDEN_NAME;
  });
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
