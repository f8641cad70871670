// Requests, independent of the node that gets them.
import type { Bytes } from "./bytes.js";
import { KvsError } from "./errors.js";

export interface CallOptions {
  /** Ends the call with the signal's reason. A write may be applied nevertheless. */
  signal?: AbortSignal;
}

export interface Copies extends CallOptions {
  /** Waits until the given number of nodes have the write on disk. */
  acks?: number | "majority" | "all";
  /** Waits until the given number of sites have the write on disk. */
  sites?: number;
}

export interface WriteOptions extends Copies {
  /** The UUID that the current version must have. Only the node that gets the write checks it, so it is no lock. */
  ifMatch?: string;
}

export interface PutOptions extends WriteOptions {
  /** Requires that the key has no value. */
  ifAbsent?: boolean;
  /** The time after which the value expires, such as "90s" or "1h". */
  ttl?: string;
}

export interface Request {
  method?: string;
  path: string;
  query?: Record<string, string | number | undefined>;
  headers?: Record<string, string | undefined>;
  /** For the header Prefer (RFC 7240). */
  preferences?: string[];
  body?: Bytes;
  isStream?: boolean;
  /** Whether a write can be repeated if its response is lost. A read has none. */
  effect?: "idempotent" | "once";
}

/** Refuses the keys that would lead to another key or route. The node checks the other rules. */
export function keyPath(key: string, route = ""): string {
  const relative = key.replace(/^\//, "");
  if (route && !relative) return `/kv${route}`;
  const segments = relative.split("/");
  if (segments.some((segment) => /^(\.{0,2}$|_)/.test(segment))) {
    const message = `a segment of "${key}" is empty, "." or "..", or begins with "_"`;
    throw new KvsError(message, { code: "key-malformed", status: 400 });
  }
  return `/kv/${segments.map(encodeURIComponent).join("/")}${route}`;
}

/** A prefix may begin and end with a slash. */
export function barePrefix(prefix: string): string {
  return prefix.replace(/([^/])\/$/, "$1").replace(/^\//, "");
}

/** Whether a key is at or below a prefix. */
export function isWithin(key: string, prefix: string): boolean {
  return key.startsWith(prefix && `${prefix}/`) || key === prefix;
}

export function conditions({ ifMatch, ifAbsent }: PutOptions): { if_match?: string; if_none_match?: string } {
  return { if_match: ifMatch === undefined ? undefined : `"${ifMatch}"`, if_none_match: ifAbsent ? "*" : undefined };
}

export function write(method: string, key: string, options: PutOptions, body?: Bytes): Request {
  const { acks, sites, ttl } = options;
  const { if_match, if_none_match } = conditions(options);
  const headers = { "if-match": if_match, "if-none-match": if_none_match };
  // A second delete finds no key, and so waits for no acknowledgements.
  const effect = if_match || if_none_match || (method === "DELETE" && (acks || sites)) ? "once" : "idempotent";
  return { method, path: keyPath(key), query: { acks, sites, ttl }, headers, body, effect };
}
