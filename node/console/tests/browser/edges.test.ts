// The page about edges, at a hub and at an edge.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { afterAll, expect, onTestFinished, test } from "vitest";
import type { Edge } from "../../src/api/types";
import { accessibilityFaults, close, closeBrowser, open, visit } from "./browser";
import { lines, run } from "./lines";
import { type Settings, startNode } from "./node";

afterAll(closeBrowser);

async function start(settings: Settings = {}) {
  const node = await startNode(settings);
  onTestFinished(node.stop);
  return node;
}

const names = (page: Page) => page.locator("td:first-child > bdi").allTextContents();
const cell = (page: Page, column: string) => page.locator(`td[data-label="${column}"]`).first();

/** Replaces the filters. `true` ticks a box. A label has to match whole words, since "revoked" contains "ok". */
async function filterBy(page: Page, fields: Record<string, string | true>) {
  await page.getByRole("button", { name: "Clear filters" }).click();
  for (const [label, value] of Object.entries(fields)) {
    const field = page.locator("search").getByLabel(new RegExp(`\\b${label}\\b`));
    await (value === true ? field.check() : field.fill(value));
  }
}

type FilterCase = [fields: Parameters<typeof filterBy>[1], names: string[]];

test("an edge shows its prefixes and the loss of its hub, and the hub lists it as its commands do", async () => {
  const hub = await start();
  const folder = mkdtempSync(join(tmpdir(), "kvs-console-edges-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const edge_file = join(folder, "shop.edge");
  writeFileSync(edge_file, hub.kvs("edge", "invite", "shop", "--pull", "catalog", "--push", "sales", "--hub", hub.url));
  const atEdge = await open(await start({ edge_file }), "#/edges");
  await atEdge.getByRole("row", { name: /^catalog from the hub copied/ }).waitFor();
  hub.kvs("edge", "invite", "van", "--pull", "maps/north", "--hub", hub.url);
  hub.kvs("edge", "update", "van", "--add-pull", "promo");
  const atHub = await open(hub, "#/edges");
  await atHub.getByRole("row", { name: /^shop ok .* catalog sales/ }).waitFor();
  const { version } = JSON.parse(hub.kvs("edge", "list", "shop", "--json"));
  const list = atHub.getByRole("region", { name: "Edges of this store" });
  const cases: FilterCase[] = [
    [{ Name: "v*a*n", Prefix: "/maps/" }, ["van"]],
    [{ Name: "sho*hop" }, []],
    [{ Name: "-'*" }, []],
    [{ Prefix: "cat" }, []],
    [{ outdated: true }, ["van"]],
    [{ Name: "ho", ok: true, updating: true, Version: version, Prefix: "sales/17" }, ["shop"]],
  ];
  for (const [fields, expected] of cases) {
    await filterBy(atHub, fields);
    await expect.poll(() => names(atHub)).toEqual(expected);
    const [kvs = ""] = await lines(list);
    expect(run(hub, kvs).match(/^(shop|van)/gm) ?? [], kvs).toEqual(expected);
  }
  expect(run(hub, (await lines(list))[1] ?? "")).toContain('"name":"van"');
  expect(await cell(atHub, "Version").innerText()).toBe(version);
  expect(await cell(atHub, "Hub addresses").innerText()).toContain(hub.url);
  expect(await cell(atHub, "Current as of").innerText()).toMatch(/now|ago/);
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

test("troubled edges come first among thousands, filters find them, and their reports stay text", async () => {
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
    version: "0.3.1",
    mirrored: { pull: ["catalog"], push: [], shared: false },
    current_at: Date.now(),
    hub: ["https://kvs.example.org"],
  };
  const edges = Array.from({ length: 2_000 }, (_, at) => ({ ...healthy, name: `shop-${at}` }));
  edges.push(
    { ...healthy, name: "truck", state: "silent", version: "0.2", mirrored: null, current_at: null, hub: [] },
    { ...healthy, name: "kiosk", state: "updating", version: "0.30.0", pull: ["promo"], is_outdated: true },
    {
      ...healthy,
      name: "van",
      state: "failing",
      machine: text,
      version: text,
      hub: [text],
      mirrored: { pull: ["catalog"], push: [text], shared: false },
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
  await page.getByText("2,000 ok").waitFor();
  expect((await names(page)).slice(0, 4)).toEqual(["van", "truck", "kiosk", "shop-0"]);
  await page.getByText("1 event").click();
  expect(await page.getByText("<img src=x> `kvs rm` U+202E").count()).toBe(6);
  expect(await page.locator("tbody :is(a, img, code)").count()).toBe(0);
  expect((await page.locator('td[data-label="Pulls"]').allInnerTexts()).slice(0, 3)).toEqual([
    "catalog",
    "catalog\nassigned, unconfirmed",
    "catalog\nmirrored, not assigned\npromo\nassigned, not mirrored",
  ]);
  for (const width of [375, 701, 1_200, 1_400]) {
    await page.setViewportSize({ width, height: 900 });
    expect(await page.locator("main").evaluate((main) => main.scrollWidth)).toBeLessThanOrEqual(width);
  }

  await page.getByRole("button", { name: "Show more" }).click();
  await expect.poll(() => names(page)).toHaveLength(200);
  await filterBy(page, { Version: "0.3" });
  await page.getByText("2,000 of 2,003 edges").waitFor();
  expect(await names(page)).toHaveLength(100);
  const cases: FilterCase[] = [
    [{ Name: "shop-1999" }, ["shop-1999"]],
    [{ Name: "<img" }, ["van"]],
    [{ outdated: true, Prefix: "catalog" }, ["kiosk"]],
    [{ Error: "XXX" }, ["van"]],
    [{ failing: true, silent: true, updating: true }, ["van", "truck", "kiosk"]],
  ];
  for (const [fields, expected] of cases) {
    await filterBy(page, fields);
    await expect.poll(() => names(page)).toEqual(expected);
  }
  expect(await accessibilityFaults(page)).toEqual([]);
  await close(page);
});
