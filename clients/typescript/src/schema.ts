import { Document } from "./document.js";
import { describeIssues, describeThrown, type Issue, pathOf, pathsWithin } from "./issues.js";
import { formatPath } from "./objects.js";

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

/** Returns a stored value as JSON, as a string if it is text, or else as a `Uint8Array`. Its type is not checked. */
export function decode<T = unknown>(value: unknown): T;
/**
 * Converts a stored value by a synchronous schema, as `bind` does: text is parsed as JSON if the schema rejects the
 * string. Throws `InvalidConfigError`.
 */
export function decode<S extends Schema>(value: unknown, schema: S): OutputOf<S>;
export function decode(value: unknown, schema?: Schema): unknown {
  const document = new Document("", [{ key: "", value }]);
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
  return validate(document, schema, new Map());
}

/**
 * A schema does not reveal its types. So the texts that it rejects are parsed, and it gets the document again.
 * `asText` has the issues that those texts had, by their paths.
 */
function validate(document: Document, schema: Schema, asText: Map<string, Issue>): ReturnType<typeof convert> {
  const fail = (thrown: unknown): never => {
    throw document.invalid(describeThrown(thrown, document));
  };
  const judge = (outcome: Outcome<unknown>) => {
    if (!outcome.issues) return { value: outcome.value };
    const parsed = outcome.issues.filter((issue) => pathsWithin(issue).filter((it) => document.parseTextAt(it)).length);
    for (const issue of parsed) asText.set(formatPath(pathOf(issue)), issue);
    if (parsed.length) return validate(document, schema, asText);
    // A text that was too short, for example, is not wrong for being a number.
    const original = (issue: Issue) => (wantsString(issue) && asText.get(formatPath(pathOf(issue)))) || issue;
    throw document.invalid(describeIssues(Array.from(outcome.issues, original), document));
  };
  let outcome: ReturnType<Schema["~standard"]["validate"]>;
  try {
    outcome = schema["~standard"].validate(document.plain());
  } catch (thrown) {
    return fail(thrown);
  }
  return isThenable(outcome) ? outcome.then(judge, fail) : judge(outcome);
}

function wantsString({ message }: Issue): boolean {
  return /(expected|must be a) string/i.test(message);
}

/** A promise may be of another realm, so `instanceof` would miss it. */
function isThenable<T>(value: T | Promise<T>): value is Promise<T> {
  return typeof Object(value).then === "function";
}
