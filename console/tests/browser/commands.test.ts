// "Show the command": the lines do what the page does.
import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Locator } from "playwright-core";
import { afterAll, beforeAll, beforeEach, expect, test } from "vitest";
import { close, closeBrowser, open, visit } from "./browser";
import { PROGRAM, startNode, type TestNode } from "./node";

const KEY = "shop/tea & 'more'";

let node: TestNode;

beforeAll(async () => {
  node = await startNode();
  mkdirSync(join(node.folder, "bin"));
  symlinkSync(PROGRAM, join(node.folder, "bin/kvs"));
});

beforeEach(() => {
  node.kvs("put", KEY, '{"on":1.50}');
});

afterAll(async () => {
  await closeBrowser();
  await node.stop();
});

/** Runs a line as somebody who has pasted it into a shell. */
const run = (line: string) =>
  execFileSync("bash", ["-ec", line.replace(/^curl|(?<=\| |&& |<\()curl/g, "curl -sS --fail-with-body")], {
    cwd: node.folder,
    env: { PATH: `${join(node.folder, "bin")}:${process.env.PATH}`, HOME: node.folder, KVS_TOKEN: node.token },
    encoding: "utf8",
  });

/** The lines for kvs and curl in a part of the page that has them once. */
async function lines(part: Locator): Promise<[string, string]> {
  await part.getByRole("button", { name: "Show the command" }).click();
  await part.locator(".command.open pre").nth(1).waitFor();
  const [kvs = "", curl = ""] = await part.locator(".command.open pre").allTextContents();
  expect([kvs, curl]).toEqual([expect.stringMatching(/^kvs /), expect.stringMatching(/^(diff <\()?curl /)]);
  return [kvs, curl];
}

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
  await page.getByRole("button", { name: "Compare" }).first().click();
  // They differ, which is a failure to `diff`.
  for (const line of await lines(page.getByRole("dialog"))) {
    const output = run(`${line} || true`);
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
    const output = run(kvs.replace("delete -r", "delete --yes -r"));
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
  expect(() => run(curl)).toThrow();
  await page.reload();
  await page.getByRole("button", { name: "Delete…" }).click();
  const [, remove] = await lines(page.getByRole("dialog"));
  run(remove);
  expect(() => node.kvs("get", KEY)).toThrow();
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
    const line = (await lines(page.getByRole("dialog")))[at] ?? "";
    // Without a terminal, nobody can answer its question.
    run(line.replace("delete -r", "delete --yes -r"));
    expect(node.kvs("ls")).not.toMatch(/^all\b/m);
    expect(node.kvs("get", "allotment")).toBe("1");
    await page.getByRole("dialog").getByRole("button", { name: "Cancel" }).click();
  }
  await close(page);
});
