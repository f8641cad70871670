import { KvsError } from "./errors.js";

/**
 * In Node.js, an omitted setting is taken from its environment variable, or else from the files url, token and ca.crt in
 * KVS_SECRET_DIR (default: /var/run/kvs), or else from KVS_SECRET_URL, KVS_SECRET_TOKEN and KVS_SECRET_CA. All files are
 * read again before each attempt of a request. The token of the Secret is sent only to the addresses that it came with.
 * Browsers have neither variables nor files.
 */
export interface Settings {
  /**
   * Addresses of one cluster, such as "db1:8080" or "https://db1" (KVS_SERVER). One without a scheme uses TLS, except on
   * loopback.
   */
  servers?: string | readonly string[];
  /** Authenticates the client (KVS_TOKEN). A function is called for each request. */
  token?: string | (() => string);
  /** A file with the token (KVS_TOKEN_FILE). */
  tokenFile?: string;
  /** A PEM file with the authorities to trust instead of those of Node.js (KVS_CA). */
  ca?: string;
  /** A PEM file with a client certificate and its key (KVS_CERT). */
  cert?: string;
  /** Limits a request with all of its retries. The default is 30,000. */
  timeoutMs?: number;
  /** Gets warnings. The default is `console.warn`. */
  warn?: (message: string) => void;
}

/** What differs between Node.js and browsers. */
export interface Platform extends Pick<Settings, "servers" | "token"> {
  /** Whether the token is that of KVS_SECRET_TOKEN. */
  readonly isTokenFromVariable?: boolean;
  /** Whether there is a token that is not for the server with this base URL. */
  withholdsToken?(url: string): boolean;
  /** Reads all files again, and returns whether the servers or the certificates have changed. */
  reload?(warn: (message: string) => void): boolean;
  /** Follows no redirect. The signal also ends the body, whose reads then fail with the signal's reason. */
  send(url: string, message: Message, signal: AbortSignal): Promise<Reply>;
  /** Whether a read has yet to show that a write can use an open connection to a server. */
  needsProbe?(url: string): boolean;
  /** The address of the proxy for a server, without credentials. */
  proxyFor?(url: string): string | undefined;
  /** The name of this process in the answer to a roll call. */
  instanceName(): string;
  /** Resolves in a later turn of the event loop. */
  nextTurn(): Promise<void>;
  /** Returns null if nothing was saved under the name. */
  load(name: string): Promise<string | null>;
  save(name: string, text: string): Promise<void>;
  /** A value that changes when something else is saved under the name. */
  version(name: string): Promise<unknown>;
}

export interface Message {
  kind: "read" | "write" | "stream";
  method: string;
  headers: [string, string][];
  body?: Uint8Array;
}

export interface Reply {
  status: number;
  headers: { get(name: string): string | null; has(name: string): boolean };
  /** Returns the next part of the body, or undefined at its end. */
  read(): Promise<Uint8Array | undefined>;
  /** Discards the rest of the body. */
  cancel(): void;
}

export function parseUrl(text: string): URL | undefined {
  try {
    return new URL(text);
  } catch {
    return undefined;
  }
}

export function baseUrls(servers: Settings["servers"]): string[] {
  const list = String(servers?.length ? servers : "127.0.0.1");
  // A password may contain a comma, so it is removed before the list is split. The "@" keeps the address invalid.
  return list
    .replace(/^(\w+:\/\/)?.*@/s, "$1…@")
    .split(",")
    .map((server) => baseUrl(server.trim()));
}

function baseUrl(server: string): string {
  const withPort = (host: string) => (/:\d+$/.test(host) ? host : `${host}:8080`);
  const url = server.includes("://") ? server : withScheme(server.replace(/^[^/]*/, withPort));
  if (/^https?:\/\/[^?#@]+$/.test(url) && parseUrl(url)) return url.replace(/\/+$/, "");
  throw new KvsError(`"${server}" is not an address such as db1:8080 or https://db1`);
}

/** Only loopback gets plain HTTP, since a node can refuse that only after the token has crossed the network. */
function withScheme(address: string): string {
  const host = parseUrl(`http://${address}`)?.hostname ?? "";
  return `${/^(localhost|127(\.\d+){3}|\[::1])$/.test(host) ? "http" : "https"}://${address}`;
}

export function checkedToken(text: string, source: string): string {
  const token = text.trim();
  if (/^[!-~]+$/.test(token)) return token;
  throw new KvsError(
    token ? `${source} has characters other than visible ASCII, such as line breaks or spaces` : `${source} is empty`,
  );
}
