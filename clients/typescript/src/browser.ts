import { KvsError } from "./errors.js";
import type { Message, Platform, Reply, Settings } from "./settings.js";

export const { TextDecoder, TextEncoder } = globalThis;

/** A page without TLS cannot compute it. */
export async function sha256(text: string): Promise<string | undefined> {
  const hash = await globalThis.crypto?.subtle?.digest("SHA-256", new TextEncoder().encode(text));
  return hash && Array.from(new Uint8Array(hash), (byte) => byte.toString(16).padStart(2, "0")).join("");
}

export function platform({ servers, token, tokenFile, ca, cert }: Settings): Platform {
  if (tokenFile || ca || cert) throw new KvsError("tokenFile, ca and cert require Node.js");
  return {
    servers: servers ?? location.origin,
    token,
    send,
    instanceName: () => "browser",
    nextTurn,
    load: async (name) => localStorage.getItem(name),
    save: async (name, text) => localStorage.setItem(name, text),
    version: async (name) => localStorage.getItem(name),
  };
}

/** A hidden page delays timers, but not messages. */
function nextTurn(): Promise<void> {
  const { port1, port2 } = new MessageChannel();
  return new Promise((resolve) => {
    port1.onmessage = () => resolve(port1.close());
    port2.postMessage(null);
  });
}

async function send(url: string, message: Message, signal: AbortSignal): Promise<Reply> {
  // A browser makes a request wait for a cacheable one with the same URL, even if that is an endless stream.
  const init = { ...message, signal, redirect: "manual", cache: "no-store" } as RequestInit;
  const { status, headers, body } = await fetch(url, init);
  const reader = body?.getReader();
  return {
    status,
    headers,
    read: async () => (await reader?.read())?.value,
    // This fails only for a body that has already broken off.
    cancel: () => void reader?.cancel().catch(() => {}),
  };
}
