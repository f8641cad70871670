// "Show the command": the lines do what the page does.
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Locator } from "playwright-core";
import { afterAll, beforeAll, beforeEach, expect, test } from "vitest";
import { close, closeBrowser, open, visit } from "./browser";
import { fail, lines as linesOf, run as runAt } from "./lines";
import { startNode, type TestNode } from "./node";

const KEY = "shop/tea & 'more'";

let node: TestNode;

beforeAll(async () => {
  // The lines must not rely on routes that can be switched off.
  node = await startNode({ consul_api_enabled: false });
});

beforeEach(() => {
  node.kvs("put", KEY, '{"on":1.50}');
});

afterAll(async () => {
  await closeBrowser();
  await node.stop();
});

const run = (line: string) => runAt(node, line);

/** The lines for kvs and curl. */
async function lines(part: Locator): Promise<[string, string]> {
  const [kvs = "", curl = ""] = await linesOf(part);
  expect([kvs, curl]).toEqual([expect.stringContaining("kvs "), expect.stringContaining("curl ")]);
  return [kvs, curl];
}

const metadata = (key: string) => JSON.parse(node.kvs("stat", "--json", "--", key));

const address = `#/keys/${KEY.split("/").map(encodeURIComponent).join("/")}`;

test("reading a value, its folder, its history and its conflicts", async () => {
  const page = await open(node, address);
  for (const line of await lines(page.locator("main"))) expect(run(line).trim()).toBe('{"on":1.50}');
  for (const [hash, expected] of [
    ["#/keys/shop?tab=keys", "tea &"],
    [`${address}?tab=history`, "application/json"],
    ["#/conflicts", ""],
  ] as const) {
    await visit(page, hash);
    for (const line of await lines(page.locator("main"))) expect(run(line)).toContain(expected);
  }
  await close(page);
});

test("comparing versions, and searching", async () => {
  node.kvs("put", KEY, '{"on":1.60}');
  const page = await open(node, `${address}?tab=history`);
  await page.getByRole("button", { name: "Compare with now" }).first().click();
  for (const line of await lines(page.getByRole("dialog"))) {
    const output = run(line);
    expect([output.includes("1.50"), output.includes("1.60")]).toEqual([true, true]);
  }
  await page.getByRole("button", { name: "Close" }).click();
  const search = page.locator(".jump");
  await search.getByRole("combobox").fill("shop/MORE");
  await search.getByRole("option", { name: KEY }).waitFor();
  await search.getByRole("button", { name: "Show the command" }).click();
  const line = search.locator("pre");
  expect(run((await line.textContent()) ?? "")).toContain(`"key":"${KEY}"`);
  await search.getByRole("combobox").fill("shop/");
  await search.getByText("kvs ls shop").waitFor();
  for (const listing of await line.allTextContents()) expect(run(listing)).toContain("tea &");
  await page.keyboard.press("Escape");
  await expect.poll(() => line.count()).toBe(0);
  await close(page);
});

test("keys and values that begin with a hyphen", async () => {
  for (const value of ["-4", "-5"]) node.kvs("put", "--", "-x", value);
  node.kvs("put", "--", "-x/-y", "1");
  const page = await open(node, "#/keys");
  const [main, dialog] = [page.locator("main"), page.getByRole("dialog")];
  /** Runs the line for `kvs` that a part of a page shows. */
  const runIn = async (part: Locator, place: string, button?: string) => {
    await visit(page, place);
    // The oldest version is the last one.
    if (button !== undefined) await page.getByRole("button", { name: button }).last().click();
    if (button === "Copy to…") await dialog.getByLabel("New key").fill("-copy");
    const [kvs] = await lines(part);
    const output = run(kvs);
    await page.keyboard.press("Escape");
    return output;
  };
  expect(await runIn(main, "#/keys/-x")).toBe("-5\n");
  await runIn(main, "#/keys/-x", "Edit");
  await runIn(dialog, "#/keys/-x?tab=history", "Restore…");
  expect(node.kvs("get", "--", "-x")).toBe("-4");
  await runIn(dialog, "#/keys/-x", "Copy to…");
  expect(node.kvs("get", "--", "-copy")).toBe("-4");
  expect(await runIn(dialog, "#/keys/-x?tab=keys", "Export…")).toContain('"key":"-x/-y"');
  await visit(page, "#/keys/-x?tab=access");
  await page.getByLabel("owner may create").uncheck();
  for (const card of await page.locator(".card").all()) for (const line of await lines(card)) run(line);
  expect(node.kvs("stat", "--", "-x")).toContain("-dwr--wr---r");
  await runIn(dialog, "#/keys/-x?tab=keys", "Delete all…");
  expect(node.kvs("ls")).not.toMatch(/^-x/m);
  await close(page);
});

test("writing and deleting a value", async () => {
  const page = await open(node, address);
  await page.getByRole("button", { name: "Edit" }).click();
  await page.locator(".cm-content").click();
  await page.keyboard.press("Control+a");
  await page.keyboard.insertText('{"on": "it\'s 2.50"}');
  await expect.poll(() => page.getByRole("button", { name: "Save" }).isEnabled()).toBe(true);
  const [kvs, curl] = await lines(page.locator("main"));
  run(kvs);
  expect(node.kvs("get", KEY)).toBe('{"on":"it\'s 2.50"}');
  // The condition names the version that the page has read.
  expect(fail(node, curl)).toContain("condition-failed");
  for (const at of [0, 1] as const) {
    await page.reload();
    await page.getByRole("button", { name: "Delete…" }).click();
    const remove = (await lines(page.getByRole("dialog")))[at];
    run(remove);
    expect(() => node.kvs("get", KEY)).toThrow();
    node.kvs("put", KEY, "1");
    fail(node, remove);
  }
  await close(page);
});

test("creating values that are long, or look like the name of a file", async () => {
  const page = await open(node, "#/keys/new");
  await page.getByRole("button", { name: "New key" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByRole("textbox", { name: /^Key/ }).fill("new/a");
  await dialog.getByLabel("Plain text").check();
  await dialog.getByLabel("Delete after").fill("1h");
  for (const value of ["@value", "-", " it's\n100%s \\n", "long ".repeat(5_000)]) {
    await dialog.getByRole("textbox", { name: /^Value/ }).fill(value);
    for (const line of await lines(dialog)) {
      run(line);
      const { data_base64, content_type, expires } = JSON.parse(node.kvs("export", "new/a"));
      expect([atob(data_base64), content_type, typeof expires]).toEqual([value, "text/plain", "number"]);
      fail(node, line);
      node.kvs("delete", "new/a");
    }
  }
  await dialog.getByRole("textbox", { name: /^Key/ }).fill("new/../elsewhere");
  await dialog.getByRole("button", { name: "Create" }).click();
  await dialog.getByText("This is no valid key").waitFor();
  await close(page);
});

test("editing, uploading and restoring replace only the version that the page shows", async () => {
  const file = join(node.folder, "upload.json");
  const page = await open(node, address);
  const dialog = page.getByRole("dialog");
  const edit = async () => {
    await page.getByRole("button", { name: "Edit" }).click();
    return lines(page.locator("main"));
  };
  const upload = async () => {
    await page.getByRole("button", { name: "Upload" }).click();
    writeFileSync(file, "[1]");
    await dialog.locator("input[type=file]").setInputFiles(file);
    await dialog.getByLabel("Content type").fill("text/plain");
    const shown = await lines(dialog);
    rmSync(file);
    for (const line of shown) fail(node, line);
    writeFileSync(file, "[1]");
    return shown;
  };
  const restore = async () => {
    await page.getByRole("button", { name: "Restore…" }).first().click();
    return lines(dialog);
  };
  for (const [tab, show, expected] of [
    ["", edit, "2"],
    ["", upload, "[1]"],
    ["?tab=history", restore, "1"],
  ] as const) {
    for (const at of [0, 1] as const) {
      for (const value of ["1", "2"]) node.kvs("put", KEY, value, "--ttl", "1h");
      await visit(page, address + tab);
      await page.reload();
      const line = (await show())[at];
      run(line);
      expect([node.kvs("get", "--raw", KEY), typeof metadata(KEY).expires]).toEqual([expected, "number"]);
      fail(node, line);
    }
  }
  await close(page);
});

test("copying a value and changing its permissions", async () => {
  const page = await open(node, address);
  await page.getByRole("button", { name: "Copy to…" }).click();
  await page.getByLabel("New key").fill("copies/a");
  const [kvs, curl] = await lines(page.getByRole("dialog"));
  run(kvs);
  expect(node.kvs("get", "copies/a")).toBe('{"on":1.50}');
  node.kvs("delete", "copies/a");
  run(curl);
  expect(node.kvs("get", "copies/a")).toBe('{"on":1.50}');
  await page.getByRole("button", { name: "Cancel" }).click();
  await visit(page, `${address}?tab=access`);
  await page.getByLabel("others may read").uncheck();
  await page.getByRole("button", { name: "Show the command" }).first().click();
  for (const line of await page.locator(".command.open pre").allTextContents()) {
    node.kvs("chmod", "cdwr--wr---r", KEY);
    run(line);
    expect(node.kvs("stat", KEY)).toContain("cdwr--wr----");
  }
  await page.getByLabel("Delete new values after").fill("2h");
  for (const line of await linesOf(page.locator(".card").first())) {
    run(line);
    expect(metadata(KEY).ttl).toBe("2h");
  }
  await close(page);
});

test("exporting a folder", async () => {
  const page = await open(node, "#/keys/shop");
  await page.getByRole("button", { name: "Export…" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByRole("button", { name: "Show the command" }).click();
  for (const format of [/kvs import/, /^JSON/, /^YAML/, /consul/]) {
    await page.getByRole("radio", { name: format }).check();
    const [kvs = "", curl = ""] = await dialog.locator(".command.open pre").allTextContents();
    expect(run(kvs)).toBe(run(curl));
  }
  await page.getByRole("radio", { name: /^.env/ }).check();
  writeFileSync(join(node.folder, "logo"), Buffer.from([0xff, 0]));
  node.kvs("put", "shop/logo", "@logo", "--content-type", "image/png");
  for (const line of await lines(dialog)) expect(fail(node, line)).toContain("shop/logo");
  node.kvs("delete", "shop/logo");
  await page.getByRole("radio", { name: /^ZIP/ }).check();
  for (const line of await dialog.locator(".command.open pre").allTextContents()) run(line);
  expect(readFileSync(join(node.folder, "shop/tea & 'more'"), "utf8")).toBe('{"on":1.50}');
  expect(readFileSync(join(node.folder, "shop.zip"), "latin1")).toMatch(/^PK/);
  await close(page);
});

test("importing names that are refused here", async () => {
  const file = join(node.folder, "names.env");
  writeFileSync(file, "_HOST=db1\nPORT=5432\n");
  const page = await open(node, "#/keys/imported");
  await page.getByRole("button", { name: "Import…" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.locator("input[type=file]").setInputFiles(file);
  await dialog.getByText("_HOST: ").waitFor();
  expect(await dialog.locator("[type=submit]").textContent()).toBe("Import 1 key, skip invalid entries");
  for (const line of await lines(dialog)) expect(fail(node, line)).toContain("_HOST");
  await dialog.getByRole("button", { name: "Rename _HOST to HOST" }).click();
  const submit = dialog.getByRole("button", { name: "Import 2 keys" });
  await submit.waitFor();
  for (const line of await lines(dialog)) {
    run(line);
    expect(node.kvs("ls", "imported")).toBe("HOST\nPORT");
    node.kvs("delete", "-r", "imported", "--yes");
  }
  await submit.click();
  await expect.poll(() => node.kvs("ls", "imported")).toBe("HOST\nPORT");
  await close(page);
});

test.each(["stock.csv", "stock.txt"])("importing %s, whose numbers need a decimal mark", async (name) => {
  const file = join(node.folder, name);
  writeFileSync(file, "article;kg\ntea;1.200\n");
  const page = await open(node, "#/keys/stock");
  await page.getByRole("button", { name: "Import…" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.locator("input[type=file]").setInputFiles(file);
  await dialog.getByLabel("Column with the keys").pressSequentially("article");
  await dialog.getByText("the number is ambiguous (found: 1.200); choose the decimal mark above").waitFor();
  await dialog.getByLabel("Decimal mark").selectOption("Comma: 1.200,5");
  const submit = dialog.getByRole("button", { name: "Import 1 key" });
  await submit.waitFor();
  const check = () => {
    expect(node.kvs("get", "stock/tea")).toBe('{"kg":1200}');
    node.kvs("delete", "stock/tea");
  };
  for (const line of await lines(dialog)) {
    run(line);
    check();
  }
  await submit.click();
  await page.getByText("1 key written").waitFor();
  check();
  await close(page);
});

test("copying, renaming and deleting a folder", async () => {
  const page = await open(node, "#/keys/all");
  for (const [button, rest] of [
    ["Copy all…", "a/b\ncopy/b"],
    ["Rename all…", "copy/b"],
  ] as const) {
    for (const at of [0, 1]) {
      node.kvs("put", "all/a", '"own"');
      node.kvs("put", "all/a/b", "1.10");
      await visit(page, "#/keys/all/a?tab=keys");
      await page.getByRole("button", { name: button }).click();
      const dialog = page.getByRole("dialog");
      await dialog.getByText("2 keys at and below it").waitFor();
      await dialog.getByLabel("New key").fill("all/copy");
      run((await lines(dialog))[at] ?? "");
      const keys = node.kvs("export", "all").split("\n");
      expect(keys.map((line) => JSON.parse(line).key.slice(4)).filter((key) => key.includes("/"))).toEqual(
        rest.split("\n"),
      );
      expect(node.kvs("get", "all/copy/b")).toBe("1.10");
      await dialog.getByRole("button", { name: "Cancel" }).click();
      node.kvs("delete", "-r", "all", "--yes");
    }
  }
  for (const at of [0, 1]) {
    node.kvs("put", "all", "0");
    node.kvs("put", "all/a", "1");
    node.kvs("put", "allotment", "1");
    await visit(page, "#/keys/all?tab=keys");
    await page.getByRole("button", { name: "Delete all…" }).click();
    await page.getByRole("dialog").getByText("2 keys").first().waitFor();
    run((await lines(page.getByRole("dialog")))[at] ?? "");
    expect(node.kvs("ls")).not.toMatch(/^all\b/m);
    expect(node.kvs("get", "allotment")).toBe("1");
    await page.getByRole("dialog").getByRole("button", { name: "Cancel" }).click();
  }
  await close(page);
});

test("a rename whose copy fails keeps the old keys", async () => {
  node.kvs("put", "two/a", '"source"');
  node.kvs("put", "two/a/below", '"source"');
  node.kvs("put", "two/b", '"target"');
  const before = node.kvs("export", "two");
  const page = await open(node, "#/keys/two/a");
  const dialog = page.getByRole("dialog");
  for (const [tab, button] of [
    ["", "Rename…"],
    ["?tab=keys", "Rename all…"],
  ] as const) {
    await visit(page, `#/keys/two/a${tab}`);
    await page.getByRole("button", { name: button }).click();
    await dialog.getByLabel("New key").fill("two/b");
    for (const line of await lines(dialog)) expect(fail(node, line)).toContain("two/b has another value");
    await dialog.getByRole("button", { name: "Rename", exact: true }).click();
    await dialog.getByText("two/b has another value").waitFor();
    await page.keyboard.press("Escape");
  }
  expect(node.kvs("export", "two")).toBe(before);
  await close(page);
});

test("a line fails for a key that its user may not change", async () => {
  node.kvs("user", "create", "ann", "--scope", "read", "--scope", "write", "--scope", "delete");
  const token = node.kvs("token", "create", "--user", "ann");
  node.kvs("put", "fixed/A", "1");
  node.kvs("chmod", "---r---r---r", "fixed/A");
  writeFileSync(join(node.folder, "fixed.env"), "A=2\nB=2\n");
  const page = await open(node, "#/keys/fixed");
  const dialog = page.getByRole("dialog");
  await page.getByRole("button", { name: "Delete all…" }).click();
  for (const line of await lines(dialog)) fail(node, line, token);
  await page.keyboard.press("Escape");
  await page.getByRole("button", { name: "Import…" }).click();
  await dialog.locator("input[type=file]").setInputFiles(join(node.folder, "fixed.env"));
  await dialog.getByRole("button", { name: "Import 2 keys" }).waitFor();
  // Like the button, the lines replace values only if that is chosen.
  for (const line of await lines(dialog)) run(line);
  await dialog.getByLabel("Replace existing values").check();
  for (const line of await lines(dialog)) fail(node, line, token);
  expect(node.kvs("get", "fixed/A")).toBe("1");
  for (const line of await lines(dialog)) {
    run(line);
    expect(node.kvs("get", "fixed/A")).toBe("2");
    node.kvs("put", "fixed/A", "1");
  }
  await close(page);
});

test("curl does all pages of a large folder", async () => {
  const COUNT = 5_100;
  const file = join(node.folder, "many.env");
  writeFileSync(file, Array.from({ length: COUNT }, (_, at) => `K${at}=${at}\n`).join(""));
  const page = await open(node, "#/keys/many");
  const dialog = page.getByRole("dialog");
  const countIn = (output: string) => output.match(/"key":/g)?.length ?? 0;
  /** Runs the line for curl in the dialog behind a button. */
  const runIn = async (folder: string, button: string, fill?: () => Promise<void>) => {
    await visit(page, `#/keys/${folder}`);
    await page.getByRole("button", { name: button }).click();
    await fill?.();
    const output = run((await lines(dialog))[1]);
    await page.keyboard.press("Escape");
    return output;
  };
  await runIn("many", "Import…", () => dialog.locator("input[type=file]").setInputFiles(file));
  const exported = await runIn("many", "Export…");
  expect([countIn(exported), exported.split("\n").length]).toEqual([COUNT, COUNT + 1]);
  expect(countIn(run((await lines(page.locator("main")))[1]))).toBe(COUNT);
  await runIn("many", "Rename all…", () => dialog.getByLabel("New key").fill("more"));
  expect([node.kvs("ls", "many"), node.kvs("ls", "more").split("\n").length]).toEqual(["", COUNT]);
  await runIn("more", "Delete all…");
  expect(node.kvs("ls", "more")).toBe("");
  await close(page);
});
