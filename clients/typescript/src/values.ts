// What the store returns, and its form in JSON.
import { TextDecoder } from "#platform";
import { Bytes, toUint8Array } from "./bytes.js";
import { parse, stringify } from "./json.js";
import { isUint8Array } from "./objects.js";

const JSON_TYPE = "application/json";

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

export function toEntry<T>({ key, uuid, timestamp, expires, data, content_type, data_base64 }: Fields): Entry<T> {
  if (data === undefined) {
    if (data_base64 === undefined) throw new TypeError(`the value of ${key} is missing`);
    const bytes = Uint8Array.from(atob(data_base64), (character) => character.charCodeAt(0));
    // In a stream, JSON with a carriage return arrives as bytes.
    data = content_type === JSON_TYPE ? parse(new TextDecoder().decode(bytes)) : new Bytes(bytes, content_type);
  }
  return { key, uuid, timestamp, value: data as T, ...(expires && { expires }) };
}
