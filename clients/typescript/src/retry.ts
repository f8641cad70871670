// What can help after a failed attempt. Times are milliseconds.
import type { KvsError } from "./errors.js";
import { paced } from "./time.js";

export const DEFAULT_TIMEOUT = 30_000;
/** A node that takes longer for a read counts as frozen. The time doubles with each such attempt. */
export const FIRST_PATIENCE = 3000;
/** How long a node that is cut off is used before another one is tried. */
export const CUT_OFF_TURN = paced(5000);
/** The errors of connections that have failed before a node could read a request. Browsers do not reveal that. */
export const unsent = new WeakSet<object>();

/** With "wait", the same node will accept the request later. With "other-node", it never will. */
export function remedyFor(error: KvsError): "give-up" | "wait" | "any-node" | "other-node" {
  const { code, status } = error;
  if (status === 500 || ["session-invalid", "read-only", "disk-full"].includes(code)) return "other-node";
  if (needsTlsSettings(error)) return "other-node";
  if (status === 429 || code === "contended") return "wait";
  return !status || status > 501 || ["too-slow", "body-broke-off"].includes(code) ? "any-node" : "give-up";
}

/** Whether a certificate is not trusted, or the node refuses plain HTTP. */
export function needsTlsSettings(error: KvsError): boolean {
  return error.code === "tls-required" || /CERT|UNABLE_TO_VERIFY/.test(reason(error));
}

/** Whether the error proves that the request was not executed. A 503 from a proxy does not. */
export function isRefusal(error: KvsError): boolean {
  if (!error.status) return unsent.has(Object(error.cause));
  return error.status < 500 || (error.status > 500 && error.code !== "");
}

/** Whether another server has responded in place of a node, such as an ingress without its route. */
export function isMisrouted({ code, status }: KvsError): boolean {
  return !code && ([200, 404, 405].includes(status) || (status >= 300 && status < 400));
}

export function isTimeout(error: KvsError): boolean {
  return error.status === 504 || /TimeoutError|ETIMEDOUT/.test(reason(error));
}

/** The pause after so many failures in a row. There is none until each server has been tried. */
export function backoff(failures: number, servers: number, error: KvsError): number {
  if (failures % servers && remedyFor(error) !== "wait") return 0;
  // Clients that have lost the same node must not come back in step.
  return error.retryAfter * 1000 + paced(25) * (1 + Math.random()) * 2 ** Math.min(failures / servers, 6);
}

/** Browsers do not reveal why a connection has failed. */
function reason({ cause }: KvsError): string {
  const { name, code, syscall } = Object(cause);
  return `${name} ${code} ${syscall}`;
}
