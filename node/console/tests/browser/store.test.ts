// The name of the store in the header and in the title of the tab.
import { join } from "node:path";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { storeOf } from "../../src/store";
import { close, closeBrowser, open } from "./browser";
import { type Settings, startNode, type TestNode } from "./node";

afterAll(closeBrowser);

async function start(settings: Settings = {}): Promise<TestNode> {
  const node = await startNode(settings);
  onTestFinished(node.stop);
  return node;
}

async function nameAt(node: TestNode, token: string): Promise<string | null> {
  const page = await open(node, "#/keys", { token });
  const name = await page.locator("header .store strong").textContent();
  await expect.poll(() => page.title()).toBe(`${name} – Keys – KVS`);
  await close(page);
  return name;
}

test("all nodes and users of a store see one name, and another store has another", async () => {
  const [first, other] = await Promise.all([start(), start()]);
  first.kvs("user", "create", "ann", "--scope", "read:shop");
  const ann = first.kvs("token", "create", "--user", "ann");
  const name = await nameAt(first, first.token);
  const second = await start({ cluster_file: join(first.folder, "data/cluster.kvs"), seed_nodes: [first.peer] });
  expect(await nameAt(second, ann)).toBe(name);
  expect(await nameAt(other, other.token)).not.toBe(name);
});

test("the name that the owner has chosen is in the header and beside the button that confirms a change", async () => {
  const node = await start({ store_name: "prod" });
  expect(await nameAt(node, node.token)).toBe("prod");
  const page = await open(node, "#/keys", { token: node.token });
  await page.getByRole("button", { name: "New key" }).first().click();
  await expect.poll(() => page.locator("dialog footer .store").textContent()).toBe("Store prod");
  await close(page);
});

test("a fingerprint keeps its name from release to release", () => {
  const names = ["00000000", "eb3f9a01", "ffffffff"].map((fingerprint) => storeOf(fingerprint).name);
  expect(names).toEqual(["blue-badger-0000", "teal-otter-3f9a", "violet-whale-ffff"]);
});
