// What the store returns, and its form in JSON.
import { TextDecoder } from "#platform";
import { Bytes, toUint8Array } from "./bytes.js";
import { dataLiterals, parse, stringify, verbatim } from "./json.js";
import { isUint8Array } from "./objects.js";

const JSON_TYPE = "application/json";
/** The hidden member of each entry, which has the stored digits of a number. All copies of the library know it. */
const LITERAL = Symbol.for("kalzu-kvs.literal");

/** Identifies a write. */
export interface Version {
  uuid: string;
  /** In Unix milliseconds. */
  timestamp: number;
}

export interface Entry<T = unknown> extends Version {
  key: string;
  /** Parsed JSON, or {@link Bytes}. Its type is not checked. `decode` turns text into a string. */
  value: T;
  /** In Unix milliseconds. `get` and batches do not report it. */
  expires?: number;
}

/** A version in the history of a key. */
export interface Revision extends Version {
  op: "put" | "delete";
  current: boolean;
}

/** A direct child of a prefix. */
export interface Child {
  name: string;
  key: string;
  hasValue: boolean;
  hasChildren: boolean;
}

/**
 * An event of a watch. Another watch can continue after its cursor.
 * After "reset", discard what you have: all keys follow again, and then "caught-up".
 */
export type Change<T = unknown> = { cursor: string } & (
  | ({ op: "put" } & Entry<T>)
  | { op: "delete" | "expire"; key: string }
  | { op: "reset" | "caught-up" }
);

export interface Fields extends Version {
  key: string;
  expires?: number | null;
  data?: unknown;
  content_type?: string;
  data_base64?: string;
}

export function encode(value: unknown): Bytes {
  if (isUint8Array(value)) return new Bytes(value);
  if (value instanceof Bytes) return new Bytes(toUint8Array(value.data), value.contentType);
  return new Bytes(toUint8Array(stringify(value)), JSON_TYPE);
}

export function valueFields(value: unknown, jsonField: string): object {
  if (!(value instanceof Bytes || isUint8Array(value))) return { [jsonField]: value };
  const { data, contentType } = encode(value);
  return {
    content_type: contentType,
    data_base64: btoa(Array.from(data, (byte) => String.fromCharCode(byte)).join("")),
  };
}

/** The value of an entry as a cache file has it. */
export function savedFields(entry: Entry): object {
  const literal = typeof entry.value === "number" && literalOf(entry);
  return valueFields(literal ? verbatim(literal) : entry.value, "data");
}

/** The fields must be the object that `parse` has returned, since a copy lacks the digits of a number. */
export function toEntry<T>(fields: Fields, key = fields.key): Entry<T> {
  const { uuid, timestamp, expires } = fields;
  const [value, literal] = readValue(fields, key);
  return marked({ key, uuid, timestamp, value: value as T, ...(expires && { expires }) }, literal);
}

export function toPut(fields: Fields, cursor: string): Change & Entry {
  const entry = toEntry(fields);
  return marked({ op: "put" as const, ...entry, cursor }, literalOf(entry));
}

/** Whether the library has returned this as an entry. A stored document with the same members is none. */
export function isEntry(value: unknown): value is Entry {
  return LITERAL in Object(value);
}

/** The stored text of an entry whose value is a number or a boolean. */
export function literalOf(entry: Pick<Entry, "value">): string | undefined {
  const { value } = entry;
  if (typeof value === "number") return Object(entry)[LITERAL];
  return typeof value === "boolean" || typeof value === "bigint" ? String(value) : undefined;
}

function marked<T>(entry: T, literal: string | undefined): T {
  return Object.defineProperty(entry, LITERAL, { value: literal });
}

function readValue(fields: Fields, key: string): [value: unknown, literal?: string] {
  const { data, content_type, data_base64 } = fields;
  if (typeof data === "number") return [data, dataLiterals.get(fields) ?? String(data)];
  if (data !== undefined) return [data];
  if (data_base64 === undefined) throw new TypeError(`the value of ${key} is missing`);
  const bytes = Uint8Array.from(atob(data_base64), (character) => character.charCodeAt(0));
  if (content_type !== JSON_TYPE) return [new Bytes(bytes, content_type)];
  // In a stream, JSON with a carriage return arrives as bytes.
  const text = new TextDecoder().decode(bytes);
  const value = parse(text);
  return typeof value === "number" ? [value, text.trim()] : [value];
}
