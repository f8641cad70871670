// Searching values, and comparing two prefixes.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import { accessibilityFaults, close, closeBrowser, open, visit } from "./browser";
import { lines, run } from "./lines";
import { startNode, type TestNode } from "./node";

let node: TestNode;

const item = (key: string, text: string, content_type = "application/json") =>
  JSON.stringify({ key, content_type, data_base64: btoa(text) });

beforeAll(async () => {
  node = await startNode();
  const numbers = Array.from({ length: 1_200 }, (_, at) => String(at).padStart(4, "0"));
  const items = [
    item("app/cart", '{"hosts":["<b>db1.lan</b>","db1xlan"],"url":"pg://u:hunter2@db1.lan"}'),
    item("app/chart", "db:\n  host: DB1.lan\n", "application/yaml"),
    item("app/comment", "# db1.lan\na: 1\n", "application/yaml"),
    item("app/escaped", '"db1\\u002elan"'),
    item("app/image", "\0db1.lan", "application/octet-stream"),
    item("app/names", '{"db1.lan":5}'),
    item("app/secrets/a", "hunter2 db1.lan", "text/plain"),
    item("test/cart", '{"fee":1.10,"password":"hunter2"}'),
    item("prod/cart", '{"fee":1.20,"password":"hunter3"}'),
    // The order of these names depends on how slashes and surrogate pairs are compared.
    ...["a/b", "a-b", "～", "😀"].map((name) => item(`test/${name}`, "1")),
    ...["a-b", "new", "😀"].map((name) => item(`prod/${name}`, "1")),
    ...numbers.flatMap((name) => [item(`test/many/${name}`, `"${name}!"`), item(`prod/many/${name}`, `"${name}!"`)]),
  ];
  writeFileSync(join(node.folder, "all.ndjson"), items.join("\n"));
  node.kvs("import", "all.ndjson");
});

afterAll(() => Promise.all([closeBrowser(), node.stop()]));

const press = (page: Page, name: string) => page.getByRole("button", { name, exact: true }).click();
const status = (page: Page) => expect.poll(() => page.locator(".scan [role=status]").textContent());
const results = (page: Page) => expect.poll(() => page.locator(".scan > ul > li").allTextContents());

async function search(page: Page, text: string) {
  await page.getByLabel("Text in values").fill(text);
  await press(page, "Search");
}

test("a search names fields and lines, and masks secrets", async () => {
  const page = await open(node, "#/keys/app?tab=search");
  await search(page, "db1.lan");
  await results(page).toEqual([
    "app/cart.hosts[0]: <b>db1.lan</b>.url: Reveal ••••••",
    "app/commentline 1: # db1.lan",
    "app/escapeddb1.lan",
    'app/names["db1.lan"]: 5',
    "app/secrets/aReveal ••••••",
  ]);
  await status(page).toBe("5 matching keys among the 7 keys that you may read. Not searched: 1 binary value.");
  expect(await page.content()).not.toContain("hunter2");
  expect(page.url()).not.toContain("db1");
  expect(await accessibilityFaults(page)).toEqual([]);
  await press(page, "Reveal app/cart .url");
  await page.getByText("hunter2").waitFor();
  await page.getByLabel("Ignore case").check();
  await press(page, "Search");
  await page.getByRole("link", { name: "app/chart" }).click();
  await page.locator(".cm-content").waitFor();
  await page.goBack();
  await results(page).toContain("app/chart.db.host: DB1.lan");
  const [line = ""] = await lines(page.locator("main"));
  expect(run(node, line)).toContain("app/chart");
  await close(page);
});

test("a search is incomplete after a page of results, a stop or an outage, and goes on from there", async () => {
  const page = await open(node, "#/keys/test/many?tab=search");
  await search(page, "!");
  await status(page).toMatch(/^Incomplete: 50 matching keys among the first 50 keys/);
  await press(page, "Continue");
  await status(page).toMatch(/^Incomplete: 100 matching keys/);

  const laterPages = /_tree.*after=/;
  await page.route(laterPages, () => {});
  await Promise.all([page.waitForRequest(laterPages), search(page, "99!")]);
  await Promise.all([page.waitForEvent("requestfailed"), press(page, "Stop")]);
  await status(page).toMatch(/^Incomplete: 5 matching keys among the first 500 keys/);
  await page.route(laterPages, (route) => route.abort());
  await press(page, "Continue");
  await page.getByText("The node does not respond").waitFor();
  await page.unroute(laterPages);
  await status(page).toBe("12 matching keys among the 1,200 keys that you may read.");
  await close(page);
});

test("two prefixes are compared by key and field across pages, with secrets masked", async () => {
  const page = await open(node, "#/deployments?tab=compare");
  await page.getByLabel("From prefix").fill("test/");
  await page.getByLabel("To prefix").fill("prod");
  await press(page, "Compare");
  await results(page).toEqual([
    "test/a/b not found in prod− 1",
    "test/cart → prod/cart~ .fee: 1.10 → 1.20~ .password: •••••• → ••••••Reveal",
    "prod/new not found in test+ 1",
    "test/～ not found in prod− 1",
  ]);
  await status(page).toBe("4 differing keys among the 1,206 keys that you may read.");
  expect(await accessibilityFaults(page)).toEqual([]);
  const [line = ""] = await lines(page.locator("main"));
  expect(run(node, line)).toContain(".fee");
  await visit(page, "#/deployments?tab=compare&from=prod/new&to=app/secrets/a");
  await results(page).toEqual([expect.stringContaining("•••••• → ••••••")]);
  await close(page);
});

test("searches and comparisons say that they leave out unreadable keys", async () => {
  node.kvs("chmod", "cdwr--------", "app/secrets");
  node.kvs("user", "create", "ann", "--scope", "read:app", "--scope", "write:app");
  const page = await open(node, "#/keys?tab=search", { token: node.kvs("token", "create", "--user", "ann") });
  await search(page, "db1");
  await page.getByText("keys that you may not read. They are not searched.").waitFor();
  await visit(page, "#/deployments?tab=compare&from=app&to=app/cart");
  await page.getByText("app also has keys that you may not read. They are not compared.").waitFor();
  await visit(page, "#/deployments?tab=compare&from=app&to=prod");
  await page.getByText("prod may also have keys that you may not read.").waitFor();
  await close(page);
});
