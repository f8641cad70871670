// Values that look like secrets stay out of lists until they are revealed.
import { afterAll, beforeAll, expect, test } from "vitest";
import { accessibilityFaults, close, closeBrowser, open, settled } from "./browser";
import { startNode, type TestNode } from "./node";

let node: TestNode;

beforeAll(async () => {
  node = await startNode();
  node.kvs("put", "app/DB_PASSWORD", '"hunter1"');
  node.kvs("put", "app/host", '"db1"');
  node.kvs("put", "app/mail", "port: 25\napiKey: hunter2\n", "--content-type", "application/yaml");
  node.kvs("put", "app/mail", "port: 587\napiKey: hunter3\n", "--content-type", "application/yaml");
});

afterAll(async () => {
  await closeBrowser();
  await node.stop();
});

test("a folder masks secrets by the names of keys and fields, and reveals them one by one", async () => {
  const page = await open(node, "#/keys/app");
  await page.getByText('"db1"').waitFor();
  expect(await page.getByRole("img", { name: "masked" }).count()).toBe(2);
  expect(await page.content()).not.toContain("hunter");
  expect(await accessibilityFaults(page)).toEqual([]);
  await page.getByRole("button", { name: "Reveal app/DB_PASSWORD" }).press("Enter");
  await page.getByText("hunter1").waitFor();
  expect(await page.content()).not.toContain("hunter3");
  await page.keyboard.press("Enter");
  await page.getByText("hunter1").waitFor({ state: "detached" });
  await close(page);
});

test("the timeline masks only the secret fields, and its comparison asks first", async () => {
  const page = await open(node, "#/keys/app?tab=timeline");
  const newest = page.locator(".entry").first();
  const differences = () => newest.locator(".field-list li").allTextContents();
  await expect.poll(differences).toEqual(["~ .port: 25 → 587", "~ .apiKey: •••••• → ••••••"]);
  await page.getByRole("button", { name: "Reveal app/DB_PASSWORD" }).waitFor();
  await newest.getByRole("button", { name: "Compare" }).click();
  await settled(page);
  // Unlike the markup of the page, this also finds text within the editor.
  expect(await page.getByText("hunter").count()).toBe(0);
  await page.getByLabel("Show both values in full").check();
  await page.locator(".cm-content").getByText("hunter3").waitFor();
  await page.keyboard.press("Escape");
  await newest.getByRole("button", { name: "Reveal" }).click();
  await expect.poll(differences).toContain('~ .apiKey: "hunter2" → "hunter3"');
  await close(page);
});
