// The requests about one deployment, and the commands that do the same.
import { findNodeAtLocation, parseTree } from "jsonc-parser";
import { type Api, keyRoute } from "../api/client";
import { currentDeployments } from "../api/deployments";
import type { Deployment, DeploymentChange, DeploymentPreview, DeploymentRequest } from "../api/types";
import { curl, kvs, type Option, STRICT } from "../commands";
import type { Identity } from "../identity";
import { fromBase64, type Value } from "../keys/value";
import type { CommandLines } from "../ui/parts";

/** A value is `null` if the key had none, and `undefined` if it is not known. */
export interface Change {
  key: string;
  before: Value | null | undefined;
  after: Value | null | undefined;
}

/** Reads the `changes` of a response. */
export function changesIn(body: string): Change[] {
  const { changes }: { changes: DeploymentChange[] } = JSON.parse(body);
  const root = parseTree(body);
  return changes.map((change, at) => {
    const value = (side: "before" | "after"): Value | undefined => {
      const stored: { uuid: string; content_type?: string; data_base64?: string } | null = change[side] ?? null;
      if (stored === null) return undefined;
      const { uuid, content_type: contentType = "application/json", data_base64 = "" } = stored;
      // JSON is cut from the response, since parsing would change numbers such as 1.10 and long ids.
      const data = root && findNodeAtLocation(root, ["changes", at, side, "data"]);
      const json = data && new TextEncoder().encode(body.slice(data.offset, data.offset + data.length));
      return { uuid, contentType, bytes: json ?? fromBase64(data_base64) };
    };
    const { key, action } = change;
    return {
      key,
      before: action === "create" ? null : value("before"),
      after: action === "delete" ? null : value("after"),
    };
  });
}

export async function readChanges(api: Api, { prefix, id }: Deployment, signal: AbortSignal): Promise<Change[]> {
  const response = await api.send(keyRoute(prefix, "_deployment"), { query: { id }, signal });
  return changesIn(await response.text());
}

/** `undo` reverts the changes of a deployment, and `restore` returns the whole prefix to its content. */
export type Reversal = "undo" | "restore";

export interface Plan {
  request: DeploymentRequest;
  changes: Change[];
  refusals: DeploymentPreview["refusals"];
}

/** Makes the request that follows the current deployment of the prefix. Its id makes repeating it safe. */
export async function reversalRequest(api: Api, reversal: Reversal, { prefix, id }: Deployment, signal: AbortSignal) {
  const current = (await currentDeployments(api, prefix, signal)).find((found) => found.prefix === prefix);
  // Browsers have `randomUUID` only with HTTPS.
  const digits = [...crypto.getRandomValues(new Uint8Array(6))].map((byte) => byte.toString(16).padStart(2, "0"));
  const message = reversal === "undo" ? `Undo ${id}` : `Roll back to ${id}`;
  return { id: `d-${digits.join("")}`, ...(current && { previous: current.id }), message, [reversal]: id };
}

export async function preview(
  api: Api,
  prefix: string,
  request: DeploymentRequest,
  signal?: AbortSignal,
): Promise<Plan> {
  const call = { method: "POST", json: request, query: { dry_run: true }, signal };
  const body = await (await api.send(keyRoute(prefix, "_deployments"), call)).text();
  const { refusals }: DeploymentPreview = JSON.parse(body);
  return { request, changes: changesIn(body), refusals };
}

export function readLines(
  { server, who }: Identity,
  { prefix, id }: Deployment,
  what: "show" | "status",
): CommandLines {
  const route = keyRoute(prefix, what === "show" ? "_deployment" : "_delivery");
  return {
    kvs: kvs(server, `deployment ${what}`, [prefix, id]),
    curl: curl({ url: `${server}/${route}?id=${id}`, authenticated: who !== null }),
  };
}

export function reversalLines({ server, who }: Identity, { prefix, id }: Deployment, request: DeploymentRequest) {
  const hold: Option[] = request.hold ? [["--hold"]] : [];
  return {
    kvs: request.undo
      ? kvs(server, "deployment undo", [prefix, id], hold)
      : kvs(server, "rollback", [prefix], [["--to", id], ...hold]),
    curl: curl({
      method: "POST",
      url: `${server}/${keyRoute(prefix, "_deployments")}`,
      headers: ["content-type: application/json", STRICT],
      body: JSON.stringify(request),
      authenticated: who !== null,
    }),
  };
}
