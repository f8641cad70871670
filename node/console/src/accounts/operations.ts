// What this page can do at the node. The page sends the same request that it shows as commands.
import type { Api } from "../api/client";
import { curl, curlPages, kvs, type Option } from "../commands";
import type { Identity } from "../identity";
import type { CommandLines } from "../ui/parts";

export type AccountKind = "user" | "group";

export interface Operation {
  method?: string;
  path: string;
  query?: Record<string, string>;
  json?: object;
  /** Whether the response is a page of a list. */
  isList?: true;
  kvs: {
    command: string;
    /** Names and keys after the command. */
    values?: string[];
    options?: Option[];
  };
}

const accountPath = (kind: AccountKind, name: string) => `api/${kind}s/${encodeURIComponent(name)}`;

const scopeOptions = (scopes: string[]) => scopes.map((scope): Option => ["--scope", scope]);

export const whoAmI: Operation = { path: "api/whoami", kvs: { command: "token whoami" } };

export const listAccounts = (kind: AccountKind): Operation => ({
  path: `api/${kind}s`,
  isList: true,
  kvs: { command: `${kind} list` },
});

export const createAccount = (kind: AccountKind, name: string, scopes: string[]): Operation => ({
  method: "POST",
  path: `api/${kind}s`,
  json: { name, scopes },
  kvs: { command: `${kind} create`, values: [name], options: scopeOptions(scopes) },
});

export const changeScopes = (kind: AccountKind, name: string, scopes: string[]): Operation => ({
  method: "PATCH",
  path: accountPath(kind, name),
  json: { scopes },
  kvs: { command: `${kind} update`, values: [name], options: scopeOptions(scopes) },
});

export const deleteAccount = (kind: AccountKind, name: string): Operation => ({
  method: "DELETE",
  path: accountPath(kind, name),
  kvs: { command: `${kind} delete`, values: [name] },
});

export const setDisabled = (name: string, disabled: boolean): Operation => ({
  method: "PATCH",
  path: accountPath("user", name),
  json: { disabled },
  kvs: { command: disabled ? "user disable" : "user enable", values: [name] },
});

export const setMember = (group: string, user: string, isMember: boolean): Operation => ({
  method: isMember ? "PUT" : "DELETE",
  path: `${accountPath("group", group)}/members/${encodeURIComponent(user)}`,
  kvs: { command: isMember ? "group add" : "group remove", values: [group, user] },
});

export const listTokens = (user: string | null): Operation => ({
  path: "api/tokens",
  ...(user === null ? {} : { query: { user } }),
  isList: true,
  kvs: { command: "token list", options: user === null ? [] : [["--user", user]] },
});

export interface NewToken {
  /** Left out for the caller. */
  user?: string;
  /** Left out for all scopes of the user. */
  scopes?: string[];
  /** Left out for the node's default. */
  ttl?: string;
}

export const createToken = (token: NewToken): Operation => ({
  method: "POST",
  path: "api/tokens",
  json: token,
  kvs: {
    command: "token create",
    options: [
      ...(token.user === undefined ? [] : [["--user", token.user] satisfies Option]),
      ...scopeOptions(token.scopes ?? []),
      ...(token.ttl === undefined ? [] : [["--ttl", token.ttl] satisfies Option]),
    ],
  },
});

export const revokeToken = (id: string): Operation => ({
  method: "DELETE",
  path: `api/tokens/${id}`,
  kvs: { command: "token revoke", values: [id] },
});

export const explain = (key: string, action: string, user: string | null): Operation => ({
  path: "api/explain",
  query: { key, action, ...(user === null ? {} : { user }) },
  kvs: { command: "explain", values: [action, key], options: user === null ? [] : [["--user", user]] },
});

export const send = <T>(api: Api, { path, kvs: _, ...call }: Operation, signal?: AbortSignal) =>
  api.json<T>(path, { ...call, signal });

export function commandLines(
  { server, who }: Identity,
  { method = "GET", path, query, json, isList, kvs: { command, values = [], options } }: Operation,
): CommandLines {
  const search = new URLSearchParams(query).toString();
  return {
    kvs: kvs(server, command, values, options),
    curl: (isList ? curlPages : curl)({
      method,
      url: `${server}/${path}${search === "" ? "" : `?${search}`}`,
      authenticated: who !== null,
      ...(json === undefined ? {} : { headers: ["Content-Type: application/json"], body: JSON.stringify(json) }),
    }),
  };
}
