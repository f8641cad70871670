// Who may little sees little, and is offered only what works.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { close, closeBrowser, open, settled, visit } from "./browser";
import { startNode, type TestNode } from "./node";

let node: TestNode;

beforeAll(async () => {
  node = await startNode();
  for (const key of ["shop/tea", "shop/secret", "bank/account"]) node.kvs("put", key, "1");
  node.kvs("chmod", "cdwr--------", "shop/secret");
  // More than the node skips at a time: the first page is then empty.
  const hidden = Array.from({ length: 11_000 }, (_, at) => `{"key":"bank/${at}","data":1}`);
  writeFileSync(join(node.folder, "hidden.ndjson"), hidden.join("\n"));
  node.kvs("import", "hidden.ndjson");
  node.kvs("user", "create", "ann", "--scope", "read:shop");
});

afterAll(async () => {
  await closeBrowser();
  await node.stop();
});

test("a reader of a folder sees nothing that hints at the rest", async () => {
  const page = await open(node, "#/keys", { token: node.kvs("token", "create", "--user", "ann") });
  const refused: string[] = [];
  page.on("response", (response) => [401, 403].includes(response.status()) && refused.push(response.url()));
  await page.getByRole("link", { name: "shop/" }).click();
  await page.getByRole("cell", { name: "1", exact: true }).waitFor();
  await page.getByRole("link", { name: "tea" }).click();
  await page.locator(".cm-content").waitFor();
  await settled(page);
  const buttons = await page.locator("section").getByRole("button").allTextContents();
  expect(buttons).toEqual(["Download", "Show the command", "Copy version"]);
  for (const tab of ["Keys below", "Timeline", "Access"]) {
    await page.locator("section").getByRole("link", { name: tab, exact: true }).click();
    await settled(page);
  }
  expect(await page.getByRole("button", { name: "Save" }).count()).toBe(0);
  for (const section of ["Conflicts", "Access"]) {
    await page.getByRole("navigation", { name: "Pages" }).getByRole("link", { name: section }).click();
    await settled(page);
  }
  expect(await page.getByRole("link", { name: "Cluster" }).count()).toBe(0);
  await visit(page, "#/keys");
  await page.getByRole("link", { name: "shop/" }).waitFor();
  const keys = await page.locator("body").innerText();
  await page.getByRole("link", { name: "Timeline" }).click();
  await page.getByRole("link", { name: "shop/tea" }).waitFor();
  const changes = await page.locator("body").innerText();
  expect(keys + changes).not.toMatch(/bank|secret|Roll back/);
  expect(refused).toEqual([]);
  await close(page);
});

test.each([
  ["Copy", "copied"],
  ["Rename", "moved"],
  ["Delete", "deleted"],
])("%s all says that unreadable keys are not %s", async (action: string, verb: string) => {
  for (const name of ["open", "closed"]) node.kvs("put", `${verb}/${name}`, "1");
  node.kvs("chmod", "cdwrcdwrcdwr", verb);
  node.kvs("chmod", "cdwr--------", `${verb}/closed`);
  node.kvs("user", "create", verb, "--scope", "read", "--scope", "write", "--scope", "delete");
  const page = await open(node, `#/keys/${verb}?tab=keys`, { token: node.kvs("token", "create", "--user", verb) });
  await page.getByRole("button", { name: `${action} all…` }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByText(`also has keys that you may not read. They will not be ${verb}.`).waitFor();
  if (action === "Delete") {
    await dialog.getByLabel("Type the name of the folder").fill(verb);
    await dialog.getByRole("button", { name: "Delete 1 key" }).click();
    await page.getByText("1 key deleted; keys that you may not read were not deleted").waitFor();
    expect(node.kvs("ls", verb)).toBe("closed");
  }
  await close(page);
});

test("a rollback to a time reports unreadable keys in its preview and its result", async () => {
  for (const name of ["closed", "open"]) node.kvs("put", `back/${name}`, "1");
  node.kvs("chmod", "cdwrcdwrcdwr", "back");
  node.kvs("chmod", "cdwr--------", "back/closed");
  for (const name of ["open", "closed"]) node.kvs("put", `back/${name}`, "2");
  node.kvs("user", "create", "bob", "--scope", "read", "--scope", "write", "--scope", "delete");
  const page = await open(node, "#/keys/back?tab=timeline", { token: node.kvs("token", "create", "--user", "bob") });
  await page.getByRole("button", { name: "Roll back to before" }).first().click();
  const dialog = page.getByRole("dialog");
  await dialog.getByText("To change back").waitFor();
  expect(await dialog.textContent()).toContain("also has keys that you may not read. They will not be rolled back.");
  await dialog.getByRole("button", { name: "Roll back 1 key" }).click();
  await dialog.getByRole("heading", { name: "Rolled back, except for keys that you may not read" }).waitFor();
  expect([node.kvs("get", "back/open"), node.kvs("get", "back/closed")]).toEqual(["1", "2"]);
  await close(page);
});
