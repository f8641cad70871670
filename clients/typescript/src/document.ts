// One document of plain values, made of a key and the keys below it.
import { Bytes, textOf } from "./bytes.js";
import { InvalidConfigError } from "./errors.js";
import { parse } from "./json.js";
import { clone, entriesOf, isPlainObject, kindOf, mapLeaves, merge } from "./objects.js";
import type { Entry } from "./values.js";

/** Stored text. Unlike a JSON string, it may stand for a value of another type. */
class Text {
  value: unknown;
  isParsed = false;

  constructor(readonly text: string) {
    this.value = text;
  }

  /** Returns whether the text now stands for another value. Quotation marks are never removed. */
  parse(): boolean {
    if (this.isParsed) return false;
    const text = this.text.trim();
    try {
      const value = parse(/^(true|false)$/i.test(text) ? text.toLowerCase() : text);
      if (typeof value !== "string") [this.value, this.isParsed] = [value, true];
    } catch {
      // The schema's issue about the string remains.
    }
    return this.isParsed;
  }
}

/** A key, which need not have a value, with the keys directly below it. */
interface Branch {
  entry?: Pick<Entry, "key" | "value">;
  children: Map<string, Branch>;
}

export class Document {
  /** What the store has, with a {@link Text} for each text. */
  readonly #stored: unknown;
  readonly #root: Branch = { children: new Map() };
  readonly #defaults: unknown;

  /** Throws `InvalidConfigError` if a key has keys below it, and a value that is not an object. */
  constructor(
    readonly key: string,
    entries: Pick<Entry, "key" | "value">[],
    defaults?: unknown,
  ) {
    for (const entry of entries) this.#add(entry);
    // Without keys, even defaults that are no object stay as they are.
    this.#stored = entries.length || defaults === undefined ? this.#assemble(this.#root) : defaults;
    this.#defaults = defaults;
  }

  /** Returns new objects each time, since a schema may modify its input. */
  plain(): unknown {
    const stored = mapLeaves(this.#stored, (leaf) => (leaf instanceof Text ? leaf.value : leaf));
    return clone(merge(this.#defaults, stored));
  }

  /** Parses the text at a path as JSON. Returns false if there is no text, or nothing to change. */
  parseTextAt(path: readonly PropertyKey[]): boolean {
    const member = memberAt(this.#stored, path);
    return member instanceof Text && member.parse();
  }

  /** The key whose value has the member at a path, or would have to have it. */
  keyAt(path: readonly PropertyKey[]): string | undefined {
    let [branch, key]: [Branch | undefined, string | undefined] = [this.#root, this.#root.entry?.key];
    for (const step of path) {
      branch = branch?.children.get(String(step));
      key = branch?.entry?.key ?? key;
    }
    return key;
  }

  invalid(reason: string): InvalidConfigError {
    return new InvalidConfigError(`the ${this.key ? `configuration "${this.key}"` : "value"} is invalid: ${reason}`);
  }

  #add(entry: Pick<Entry, "key" | "value">): void {
    let branch = this.#root;
    for (const segment of entry.key.slice(this.key.length).split("/").filter(Boolean)) {
      const child = branch.children.get(segment) ?? { children: new Map() };
      branch.children.set(segment, child);
      branch = child;
    }
    branch.entry = entry;
  }

  #assemble({ entry, children }: Branch): unknown {
    const own = entry ? leafOf(entry.value) : {};
    if (!children.size) return own;
    if (!isPlainObject(own)) throw this.invalid(`the key ${entry?.key} has keys below it, but its value is no object`);
    const sorted = [...children].sort(([a], [b]) => (a < b ? -1 : 1));
    return merge(own, Object.fromEntries(sorted.map(([name, child]) => [name, this.#assemble(child)])));
  }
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

function leafOf(value: unknown): unknown {
  if (!(value instanceof Bytes)) return value;
  const text = textOf(value.data);
  return text === undefined ? value.data : new Text(text);
}
