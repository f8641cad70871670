// What the store returns, and its form in JSON.
import { parse, stringify } from "./json.js";

const JSON_TYPE = "application/json";

/** A value that is stored as bytes instead of JSON. */
export class Bytes {
  constructor(
    readonly data: Uint8Array,
    readonly contentType = "application/octet-stream",
  ) {}
}

/** Identifies a write. */
export interface Version {
  uuid: string;
  /** In Unix milliseconds. */
  timestamp: number;
}

export interface Entry<T = unknown> extends Version {
  key: string;
  /** Parsed JSON, or {@link Bytes}. Its type is not checked. */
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
  if (value instanceof Uint8Array) return new Bytes(value);
  return value instanceof Bytes ? value : new Bytes(new TextEncoder().encode(stringify(value)), JSON_TYPE);
}

export function valueFields(value: unknown, jsonField: string): object {
  if (!(value instanceof Bytes || value instanceof Uint8Array)) return { [jsonField]: value };
  const { data, contentType } = encode(value);
  return {
    content_type: contentType,
    data_base64: btoa(Array.from(data, (byte) => String.fromCharCode(byte)).join("")),
  };
}

export function toEntry<T>({ key, uuid, timestamp, expires, data, content_type, data_base64 }: Fields): Entry<T> {
  if (data === undefined) {
    if (data_base64 === undefined) throw new TypeError(`the value of ${key} is missing`);
    const bytes = Uint8Array.from(atob(data_base64), (character) => character.charCodeAt(0));
    // In a stream, JSON with a carriage return arrives as bytes.
    data = content_type === JSON_TYPE ? parse(new TextDecoder().decode(bytes)) : new Bytes(bytes, content_type);
  }
  return { key, uuid, timestamp, value: data as T, ...(expires && { expires }) };
}

export function clone(value: unknown): unknown {
  return value instanceof Bytes ? new Bytes(value.data.slice(), value.contentType) : structuredClone(value);
}
