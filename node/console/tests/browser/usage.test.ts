// The space that prefixes use, their quotas, and writes that a quota refuses.
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { UsageReport } from "../../src/api/types";
import { size } from "../../src/ui/parts";
import { accessibilityFaults, close, closeBrowser, open, save, settled, visit, write } from "./browser";
import { lines, run } from "./lines";
import { startNode, type TestNode } from "./node";

const MARKUP = `<img src=x>${"long".repeat(12)}`;
let node: TestNode;

/** A JSON string that needs at least this many bytes after compression. */
const noise = (bytes: number) => JSON.stringify(randomBytes(bytes).toString("base64"));
const rows = (page: Page, name: string) => page.getByRole("region", { name }).locator("tbody tr");
const names = (page: Page) => rows(page, "Space used").getByRole("link").allTextContents();

beforeAll(async () => {
  node = await startNode();
  for (const key of ["shop/cart/a", "shop/cart/a", "shop/cart/b"]) node.kvs("put", key, noise(20_000));
  node.kvs("put", "shop/tea", noise(8_000));
  for (const key of [`shop/${MARKUP}`, "small/a"]) node.kvs("put", key, "1");
  writeFileSync(join(node.folder, "many.env"), Array.from({ length: 103 }, (_, at) => `K${at}=1\n`).join(""));
  node.kvs("import", "many.env", "--under", "many");
  node.kvs("quota", "set", "shop", "--bytes", "1GiB", "--keys", "5");
  node.kvs("quota", "set", "shop/cart", "--keys", "2");
  node.kvs("quota", "set", "small", "--bytes", "2KiB");
});

afterAll(() => Promise.all([closeBrowser(), node.stop()]));

test("the view leads from the root to a key, and shows the numbers of the node", async () => {
  const page = await open(node, "#/keys");
  await page.getByRole("link", { name: "Usage" }).click();
  const response = page.waitForResponse("**/kv/shop/_usage");
  await rows(page, "Space used").getByRole("link", { name: "shop" }).click();
  const { total }: UsageReport = await (await response).json();
  await expect.poll(() => names(page)).toEqual(["cart", "tea", MARKUP]);
  const first = rows(page, "Space used").first();
  const cells = await first.getByRole("cell").allTextContents();
  expect(cells).toEqual(["Total", "4", size(total.bytes), size(total.history_bytes)]);
  const [values = 0, history = 0] = await first
    .locator(".bar span")
    .evaluateAll((all) => all.map((one) => one.clientWidth));
  expect(history).toBeGreaterThan(0);
  expect(history / values).toBeCloseTo(total.history_bytes / total.bytes, 1);
  await rows(page, "Space used").getByRole("link", { name: "tea" }).click();
  await page.getByRole("link", { name: "Value", exact: true }).waitFor();
  await visit(page, "#/keys/many?tab=usage");
  await page.getByText("The total includes 3 smaller entries").waitFor();
  await visit(page, "#/keys/absent?tab=usage");
  await page.getByText("There are no keys here").waitFor();
  await close(page);
});

test.each(["", "shop"])("the commands for the prefix “%s” work", async (prefix: string) => {
  const page = await open(node, `#/keys/${prefix}?tab=usage`);
  for (const line of await lines(page.getByRole("main"))) expect(run(node, line)).toMatch(/shop|cart/);
  await close(page);
});

test.each(["light", "dark"] as const)("usage and quotas are accessible on a narrow, %s screen", async (colorScheme) => {
  const page = await open(node, "#/keys/shop?tab=usage", { colorScheme, viewport: { width: 360, height: 800 } });
  await rows(page, "Quotas").filter({ hasText: "of 1.0 GiB" }).getByText("4 of 5 nearly reached").waitFor();
  await rows(page, "Quotas").filter({ hasText: "no limit" }).getByText("2 of 2 reached").waitFor();
  await settled(page);
  expect(await accessibilityFaults(page)).toEqual([]);
  expect(await page.getByLabel("Selected key").evaluate((part) => part.scrollWidth - part.clientWidth)).toBe(0);
  await close(page);
});

test("the node scans only on request, even after a failure", async () => {
  const page = await open(node, "#/deployments");
  await page.clock.install();
  let scans = 0;
  await page.route("**/_usage", (route) => (++scans === 1 ? route.abort() : route.fallback()));
  const scansLater = async () => {
    await settled(page);
    await page.clock.fastForward("10:00");
    await settled(page);
    return scans;
  };
  await visit(page, "#/keys/shop");
  expect(await scansLater()).toBe(0);
  await page.getByRole("link", { name: "Usage" }).click();
  await page.getByRole("alert").getByText("The node does not respond").waitFor();
  expect(await scansLater()).toBe(1);
  await page.getByRole("button", { name: "Refresh" }).click();
  await expect.poll(() => names(page)).toContain("cart");
  expect(await scansLater()).toBe(2);
  await close(page);
});

test("the editor shows why a quota refuses a value, and reports no conflict", async () => {
  const page = await open(node, "#/keys/small/a");
  await page.getByRole("button", { name: "Edit" }).click();
  await write(page, noise(4_000));
  const response = page.waitForResponse((response) => response.request().method() === "PUT");
  await save(page);
  const problem = await (await response).json();
  expect(problem.type).toBe("urn:kvs:problem:quota-exceeded");
  await page.getByRole("dialog").getByRole("alert").getByText(problem.detail).waitFor();
  expect(await page.getByText("Somebody").count()).toBe(0);
  await close(page);
});

test("the import shows why a quota refuses a key", async () => {
  const page = await open(node, "#/keys/shop/cart");
  await page.getByRole("button", { name: "Import…" }).click();
  const file = { name: "more.env", mimeType: "text/plain", buffer: Buffer.from("C=1\n") };
  await page.locator("input[type=file]").setInputFiles(file);
  await settled(page);
  const response = page.waitForResponse("**/kv/_batch");
  await page.getByRole("button", { name: "Import 1 key" }).click();
  const { problem } = (await (await response).json()).items[0];
  expect(problem.type).toBe("urn:kvs:problem:quota-exceeded");
  await page.getByRole("dialog").getByRole("alert").getByText(problem.detail).waitFor();
  await close(page);
});
