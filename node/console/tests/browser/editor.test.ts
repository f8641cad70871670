// YAML in the editor, and the difference before a value is saved.
import type { Page } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import { accessibilityFaults, close, closeBrowser, open, save, settled, write } from "./browser";
import { startNode, type TestNode } from "./node";

let node: TestNode;

beforeAll(async () => {
  node = await startNode();
});

afterAll(async () => {
  await closeBrowser();
  await node.stop();
});

const button = (page: Page, name: string) => page.getByRole("button", { name, exact: true });

function stored(key: string): [text: string, contentType: string] {
  const { data_base64, content_type } = JSON.parse(node.kvs("export", key));
  return [atob(data_base64), content_type];
}

async function edit(key: string, text: string, contentType: string): Promise<Page> {
  node.kvs("put", key, text, "--content-type", contentType);
  const page = await open(node, `#/keys/${key}`);
  await button(page, "Edit").click();
  await page.locator(".cm-content[contenteditable=true]").waitFor();
  return page;
}

test("YAML is coloured, and keeps its comments, line ends and content type", async () => {
  const page = await edit("cart", "# Agreed with sales\r\nfee: 1.10 # euros\r\nlimit: 2", "text/x-yaml");
  await page.locator(".cm-line span", { hasText: "# Agreed with sales" }).waitFor();
  await page.keyboard.press("Control+End");
  await page.keyboard.type("5");
  await button(page, "Save…").click();
  await expect.poll(() => page.locator(".field-list li").allTextContents()).toEqual(["~ .limit: 2 → 25"]);
  expect(await accessibilityFaults(page)).toEqual([]);
  await button(page, "Save").click();
  await button(page, "Edit").waitFor();
  expect(stored("cart")).toEqual(["# Agreed with sales\r\nfee: 1.10 # euros\r\nlimit: 25", "text/x-yaml"]);
  await close(page);
});

test("malformed YAML is named by its line, and cannot be saved", async () => {
  const page = await edit("broken", "a: 1\n", "application/yaml");
  await write(page, "a: 1\nb: 2\nc: d: e\n");
  await page.getByText(/No valid YAML Line 3: /).waitFor();
  await page.locator(".cm-lintPoint-error, .cm-lintRange-error").waitFor({ state: "attached" });
  expect(await button(page, "Save…").isDisabled()).toBe(true);
  await write(page, "a: 2\n");
  await save(page);
  await expect.poll(() => stored("broken")[0]).toBe("a: 2\n");
  await close(page);
});

test("a template that never was valid YAML can still be edited", async () => {
  const page = await edit("template", "{{ if .on }}\na: 1\n{{ end }}\n", "application/yaml");
  await write(page, "{{ if .on }}\na: 2\n{{ end }}\n");
  await page.getByText("No valid YAML").waitFor();
  await save(page);
  await expect.poll(() => stored("template")[0]).toContain("a: 2");
  await close(page);
});

test("a new key can be YAML", async () => {
  const page = await open(node, "#/keys");
  await button(page, "New key").click();
  await page.getByRole("textbox", { name: /^Key/ }).fill("made");
  await page.getByRole("radio", { name: "YAML" }).check();
  await page.getByRole("textbox", { name: /^Value/ }).fill("a: 1\na: 2");
  await page.getByText("No valid YAML: Line 2").waitFor();
  expect(await button(page, "Create").isDisabled()).toBe(true);
  await page.getByRole("textbox", { name: /^Value/ }).fill("a: 1 # one");
  await button(page, "Create").click();
  await button(page, "Edit").waitFor();
  expect(stored("made")).toEqual(["a: 1 # one", "application/yaml"]);
  await close(page);
});

test("nothing is written until the difference is confirmed, and cancelling keeps the text", async () => {
  const page = await edit("review", '{"fee":1.10,"old":true}', "application/json");
  await write(page, '{"fee":1.1,"new":[1]}');
  await button(page, "Save…").click();
  const differences = () => page.locator(".field-list li").allTextContents();
  await expect.poll(differences).toEqual(["~ .fee: 1.10 → 1.1", "− .old: true", "+ .new[0]: 1"]);
  await page.keyboard.press("Escape");
  await settled(page);
  expect(node.kvs("get", "review")).toBe('{"fee":1.10,"old":true}');
  await save(page);
  await expect.poll(() => node.kvs("get", "review")).toBe('{"fee":1.1,"new":[1]}');
  await close(page);
});

test("a write by somebody else during the review is not overwritten", async () => {
  const page = await edit("raced", "1", "application/json");
  await write(page, "2");
  await button(page, "Save…").click();
  await page.getByText("~ 1 → 2").waitFor();
  node.kvs("put", "raced", "3");
  await button(page, "Save").click();
  await page.getByRole("heading", { name: "Somebody has changed this value" }).waitFor();
  expect([await page.getByRole("dialog").count(), node.kvs("get", "raced")]).toEqual([1, "3"]);
  await close(page);
});
