// The preview of an import, and where the keys of the console's own exports end up.
import { join } from "node:path";
import type { Page } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import { close, closeBrowser, open, settled, visit } from "./browser";
import { lines, run } from "./lines";
import { startNode, type TestNode } from "./node";

const KEYS = ["shop/prod/db/host", "shop/prod/db/port"];
let node: TestNode;

beforeAll(async () => {
  node = await startNode();
  for (const key of KEYS) node.kvs("put", key, "1");
});

afterAll(() => Promise.all([closeBrowser(), node.stop()]));

async function download(page: Page, format: string): Promise<string> {
  await page.getByRole("button", { name: "Export…" }).click();
  await page.getByLabel(format).check();
  const saved = page.waitForEvent("download");
  await page.getByRole("button", { name: "Download" }).click();
  const file = join(node.folder, (await saved).suggestedFilename());
  await (await saved).saveAs(file);
  return file;
}

async function choose(page: Page, folder: string, file: string) {
  await page.keyboard.press("Escape");
  await visit(page, `#/keys/${folder}`);
  await page.getByRole("button", { name: "Import…" }).click();
  await page.locator("input[type=file]").setInputFiles(file);
}

async function previewed(page: Page): Promise<string[]> {
  await settled(page);
  return page.locator(".preview li").allTextContents();
}

test.each(["For kvs import", "For consul kv import"])("an export “%s” repeats no path", async (format: string) => {
  const page = await open(node, "#/keys/shop/prod");
  const file = await download(page, format);
  for (const folder of ["", "shop", "shop/prod"]) {
    await choose(page, folder, file);
    expect(await previewed(page), folder).toEqual(KEYS);
  }
  await page.getByLabel("Below this key").fill("shop/prod");
  expect(await previewed(page)).toEqual(KEYS.map((key) => `shop/prod/${key}`));
  await page.getByRole("button", { name: "Use the original keys" }).click();
  expect(await previewed(page)).toEqual(KEYS);

  await choose(page, "shop/test", file);
  expect(await previewed(page)).toEqual(["shop/test/db/host", "shop/test/db/port"]);
  for (const line of await lines(page.getByRole("dialog"))) {
    run(node, line);
    expect(node.kvs("ls", "shop/test/db")).toBe("host\nport");
    node.kvs("delete", "-r", "shop/test", "--yes");
  }
  await close(page);
});

test("a document goes into the open folder, also after a file with whole keys", async () => {
  const page = await open(node, "#/keys/shop/prod");
  const document = await download(page, "JSON: one document");
  await choose(page, "shop/prod", await download(page, "For kvs import"));
  expect(await previewed(page)).toEqual(KEYS);
  await page.locator("input[type=file]").setInputFiles(document);
  await page.getByLabel("A key for each member").check();
  expect(await previewed(page)).toEqual(KEYS);
  await close(page);
});

test("the preview has the notices of the node", async () => {
  const page = await open(node, "#/keys/notices");
  const upload = (name: string, text: string) =>
    page.locator("input[type=file]").setInputFiles({ name, mimeType: "", buffer: Buffer.from(text) });
  await page.getByRole("button", { name: "Import…" }).click();
  await upload("app.yaml", "port: 1\ndebug: yes\n");
  await page.getByText("line 2: yes, no, on and off are text here").waitFor();
  await close(page);
});
