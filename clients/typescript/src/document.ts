// One document of plain values, made of a key and the keys below it.
import { Bytes, textOf } from "./bytes.js";
import { InvalidConfigError } from "./errors.js";
import { parse } from "./json.js";
import { clone, entriesOf, isPlainObject, kindOf, merge } from "./objects.js";
import { type Entry, literalOf } from "./values.js";

/** A key, which need not have a value, with the keys directly below it. */
interface Branch {
  key?: string;
  value?: unknown;
  /** Stored text that has not been parsed. Unlike a JSON string, it may stand for a value of another type. */
  text?: string;
  /** The stored text of a number or boolean that has not become a string. */
  literal?: string;
  children: Map<string, Branch>;
}

export class Document {
  readonly #root: Branch = { children: new Map() };
  readonly #defaults: unknown;
  readonly #removed: (readonly PropertyKey[])[] = [];

  constructor(
    readonly key: string,
    entries: Pick<Entry, "key" | "value">[],
    readonly isTyped: boolean,
    defaults?: unknown,
  ) {
    for (const entry of [...entries].sort((a, b) => (a.key < b.key ? -1 : 1))) this.#add(entry);
    // Without keys, even defaults that are no object stay as they are.
    if (!entries.length) this.#root.value = defaults === undefined ? {} : defaults;
    this.#defaults = defaults;
  }

  /** Returns new objects each time, since a schema may modify its input. */
  plain(): unknown {
    const plain = clone(merge(this.#defaults, assemble(this.#root)));
    for (const path of this.#removed) delete Object(memberAt(plain, path.slice(0, -1)))[String(path.at(-1))];
    return plain;
  }

  /** Removes the members at those paths where a stored null lies over a default. Returns whether there was any. */
  removeNullsAt(paths: readonly PropertyKey[][]): boolean {
    const plain = this.plain();
    const nulls = paths.filter(
      (path) => path.length && memberAt(plain, path) === null && hasMember(this.#defaults, path),
    );
    this.#removed.push(...nulls);
    return nulls.length > 0;
  }

  /** Parses the text at a path as JSON. Returns false if there is no text, or nothing to change. */
  parseTextAt(path: readonly PropertyKey[]): boolean {
    const branch = this.#branchAt(path);
    return branch !== undefined && parseText(branch);
  }

  /** Turns the number or boolean that is the whole value of the key at a path into its stored text, if there is one. */
  quoteAt(path: readonly PropertyKey[]): boolean {
    const branch = this.#branchAt(path);
    if (branch?.literal === undefined) return false;
    [branch.value, branch.literal] = [branch.literal, undefined];
    return true;
  }

  /** How many steps of a path lead to the key whose value has the member at its end, or would have to have it. */
  depthOfKeyAt(path: readonly PropertyKey[]): number {
    return path.findLastIndex((_, index) => this.#branchAt(path.slice(0, index + 1))?.key) + 1;
  }

  /** The key of the document, with the steps of a path as further segments. */
  keyOf(path: readonly PropertyKey[]): string {
    return [...(this.key ? [this.key] : []), ...path.map(String)].join("/");
  }

  invalid(reason: string, path: readonly PropertyKey[] = []): InvalidConfigError {
    const message = `the ${this.key ? `configuration "${this.key}"` : "value"} is invalid: ${reason}`;
    return Object.assign(new InvalidConfigError(message), { path: this.keyOf(path) });
  }

  #branchAt(path: readonly PropertyKey[]): Branch | undefined {
    return path.reduce<Branch | undefined>((branch, step) => branch?.children.get(String(step)), this.#root);
  }

  /** A key must be added before those below it. */
  #add(entry: Pick<Entry, "key" | "value">): void {
    let branch = this.#root;
    for (const segment of entry.key.slice(this.key.length).split("/").filter(Boolean)) {
      // The keys below a text make it an object, so no schema would ask for the text to be parsed.
      if (this.isTyped) parseText(branch);
      const child = branch.children.get(segment) ?? { children: new Map() };
      branch.children.set(segment, child);
      branch = child;
    }
    const { key, value } = entry;
    const text = value instanceof Bytes ? textOf(value.data) : undefined;
    const plain = value instanceof Bytes ? (text ?? value.data) : value;
    Object.assign(branch, { key, value: plain, text, literal: literalOf(entry) });
  }
}

/** The keys below a key are merged into its value, or replace it if it is no object. */
function assemble({ value, children }: Branch): unknown {
  if (!children.size) return value;
  return merge(value, Object.fromEntries(Array.from(children, ([name, child]) => [name, assemble(child)])));
}

/** Returns whether the text now stands for another value. Quotation marks are never removed. */
function parseText(branch: Branch): boolean {
  // This also removes a byte order mark.
  const text = branch.text?.trim();
  branch.text = undefined;
  if (!text || text.startsWith('"')) return false;
  try {
    branch.value = parse(/^(true|false)$/i.test(text) ? text.toLowerCase() : text);
    return true;
  } catch {
    // The schema's issue about the string remains.
    return false;
  }
}

/** Lists are replaced whole, so nothing in them counts. Neither does null. */
function hasMember(value: unknown, [name, ...rest]: readonly PropertyKey[]): boolean {
  if (name === undefined) return value !== null;
  return kindOf(value) === "Object" && Object.hasOwn(Object(value), name) && hasMember(Object(value)[name], rest);
}

export function memberAt(value: unknown, path: readonly PropertyKey[]): unknown {
  let member = value;
  for (const step of path) {
    const hasStep = (isPlainObject(member) || Array.isArray(member)) && Object.hasOwn(member, step);
    member = hasStep ? Object(member)[step] : undefined;
  }
  return member;
}

/** Copies the defaults, and turns their names such as "db/host" into nested objects. */
export function expandDefaults(defaults: unknown): unknown {
  if (!["Object", "Map"].includes(kindOf(defaults))) return clone(defaults);
  const members = entriesOf(defaults as object).map(([name, value]) => ({ path: name.split("/"), value }));
  const nest = (value: unknown, name: string) => Object.fromEntries([[name, value]]);
  const parts = members.sort((a, b) => a.path.length - b.path.length).map((it) => it.path.reduceRight(nest, it.value));
  return clone(mergeAll(parts));
}

/** Merging halves avoids copying all earlier members for each further one. */
function mergeAll(parts: unknown[]): unknown {
  if (parts.length < 2) return parts[0] ?? {};
  const middle = parts.length >> 1;
  return merge(mergeAll(parts.slice(0, middle)), mergeAll(parts.slice(middle)));
}
