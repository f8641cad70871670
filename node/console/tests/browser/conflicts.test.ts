// Writes that two nodes have accepted at the same time.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import { close, closeBrowser, open } from "./browser";
import { clusterFile, startNode, type TestNode } from "./node";

const folder = mkdtempSync(join(tmpdir(), "kvs-console-conflicts-"));
let first: TestNode;
let second: TestNode;

beforeAll(async () => {
  const cluster_file = clusterFile(folder);
  first = await startNode({ node_id: "db1", cluster_file });
  second = await startNode({ node_id: "db2", cluster_file, seed_nodes: [first.peer] });
});

afterAll(async () => {
  await closeBrowser();
  await Promise.all([first, second].map((node) => node.stop()));
  rmSync(folder, { recursive: true });
});

const send = ({ url }: TestNode, key: string, method: string, { value = "", session = "" } = {}) =>
  fetch(`${url}/kv/${key}`, {
    method,
    headers: { authorization: `Bearer ${first.token}`, "content-type": "application/json", "kvs-session": session },
    body: method === "PUT" ? JSON.stringify(value) : null,
  });

/**
 * Changes a key on both nodes at once, until neither knew the other's change and the one that lost is of the given kind.
 * Returns the value that lost.
 */
async function conflict(key: string, kind: "put" | "delete"): Promise<string> {
  let lost: { op: string; data: string } | undefined;
  const isLost = async () => {
    const before = await send(first, key, "PUT", { value: "before" });
    await send(second, key, "GET", { session: before.headers.get("kvs-session") ?? "" });
    await Promise.all([
      send(first, key, "PUT", { value: "of db1" }),
      send(second, key, kind === "put" ? "PUT" : "DELETE", { value: "of db2" }),
    ]);
    const [newest = ""] = first.kvs("conflicts", key, "--json").split("\n");
    lost = newest === "" ? undefined : JSON.parse(newest).lost;
    return lost?.op;
  };
  await expect.poll(isLost).toBe(kind);
  return lost?.data ?? "";
}

/** The newest conflict is on top. */
const restoreButton = (page: Page) => page.getByRole("button", { name: "Compare and restore…" }).first();

test("a write that lost is compared and put back, on both nodes", async () => {
  const lost = await conflict("mouse", "put");
  const page = await open(second, "#/conflicts/mouse", { token: first.token });
  await restoreButton(page).click();
  const dialog = page.getByRole("dialog");
  for (const text of ["of db1", "of db2"]) await dialog.locator(".cm-content").getByText(text).waitFor();
  await dialog.getByRole("button", { name: "Restore" }).click();
  await dialog.waitFor({ state: "detached" });
  for (const node of [second, first]) await expect.poll(() => node.kvs("get", "mouse")).toBe(JSON.stringify(lost));
  await close(page);
});

test("a write that lost is put back by keyboard alone", async () => {
  const lost = await conflict("keys", "put");
  const page = await open(first, "#/conflicts/keys");
  await restoreButton(page).waitFor();
  /** Presses Tab until a button has the focus. */
  const moveTo = async (name: string) => {
    const focused = page.locator("button:focus", { hasText: new RegExp(`^${name}$`) });
    await expect
      .poll(async () => {
        await page.keyboard.press("Tab");
        return focused.count();
      })
      .toBe(1);
  };
  await moveTo("Compare and restore…");
  await page.keyboard.press("Enter");
  await page.getByRole("dialog").locator(".cm-content").getByText(lost).waitFor();
  await moveTo("Restore");
  await page.keyboard.press("Enter");
  await expect.poll(() => first.kvs("get", "keys")).toBe(JSON.stringify(lost));
  // Where it was before the dialog.
  await page.locator("button:focus", { hasText: "Compare and restore…" }).waitFor();
  await close(page);
});

test("secrets that lost or won are masked", async () => {
  const lost = await conflict("password", "put");
  const page = await open(first, "#/conflicts/password");
  const reveal = page.getByRole("button", { name: "Reveal password" }).first();
  await reveal.waitFor();
  expect(await page.content()).not.toContain("of db");
  await reveal.click();
  await page.getByText(lost).waitFor();
  await close(page);
});

test("a delete that lost can be repeated", async () => {
  await conflict("gone", "delete");
  const page = await open(first, "#/conflicts/gone");
  await page.getByRole("row", { name: "a delete" }).getByRole("button", { name: "Delete…" }).first().click();
  await page.getByRole("dialog").getByRole("button", { name: "Delete" }).click();
  await expect.poll(() => first.kvs("ls")).not.toContain("gone");
  await close(page);
});

test("a setting that lost shows both values, and links to where it is changed", async () => {
  const patch = ({ url }: TestNode, ttl: string) =>
    fetch(`${url}/kv/settings/_metadata`, {
      method: "PATCH",
      headers: { authorization: `Bearer ${first.token}`, "content-type": "application/json" },
      body: JSON.stringify({ ttl }),
    });
  const conflicts = async () => {
    await Promise.all([patch(first, "1h"), patch(second, "2h")]);
    return first.kvs("conflicts", "settings", "--json");
  };
  await expect.poll(conflicts).toContain("settings/_metadata");
  const page = await open(first, "#/conflicts/settings");
  const row = page.getByRole("row", { name: "settings/_metadata" }).first();
  for (const ttl of ["1h", "2h"]) await row.getByText(`{"ttl":"${ttl}"}`).waitFor();
  expect(await row.getByRole("button").count()).toBe(0);
  await row.getByRole("link").click();
  await page.getByText("What you set here applies to this key").waitFor();
  await close(page);
});
