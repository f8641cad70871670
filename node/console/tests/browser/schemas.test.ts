// Values are checked against their schemas while they are typed.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { accessibilityFaults, close, closeBrowser, open, save, write } from "./browser";
import { startNode, type TestNode } from "./node";

let node: TestNode;

beforeAll(async () => {
  node = await startNode();
  const schema = { required: ["price"], properties: { price: { type: "number" } } };
  writeFileSync(join(node.folder, "schema.json"), JSON.stringify(schema));
  node.kvs("schema", "set", "shop", "schema.json");
  node.kvs("put", "shop/tea", '{"price":1}');
});

afterAll(async () => {
  await closeBrowser();
  await node.stop();
});

test("the editor shows the place and the reason of a violation, also beside the value of somebody else", async () => {
  const page = await open(node, "#/keys/shop/tea");
  await page.getByRole("button", { name: "Edit" }).click();
  await page.getByText("matches the schema of shop").waitFor();
  await write(page, '{"price":"low"}');
  await page.getByText(/violates the schema of shop at \/price: .*number/).waitFor();
  expect(await accessibilityFaults(page)).toEqual([]);
  await save(page);
  await page.getByRole("alert").getByText("/price").waitFor();
  await page.getByRole("button", { name: "Cancel" }).click();
  await write(page, '{"price":2}');
  await page.getByText("matches the schema of shop").waitFor();
  expect(node.kvs("get", "shop/tea")).toBe('{"price":1}');

  node.kvs("put", "shop/tea", '{"price":3}');
  await page.getByText("Somebody else has changed this value").waitFor();
  await page.getByRole("button", { name: "Save" }).click();
  await page.getByRole("dialog").getByText("matches the schema").waitFor();
  await write(page, "{}");
  await page.getByRole("dialog").getByText("violates the schema").waitFor();
  await close(page);
});

test("a new key is checked against the schema that its name selects", async () => {
  const page = await open(node, "#/keys");
  await page.getByRole("button", { name: "New key" }).click();
  const [key, value] = [page.getByRole("textbox", { name: /^Key/ }), page.getByRole("textbox", { name: /^Value/ })];
  await key.fill("shop/coffee");
  await value.fill("{}");
  await page.getByText(/violates the schema of shop: .*price/).waitFor();
  await key.fill("elsewhere");
  await page.locator(".schema-check").waitFor({ state: "detached" });
  await key.fill("shop/coffee");
  await value.fill('{"price":2}');
  await page.getByText("matches the schema").waitFor();
  await close(page);
});

test("YAML is checked against the schema, too", async () => {
  node.kvs("put", "shop/milk", "price: 1\n", "--content-type", "application/yaml");
  const page = await open(node, "#/keys/shop/milk");
  await page.getByRole("button", { name: "Edit" }).click();
  await page.getByText("matches the schema of shop").waitFor();
  await write(page, "price: low\n");
  await page.getByText(/violates the schema of shop at \/price: .*number/).waitFor();
  await close(page);
});
