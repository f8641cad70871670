import { Document } from "./document.js";
import { describeThrown, errorFor, type Issue, pathOf, pathsWithin } from "./issues.js";
import { formatPath } from "./objects.js";
import { isEntry } from "./values.js";

/** The part of version 1 of Standard Schema that the library uses. zod, Valibot and ArkType implement it. */
export interface Schema<Input = unknown, Output = Input> {
  readonly "~standard": {
    readonly version: 1;
    readonly vendor: string;
    readonly validate: (value: unknown) => Outcome<Output> | Promise<Outcome<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

export type InputOf<S extends Schema> = NonNullable<S["~standard"]["types"]>["input"];
export type OutputOf<S extends Schema> = NonNullable<S["~standard"]["types"]>["output"];

type Outcome<T> = { readonly value: T; readonly issues?: undefined } | { readonly issues: readonly Issue[] };

/**
 * Takes an entry or a stored value, and returns the value as JSON, as a string if it is text, or else as a
 * `Uint8Array`. Its type is not checked.
 */
export function decode<T = unknown>(stored: unknown): T;
/**
 * Converts an entry or a stored value by a synchronous schema, as `bind` does. A number fits a string only if you pass
 * the entry, which has its stored digits. Throws `InvalidConfigError`.
 */
export function decode<S extends Schema>(stored: unknown, schema: S): OutputOf<S>;
export function decode(stored: unknown, schema?: Schema): unknown {
  const entry = isEntry(stored) ? stored : { key: "", value: stored };
  const document = new Document(entry.key, [entry], Boolean(schema));
  const converted = convert(document, schema);
  if (!isThenable(converted)) return converted.value;
  // Nobody gets this promise, so its failure must not end the program.
  converted.then(undefined, () => {});
  throw new TypeError("decode needs a synchronous schema");
}

export function isSchema(value: unknown): value is Schema {
  return typeof Object(value)["~standard"]?.validate === "function";
}

/** Converts a document, or throws `InvalidConfigError`. The result is a promise only if the schema returns one. */
export function convert(document: Document, schema?: Schema): { value: unknown } | Promise<{ value: unknown }> {
  if (!schema) return { value: document.plain() };
  if (!isSchema(schema)) throw new TypeError("the schema does not implement Standard Schema");
  return validate(document, schema, { asText: new Map(), unquoted: new Map() });
}

/** The issues that values had before they were converted, by their paths. */
type Earlier = Record<"asText" | "unquoted", Map<string, Issue>>;

/** A schema does not reveal its types. So the values that it rejects are converted, and it gets the document again. */
function validate(document: Document, schema: Schema, earlier: Earlier): ReturnType<typeof convert> {
  const fail = (thrown: unknown): never => {
    throw document.invalid(describeThrown(thrown, document, schema));
  };
  const judge = (outcome: Outcome<unknown>) => {
    if (!outcome.issues) return { value: outcome.value };
    if (convertRejected(document, outcome.issues, earlier)) return validate(document, schema, earlier);
    if (document.removeNullsAt(Array.from(outcome.issues, pathsWithin).flat()))
      return validate(document, schema, earlier);
    const issues = Array.from(outcome.issues, (issue) => causeOf(issue, earlier));
    throw errorFor(issues, document, schema);
  };
  let outcome: ReturnType<Schema["~standard"]["validate"]>;
  try {
    outcome = schema["~standard"].validate(document.plain());
  } catch (thrown) {
    return fail(thrown);
  }
  return isThenable(outcome) ? outcome.then(judge, fail) : judge(outcome);
}

/** Returns whether anything has changed. Texts come first, since a union may take a number once they are parsed. */
function convertRejected(document: Document, issues: readonly Issue[], { asText, unquoted }: Earlier): boolean {
  const convertAll = (convertAt: (path: PropertyKey[]) => boolean, before: Map<string, Issue>) => {
    const converted = issues.filter((issue) => pathsWithin(issue).filter(convertAt).length);
    for (const issue of converted) before.set(formatPath(pathOf(issue)), issue);
    return converted.length > 0;
  };
  return convertAll((it) => document.parseTextAt(it), asText) || convertAll((it) => document.quoteAt(it), unquoted);
}

/** A text that was too short is not wrong for being a number, nor a number that was too large for being a string. */
function causeOf(issue: Issue, { asText, unquoted }: Earlier): Issue {
  const path = formatPath(pathOf(issue));
  const asNumber = unquoted.get(path);
  if (asNumber && !wantsString(asNumber)) return asNumber;
  return (wantsString(issue) && asText.get(path)) || issue;
}

function wantsString({ message }: Issue): boolean {
  return /(expected|must be a) string/i.test(message);
}

/** A promise may be of another realm, so `instanceof` would miss it. */
function isThenable<T>(value: T | Promise<T>): value is Promise<T> {
  return typeof Object(value).then === "function";
}
