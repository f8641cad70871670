import { createHash, randomUUID, X509Certificate } from "node:crypto";
import { existsSync } from "node:fs";
import { mkdir, readFile, rename, rm, stat, writeFile } from "node:fs/promises";
import { hostname } from "node:os";
import { dirname } from "node:path";
import { env } from "node:process";
import { setImmediate } from "node:timers/promises";
import { createSecureContext, getCACertificates } from "node:tls";
import { KvsError } from "./errors.js";
import { Pool } from "./node/pool.js";
import { Proxies } from "./node/proxies.js";
import { Resolver } from "./node/resolver.js";
import { findSecret, Setting } from "./setting.js";
import { baseUrls, checkedToken, type Platform, type Settings } from "./settings.js";

// Jest's environment "jsdom" lacks the global classes.
export { TextDecoder, TextEncoder } from "node:util";

export async function sha256(text: string): Promise<string | undefined> {
  return createHash("sha256").update(text).digest("hex");
}

export function platform(settings: Settings): Platform {
  const [secret, certFile] = [findSecret(), settings.cert || env.KVS_CERT || undefined];
  const list = settings.servers?.length ? settings.servers : env.KVS_SERVER;
  const [named, caFile] = [list ? baseUrls(list) : undefined, settings.ca || env.KVS_CA];
  const hasScheme = String(list)
    .split(",")
    .map((server) => server.includes("://"));
  const given =
    settings.token || settings.tokenFile ? settings : { token: env.KVS_TOKEN, tokenFile: env.KVS_TOKEN_FILE };
  const tokenOrigin = given.tokenFile || (certFile ? undefined : secret("token"));
  // The addresses that the Secret came with: its own, or else those in KVS_SERVER.
  const addresses = new Setting("address", parseServers, secret("url"));
  if (env.KVS_SERVER) addresses.value ??= validUrls(env.KVS_SERVER);
  const ca = new Setting("certificate authority", parseAuthorities, caFile || secret("ca.crt"));
  const cert = new Setting("client certificate", parseCertificate, certFile);
  const token = new Setting("token", checkedToken, given.token ? undefined : tokenOrigin);
  const limitsToken = !!named && !given.token && !given.tokenFile && !certFile;
  // A server that is named apart from the Secret may have a public certificate.
  const trusted = () => (ca.value && named && !caFile ? [ca.value, ...getCACertificates()] : ca.value);
  const [proxies, resolver] = [new Proxies(env), new Resolver()];
  const newPool = () => new Pool({ ca: trusted(), cert: cert.value, key: cert.value }, proxies, resolver);
  let pool = newPool();
  return {
    get servers() {
      return named?.map((url, at) => resolve(url, !!hasScheme[at], addresses.value)) ?? addresses.value;
    },
    token: given.token || (() => token.value ?? ""),
    get isTokenFromVariable() {
      return token.isFromVariable;
    },
    // The scheme does not count, since a node gets plain HTTP only if the Secret allows that.
    withholdsToken: (url) =>
      limitsToken && !!token.value && addresses.value?.map(withTls).includes(withTls(url)) === false,
    reload(warn) {
      // The address comes first: if the Secret changes in between, a new address still gets its authority and token.
      const changes = [addresses, ca, cert].map((setting) => setting.reload(warn));
      token.reload(warn);
      if (!changes.includes(true)) return false;
      // Requests and streams that are under way keep their connections, and idle ones time out.
      pool = newPool();
      return true;
    },
    send: (url, message, signal) => pool.send(url, message, signal),
    needsProbe: (url) => pool.needsProbe(url),
    proxyFor: (url) => proxies.for(new URL(url))?.address,
    instanceName: () => env.KVS_INSTANCE || hostname() || "browser",
    nextTurn: () => setImmediate(),
    load: async (file) => (existsSync(file) ? readFile(file, "utf8") : null),
    save,
    version: async (file) => (await stat(file)).mtimeMs,
  };
}

/**
 * A named server gets TLS if the Secret has it so, which keeps the token from going out in clear. One without a scheme
 * also follows the Secret to plain HTTP.
 */
function resolve(url: string, hasScheme: boolean, addresses: string[] = []): string {
  if (addresses.includes(withTls(url))) return withTls(url);
  const plain = url.replace(/^https:/, "http:");
  return !hasScheme && addresses.includes(plain) ? plain : url;
}

function withTls(url: string): string {
  return url.replace(/^http:/, "https:");
}

/** An invalid list has no addresses. */
function validUrls(list: string): string[] {
  try {
    return baseUrls(list);
  } catch {
    return [];
  }
}

function parseServers(lines: string, source: string): string[] {
  const filled = lines.split("\n").filter((line) => line.trim());
  const text = filled.map((line) => line.trim().replace(/,$/, "")).join(",");
  // The beginning of a half-written `https://db` would pass for the name of a host.
  const isCut = (server: string) => ["http://", "https://"].some((scheme) => scheme.startsWith(server.trim()));
  if (text.split(",").some(isCut)) throw new KvsError(`${source} has no complete address`);
  try {
    return baseUrls(text);
  } catch (cause) {
    throw new KvsError(`${source} is invalid: ${(cause as KvsError).message}`, { cause });
  }
}

function parseAuthorities(text: string, source: string): string {
  return checkedPem(text, `${source} has no certificate in PEM, or a damaged one`, (pem) => new X509Certificate(pem));
}

function parseCertificate(text: string, source: string): string {
  const fault = /BEGIN ENCRYPTED PRIVATE KEY|Proc-Type: 4,ENCRYPTED/.test(text)
    ? "has a key with a passphrase, which is not supported; decrypt the key with `openssl pkey`"
    : "needs a certificate and its key in PEM";
  const check = (pem: string) => createSecureContext({ cert: pem, key: pem });
  return checkedPem(text, `${source} ${fault}`, check);
}

function checkedPem(text: string, fault: string, check: (pem: string) => void): string {
  const pem = `${text}\n`;
  try {
    check(pem);
    // Node.js would ignore a block that is cut short.
    if (pem.lastIndexOf("-----BEGIN") > pem.lastIndexOf("-----END")) throw new Error("the last block has no end");
    return pem;
  } catch (cause) {
    throw new KvsError(fault, { cause });
  }
}

/** Writes a file that only its owner can read, and that is complete even after a crash. */
async function save(file: string, text: string): Promise<void> {
  await mkdir(dirname(file), { recursive: true, mode: 0o700 });
  const temporary = `${file}.${randomUUID()}`;
  try {
    await writeFile(temporary, text, { mode: 0o600, flush: true });
    await rename(temporary, file);
  } finally {
    await rm(temporary, { force: true });
  }
}
