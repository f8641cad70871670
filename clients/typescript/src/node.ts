import { randomUUID, X509Certificate } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { readFile, rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { env } from "node:process";
import { createSecureContext } from "node:tls";
// The global `fetch` has no options for TLS.
import { Agent, fetch, type RequestInit } from "undici";
import { KvsError } from "./errors.js";
import { FIRST_PATIENCE } from "./retry.js";
import { checkedToken, type Platform, type Settings } from "./settings.js";

export function platform(settings: Settings): Platform {
  const certFile = settings.cert || env.KVS_CERT;
  const cert = pem(certFile, "needs a certificate and its key", (text) =>
    createSecureContext({ cert: text, key: text }),
  );
  const ca = pem(
    settings.ca || env.KVS_CA || mounted("ca.crt"),
    "has no certificate",
    (text) => new X509Certificate(text),
  );
  const connect = { ca, cert, key: cert, timeout: FIRST_PATIENCE };
  const dispatcher = new Agent({ connect, headersTimeout: 0, bodyTimeout: 0 });
  const given =
    settings.token || settings.tokenFile ? settings : { token: env.KVS_TOKEN, tokenFile: env.KVS_TOKEN_FILE };
  const tokenFile = given.tokenFile || (certFile ? undefined : mounted("token"));
  const urlFile = mounted("url");
  return {
    servers: settings.servers?.length ? settings.servers : env.KVS_SERVER || (urlFile && read(urlFile)),
    token: given.token || (tokenFile && tokenOf(tokenFile, settings.warn)),
    fetch: (url, init) => fetch(url, { ...(init as RequestInit), dispatcher }) as Promise<unknown> as Promise<Response>,
    load: async (file) => (existsSync(file) ? readFile(file, "utf8") : null),
    save,
  };
}

function mounted(name: string): string | undefined {
  return [join(env.KVS_SECRET_DIR || "/var/run/kvs", name)].find(existsSync);
}

function read(file: string): string {
  try {
    // This also removes a byte order mark.
    return readFileSync(file, "utf8").trim();
  } catch (cause) {
    throw new KvsError(`cannot read ${file}: ${cause}`, { cause });
  }
}

function pem(file: string | undefined, fault: string, check: (text: string) => void): string | undefined {
  if (!file) return undefined;
  const text = `${read(file)}\n`;
  try {
    check(text);
    return text;
  } catch (cause) {
    throw new KvsError(`${file} ${fault} in PEM`, { cause });
  }
}

function tokenOf(file: string, warn: Settings["warn"]): () => string {
  const load = () => checkedToken(read(file), `the token file ${file}`);
  let [last, isFailing] = [load(), false];
  return () => {
    try {
      [last, isFailing] = [load(), false];
    } catch (error) {
      if (!isFailing) warn?.(`using the last token: ${error}`);
      isFailing = true;
    }
    return last;
  };
}

/** Writes a file that only its owner can read, and that is complete even after a crash. */
async function save(file: string, text: string): Promise<void> {
  const temporary = `${file}.${randomUUID()}`;
  try {
    await writeFile(temporary, text, { mode: 0o600, flush: true });
    await rename(temporary, file);
  } finally {
    await rm(temporary, { force: true });
  }
}
