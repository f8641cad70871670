// The commands for the actions of this page.
import { curl, kvs } from "../commands";
import type { Identity } from "../identity";
import type { CommandLines } from "../ui/parts";

export interface Call {
  method: "GET" | "POST" | "DELETE";
  path: string;
  json?: unknown;
}

/** `words` are the command after `kvs`, then the names that it is about. */
export function commandLines(
  { server, who }: Identity,
  [command, ...values]: [string, ...string[]],
  { method, path, json }: Call,
): CommandLines {
  const body = json === undefined ? {} : { headers: ["content-type: application/json"], body: JSON.stringify(json) };
  return {
    kvs: kvs(server, command, values),
    curl: curl({ method, url: `${server}/${path}`, authenticated: who !== null, ...body }),
  };
}
