// The page about edges, at a hub and at an edge.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, onTestFinished, test } from "vitest";
import type { Edge } from "../../src/api/types";
import { accessibilityFaults, close, closeBrowser, open, visit } from "./browser";
import { type Settings, startNode } from "./node";

afterAll(closeBrowser);

async function start(settings: Settings = {}) {
  const node = await startNode(settings);
  onTestFinished(node.stop);
  return node;
}

test("an edge shows its prefixes and the loss of its hub, and the hub lists it", async () => {
  const hub = await start();
  const folder = mkdtempSync(join(tmpdir(), "kvs-console-edges-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const edge_file = join(folder, "shop.edge");
  writeFileSync(edge_file, hub.kvs("edge", "invite", "shop", "--pull", "catalog", "--push", "sales", "--hub", hub.url));
  const atEdge = await open(await start({ edge_file }), "#/edges");
  await atEdge.getByRole("row", { name: /^catalog from the hub copied/ }).waitFor();
  const atHub = await open(hub, "#/edges");
  await atHub.getByRole("row", { name: /^shop ok .* catalog sales/ }).waitFor();
  await close(atHub);

  await hub.stop();
  await atEdge.getByRole("region", { name: "This store is the edge shop" }).getByRole("alert").waitFor();
  expect(await accessibilityFaults(atEdge)).toEqual([]);
  await close(atEdge);
});

test("a node without authentication has no edges", async () => {
  const page = await open(await start({ auth_enabled: false }), "#/edges");
  await page.getByText("There are none yet.").waitFor();
  await close(page);
});

test("troubled edges come first among thousands, and their reports stay text", async () => {
  const text = "<img src=x> `kvs rm` \u202e";
  const healthy: Edge = {
    name: "",
    machine: null,
    state: "ok",
    pull: ["catalog"],
    push: [],
    last_contact: Date.now(),
    pending_writes: 0,
    error: null,
    events: [],
  };
  const edges = Array.from({ length: 5_000 }, (_, at) => ({ ...healthy, name: `shop-${at}` }));
  edges.push(
    { ...healthy, name: "truck", state: "silent" },
    {
      ...healthy,
      name: "van",
      state: "failing",
      machine: text,
      error: "x".repeat(300) + text,
      events: [{ time: 1e19, text }],
    },
  );
  const page = await open(await start(), "#/keys");
  await page.route("**/api/edges?*", (route) => {
    const from = Number(new URL(route.request().url()).searchParams.get("after"));
    const to = from + 1_000;
    return route.fulfill({ json: { items: edges.slice(from, to), next: to < edges.length ? `${to}` : null } });
  });
  await visit(page, "#/edges");
  await page.getByText("5,000 ok").waitFor();
  const names = () => page.locator("td:first-child > bdi").allInnerTexts();
  expect((await names()).slice(0, 3)).toEqual(["van", "truck", "shop-0"]);
  await page.getByText("1 event").click();
  expect(await page.getByText("<img src=x> `kvs rm` U+202E").count()).toBe(3);
  expect(await page.locator("main").evaluate((main) => main.scrollWidth <= innerWidth)).toBe(true);

  await page.getByRole("button", { name: "Show more" }).click();
  await expect.poll(names).toHaveLength(200);
  await page.getByLabel("Filter edges").fill("Shop-4711");
  await expect.poll(names).toEqual(["shop-4711"]);
  expect(await accessibilityFaults(page)).toEqual([]);
  await close(page);
});
