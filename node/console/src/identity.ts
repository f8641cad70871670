// Who uses this page, and what they may do.
import { Api, ApiError } from "./api/client";
import type { WhoAmI } from "./api/types";

/** Kept by the browser until the tab is closed. */
const TOKEN = "kvs-token";

export interface Identity {
  api: Api;
  /** `null` if the node does not authenticate anyone. */
  who: WhoAmI | null;
  /** The address for commands. It differs from the page's if `kvs ui` is between them. */
  server: string;
  /** Whether this page has a token that signing out forgets. */
  hasToken: boolean;
}

/** The folder that the console is in: its routes are beside it. */
export const base = () => new URL("../", new URL(".", location.href));

export const storedToken = () => sessionStorage.getItem(TOKEN);

export function storeToken(token: string | null) {
  if (token === null) sessionStorage.removeItem(TOKEN);
  else sessionStorage.setItem(TOKEN, token);
}

/** Finds out who has this token. Fails with status 401 if the node wants another one. */
export async function identify(token: string | null, onSignedOut: (error: ApiError) => void): Promise<Identity> {
  const api = new Api(base(), token, onSignedOut);
  const identityOf = (who: WhoAmI | null, headers: Headers): Identity => {
    const server = headers.get("kvs-server") ?? base().href.replace(/\/$/, "");
    return { api, who, server, hasToken: token !== null };
  };
  try {
    const response = await api.send("api/whoami");
    return identityOf((await response.json()) as WhoAmI, response.headers);
  } catch (error) {
    if (error instanceof ApiError && error.type === "switched-off") return identityOf(null, error.headers);
    throw error;
  }
}

/**
 * Whether scopes include a right, such as `admin:users:read`, or `write` for a key. Modes may still forbid it for single
 * keys. Without a key: whether they include it for any.
 */
export function includes(scopes: string[], right: string, key?: string): boolean {
  return scopes.some((scope) => {
    if (scope === right || scope === "*") return true;
    if (scope.endsWith(":*")) return right.startsWith(scope.slice(0, -1));
    if (!scope.startsWith(`${right}:`)) return false;
    const prefix = scope.slice(right.length + 1);
    return key === undefined || key === prefix || key.startsWith(`${prefix}/`);
  });
}

export const may = (identity: Identity, right: string, key?: string) =>
  identity.who === null || includes(identity.who.scopes, right, key);
