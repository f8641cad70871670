import { KvsError } from "./errors.js";
import type { Platform, Settings } from "./settings.js";

export function platform({ servers, token, tokenFile, ca, cert }: Settings): Platform {
  if (tokenFile || ca || cert) throw new KvsError("tokenFile, ca and cert require Node.js");
  return {
    servers: servers ?? location.origin,
    token,
    // A browser makes a request wait for a cacheable one with the same URL, even if that is an endless stream.
    fetch: (url, init) => fetch(url, { ...init, cache: "no-store" }),
    load: async (name) => localStorage.getItem(name),
    save: async (name, text) => localStorage.setItem(name, text),
  };
}
