// Makes deployments with ids that tests can name.
import { expect } from "vitest";
import type { Deployment, DeploymentRequest } from "../../src/api/types";
import type { TestNode } from "./node";

/** `values` has JSON texts by the names of keys below the prefix, and `null` for keys to delete. */
export async function deploy(
  { url, token }: Pick<TestNode, "url" | "token">,
  prefix: string,
  request: DeploymentRequest,
  values: Record<string, string | null>,
) {
  const route = `${url}/kv/${prefix}/_deployments`;
  const headers = { authorization: `Bearer ${token}`, "content-type": "application/json", connection: "close" };
  const current: { items: Deployment[] } = await (await fetch(`${route}?current`, { headers })).json();
  const items = Object.entries(values).map(([name, text]) => ({
    key: `${prefix}/${name}`,
    ...(text === null ? { op: "delete" } : { op: "put", content_type: "application/json", data_base64: btoa(text) }),
  }));
  const body = JSON.stringify({ ...request, previous: current.items[0]?.id, items });
  const response = await fetch(route, { method: "POST", headers, body });
  expect(response.status, await response.text()).toBe(201);
}
