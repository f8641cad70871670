// Finding a mistake among the plain writes of the timeline, and rolling it back.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import { accessibilityFaults, close, closeBrowser, open, visit } from "./browser";
import { fail, lines, run } from "./lines";
import { startNode, type TestNode } from "./node";

let node: TestNode;
let ann: string;

beforeAll(async () => {
  node = await startNode();
  node.kvs("user", "create", "ann", "--scope", "*");
  ann = node.kvs("token", "create", "--user", "ann");
});

afterAll(async () => {
  await closeBrowser();
  await node.stop();
});

const GOOD = { changed: 1, deleted: 2 };
const BAD = { changed: 10, "<b>new": 3 };

/** Turns `GOOD` into `BAD`, beginning with a write of ann. Returns a time before that. */
function makeMistake(folder: string): number {
  for (const [name, value] of Object.entries(GOOD)) node.kvs("put", `${folder}/${name}`, String(value));
  const before = Date.now();
  run(node, `kvs put ${folder}/changed 10 --server ${node.url}`, ann);
  node.kvs("delete", `${folder}/deleted`);
  node.kvs("put", `${folder}/<b>new`, "3");
  return before;
}

async function read(path: string) {
  const headers = { authorization: `Bearer ${node.token}`, connection: "close" };
  return (await fetch(`${node.url}/kv/${path}`, { headers })).json();
}

async function contentOf(folder: string) {
  const { items } = await read(`${folder}/_tree`);
  return Object.fromEntries(items.map(({ key, data }: { key: string; data: unknown }) => [key.split("/")[1], data]));
}

const click = (page: Page, name: string) => page.getByRole("button", { name }).first().click();
const report = (page: Page) => page.getByRole("dialog").locator("summary, li code").allTextContents();
const finished = (page: Page, name = "Rolled back") => page.getByRole("heading", { name, exact: true }).waitFor();

async function preview(folder: string, time: number | string): Promise<Page> {
  const page = await open(node, `#/keys/${folder}?tab=timeline`);
  await click(page, "Roll back to a time");
  await page.getByRole("dialog").getByLabel("Time").fill(String(time));
  await page.locator(".rollback-report").waitFor({ state: "attached" });
  return page;
}

/** Returns the captions and the texts of both sides. */
async function differenceIn(page: Page, row: number): Promise<string[]> {
  await page.getByRole("button", { name: "Compare", exact: true }).nth(row).click();
  await page.locator(".cm-content").last().waitFor();
  const texts = await page.locator(".sides span").allTextContents();
  texts.push(...(await page.locator(".cm-content").allTextContents()));
  await click(page, "Close");
  return texts;
}

test("changes are listed newest first, with their authors and differences", async () => {
  const before = makeMistake("list");
  const page = await open(node, "#/keys");
  await page.getByRole("link", { name: "Timeline" }).click();
  const rows = () => page.locator(".entry", { hasText: "list/" }).allTextContents();
  const expected = [
    /<b>new written.*author not recorded.*\+ 3$/,
    /deleted deleted.*− 2$/,
    /changed written.*by ann.*~ 1 → 10$/,
    /deleted written.*\+ 2$/,
    /changed written.*\+ 1$/,
  ];
  await expect.poll(rows).toEqual(expected.map((row) => expect.stringMatching(row)));
  expect(await differenceIn(page, 0)).toEqual(["Before: no value", "After: 1 byte, application/json", "", "3"]);
  expect((await differenceIn(page, 1)).slice(1)).toEqual(["After: no value", "2", ""]);
  expect((await differenceIn(page, 2)).slice(2)).toEqual(["1", "10"]);
  node.kvs("put", "list/later", "1");
  await click(page, "Refresh");
  await expect.poll(rows).toHaveLength(6);
  for (const line of await lines(page.locator(".toolbar"))) expect(run(node, line)).toContain("list/later");
  await page.getByLabel("Up to").fill(new Date(before).toISOString());
  await expect.poll(rows).toHaveLength(2);
  const [line = ""] = await lines(page.locator(".toolbar"));
  expect(run(node, line).match(/"list\//g)).toHaveLength(2);
  await close(page);
});

test("a mistake is rolled back after a preview, and the rollback is undone", async () => {
  makeMistake("shop");
  const page = await open(node, "#/keys/shop?tab=timeline", { timezoneId: "Asia/Kolkata" });
  await page.locator(".entry", { hasText: "by ann" }).getByRole("button", { name: "Roll back" }).click();
  await expect
    .poll(() => report(page))
    .toEqual([
      "To change back: 1 key",
      "shop/changed",
      "To restore: 1 key",
      "shop/deleted",
      "To delete: 1 key",
      "shop/<b>new",
    ]);
  await page.getByRole("dialog").getByLabel("Time").press("Enter");
  expect(await accessibilityFaults(page)).toEqual([]);
  expect(await contentOf("shop")).toEqual(BAD);
  await click(page, "Roll back 3 keys");
  await finished(page);
  expect(await contentOf("shop")).toEqual(GOOD);
  await expect.poll(() => page.locator(".entry").count()).toBe(8);
  await click(page, "Undo");
  await click(page, "Roll back 3 keys");
  await finished(page);
  expect(await contentOf("shop")).toEqual(BAD);
  await close(page);
});

test("a key that is written after the preview is left alone and named", async () => {
  const page = await preview("busy", makeMistake("busy"));
  node.kvs("put", "busy/changed", "11");
  await click(page, "Roll back 3 keys");
  await finished(page, "Rolled back, except for 1 key");
  expect((await report(page)).slice(-2)).toEqual([expect.stringContaining("after the preview"), "busy/changed"]);
  expect(await contentOf("busy")).toEqual({ ...GOOD, changed: 11 });
  await close(page);
});

test("a value that the node no longer keeps is shown as unknown, not as absent", async () => {
  node.kvs("put", "old/key", "0");
  const before = Date.now();
  for (const value of "123456") node.kvs("put", "old/key", value);
  const page = await preview("old", before);
  expect(await report(page)).toEqual([expect.stringContaining("does not know"), "old/key"]);
  expect(await page.getByRole("button", { name: "Roll back", exact: true }).isDisabled()).toBe(true);
  for (const line of await lines(page.getByRole("dialog"))) expect(fail(node, line)).toContain("old/key");
  await click(page, "Cancel");
  expect(await differenceIn(page, -1)).toContain("Before: unknown to this node");
  await close(page);
});

test("the preview shows the node's warning about purged keys", async () => {
  const page = await preview("purged", "1m ago");
  const json = { items: [], until: Date.now(), warning: "deleted keys are no longer known", notes: [], next: null };
  await page.route(/_rollback/, (route) => route.fulfill({ json }));
  await page.getByRole("dialog").getByLabel("Time").fill("30d ago");
  await page.getByText(json.warning).waitFor();
  await close(page);
});

test("metadata is rolled back only on request", async () => {
  node.kvs("put", "modes/key", "1");
  const mode = async () => (await read("modes/key/_metadata")).mode.text;
  const [original, before] = [await mode(), Date.now()];
  node.kvs("chmod", "cdwrcdwrcdwr", "modes/key");
  expect(await mode()).not.toBe(original);
  const page = await preview("modes", before);
  await page.getByText("would change nothing").waitFor();
  await page.getByLabel("Also roll back metadata").check();
  await click(page, "Roll back 1 key");
  await finished(page);
  expect(await mode()).toBe(original);
  await close(page);
});

test("a large import is counted, and rolled back despite a rate limit and a lost connection", async () => {
  const keys = Array.from({ length: 5_000 }, (_, at) => `{"key":"many/${at}","data":1}`);
  writeFileSync(join(node.folder, "many.ndjson"), keys.join("\n"));
  const before = Date.now();
  node.kvs("import", "many.ndjson");
  const page = await preview("many", before);
  await page.getByText("To delete: 5,000 keys").click();
  await page.getByText("and 4,900 more keys").waitFor();
  let requests = 0;
  await page.route(/_rollback/, (route) => {
    requests += 1;
    if (requests === 2) return route.fulfill({ status: 429, headers: { "retry-after": "1" } });
    return requests === 4 ? route.abort() : route.continue();
  });
  await click(page, "Roll back 5,000 keys");
  await page.getByRole("alert").getByText("The node does not respond").waitFor();
  await click(page, "Roll back 5,000 keys");
  await finished(page);
  expect(await contentOf("many")).toEqual({});
  await close(page);
});

test("cancelling a running rollback ends its requests", async () => {
  const page = await preview("halted", makeMistake("halted"));
  await page.route(/_rollback/, () => {});
  await click(page, "Roll back 3 keys");
  await page.getByText("0 of 3 keys").waitFor();
  await Promise.all([
    page.waitForEvent("requestfailed", (request) => request.method() === "POST"),
    click(page, "Cancel"),
  ]);
  await page.getByText("The rollback was interrupted").waitFor();
  await close(page);
});

test("the command lines roll back the whole store", async () => {
  for (const at of [0, 1]) {
    const page = await preview("", makeMistake(`lines${at}`));
    run(node, (await lines(page.getByRole("dialog")))[at] ?? "");
    expect(await contentOf(`lines${at}`)).toEqual(GOOD);
    await close(page);
  }
});

test("the tree shows restored keys in folders far below", async () => {
  makeMistake("deep/er");
  const page = await open(node, "#/keys/deep/er/changed");
  await page.getByRole("treeitem", { name: "<b>new" }).waitFor();
  await visit(page, "#/keys/deep?tab=timeline");
  await page.locator(".entry", { hasText: "by ann" }).getByRole("button", { name: "Roll back" }).click();
  await click(page, "Roll back 3 keys");
  await click(page, "Close");
  await page.getByRole("treeitem", { name: "deleted" }).waitFor();
  await close(page);
});

test("an import is one entry with its values, which is rolled back as a whole", async () => {
  const keys = Array.from({ length: 37 }, (_, at) => `{"key":"burst/${at}","data":{"size":${at}}}`);
  writeFileSync(join(node.folder, "burst.ndjson"), keys.join("\n"));
  node.kvs("import", "burst.ndjson", "--server", node.url, "--token", ann);
  const page = await open(node, "#/keys/burst?tab=timeline");
  await page.getByRole("heading", { name: "37 changes in a row" }).waitFor();
  expect(await page.locator(".entry").count()).toBe(1);
  await page.getByText("by ann").waitFor();
  await expect.poll(() => page.locator(".field-list li").count()).toBe(5);
  await click(page, "Show 32 more changes");
  await page.getByRole("link", { name: "burst/0", exact: true }).scrollIntoViewIfNeeded();
  await page.getByText("+ .size: 0", { exact: true }).waitFor();
  await click(page, "Roll back to before this");
  await click(page, "Roll back 37 keys");
  await finished(page);
  expect(await contentOf("burst")).toEqual({});
  await close(page);
});

test("a link can show one key alone, and a lone key follows its changes", async () => {
  node.kvs("put", "both", "1");
  node.kvs("put", "both/below", "2");
  const page = await open(node, "#/keys/both?tab=timeline");
  const keys = () => page.locator(".entry .what a").allTextContents();
  await expect.poll(keys).toEqual(["both/below", "both"]);
  await visit(page, "#/keys/both?tab=history");
  await expect.poll(keys).toEqual(["both"]);
  expect(await page.locator(".tabs [aria-current]").textContent()).toBe("Timeline");
  node.kvs("put", "both", "3");
  await page.getByText("~ 1 → 3").waitFor();
  await page.getByText("replaced by a later write").waitFor();
  await close(page);
});

test("a long timeline is shown step by step", async () => {
  node.kvs("retention", "set", "long", "1d");
  const headers = { authorization: `Bearer ${node.token}`, "content-type": "application/json" };
  for (let at = 0; at < 35; at += 1) await fetch(`${node.url}/kv/long/key`, { method: "PUT", headers, body: `${at}` });
  const page = await open(node, "#/keys/long?tab=timeline");
  await expect.poll(() => page.locator(".entry").count()).toBe(30);
  await click(page, "Load more");
  await expect.poll(() => page.locator(".entry").count()).toBe(35);
  expect(await page.getByRole("button", { name: "Load more" }).count()).toBe(0);
  await close(page);
});
