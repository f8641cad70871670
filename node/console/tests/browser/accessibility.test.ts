// Every page for people who use no mouse or do not see it: what axe-core can check, in both colour schemes.
import { afterAll, beforeAll, expect, test } from "vitest";
import { accessibilityFaults, close, closeBrowser, open, settled, visit } from "./browser";
import { startNode, type TestNode } from "./node";

let node: TestNode;

beforeAll(async () => {
  node = await startNode();
  node.kvs("put", "shop/tea", '{"price":1.10}');
  node.kvs("put", "shop/tea", '{"price":1.20}');
  node.kvs("user", "create", "ann", "--scope", "read");
});

afterAll(async () => {
  await closeBrowser();
  await node.stop();
});

const PAGES: [hash: string, button?: string][] = [
  ["#/keys"],
  ["#/keys", "New key"],
  ["#/keys", "Import…"],
  ["#/keys/shop", "Export…"],
  ["#/keys/shop", "Delete all…"],
  ["#/keys/shop/tea"],
  ["#/keys/shop/tea", "Upload"],
  ["#/keys/shop/tea", "Rename…"],
  ["#/keys/shop/tea", "Delete…"],
  ["#/keys/shop/tea", "Edit"],
  ["#/keys/shop/tea?tab=history", "Compare with now"],
  ["#/keys/shop/tea?tab=history", "Restore…"],
  ["#/keys/shop/tea?tab=access"],
  ["#/keys/shop?tab=timeline"],
  ["#/keys/shop?tab=timeline", "Compare"],
  ["#/keys/shop?tab=timeline", "Roll back to before"],
  ["#/deployments"],
  ["#/conflicts"],
  ["#/edges"],
  ["#/accounts"],
  ["#/accounts", "Create a user"],
  ["#/accounts?name=ann"],
  ["#/accounts?name=ann", "Change scopes"],
  ["#/accounts?name=ann", "Disable"],
  ["#/accounts?name=ann", "Delete"],
  ["#/accounts?name=ann", "Add to a group"],
  ["#/accounts/groups"],
  ["#/accounts/groups?name=admin"],
  ["#/accounts/tokens"],
  ["#/accounts/tokens", "Create a token"],
  ["#/accounts/me"],
  ["#/accounts/explain?key=shop&action=read"],
  ["#/cluster"],
  ["#/cluster", "Make read-only…"],
];

for (const colorScheme of ["light", "dark"] as const) {
  test(`axe-core finds nothing in ${colorScheme} colours`, async () => {
    const signIn = await open(node, "", { token: "", colorScheme });
    await signIn.getByLabel("Token").waitFor();
    expect(await accessibilityFaults(signIn)).toEqual([]);
    await close(signIn);
    const page = await open(node, "#/keys", { colorScheme });
    for (const [hash, button] of PAGES) {
      await visit(page, hash);
      if (button !== undefined) {
        await page.getByRole("button", { name: button }).first().click();
        await settled(page);
      }
      expect(await accessibilityFaults(page), `${hash} ${button ?? ""}`).toEqual([]);
      // Closes a dialog.
      await page.keyboard.press("Escape");
    }
    await visit(page, "#/keys");
    await page.getByRole("combobox").fill("shop/t");
    await page.getByRole("option", { name: "shop/tea" }).waitFor();
    await page.getByRole("button", { name: "Show the command" }).first().click();
    expect(await accessibilityFaults(page), "search").toEqual([]);
    await close(page);
  });
}

test("a key is found, opened and changed by keyboard alone", async () => {
  const page = await open(node, "#/keys");
  await page.getByRole("treeitem", { name: "shop" }).waitFor();
  await page.getByRole("tree").focus();
  for (const key of ["ArrowDown", "ArrowRight"]) await page.keyboard.press(key);
  await page.getByRole("treeitem", { name: "tea" }).waitFor();
  for (const key of ["ArrowRight", "Enter"]) await page.keyboard.press(key);
  await page.getByRole("button", { name: "Edit" }).focus();
  await page.keyboard.press("Enter");
  await expect.poll(() => page.locator(".cm-content:focus").count()).toBe(1);
  await page.keyboard.press("Control+a");
  await page.keyboard.type("7");
  await page.keyboard.press("Control+s");
  await page.getByRole("dialog").getByText("+ 7").waitFor();
  await page.keyboard.press("Control+s");
  await page.locator("button:focus", { hasText: "Edit" }).waitFor();
  expect(node.kvs("get", "shop/tea")).toBe("7");
  await close(page);
});
