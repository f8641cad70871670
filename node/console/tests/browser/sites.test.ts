// The page about the cluster, on real nodes at three sites.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test, vi } from "vitest";
import { close, closeBrowser, open } from "./browser";
import { clusterFile, type Settings, startNode, type TestNode } from "./node";

const folder = mkdtempSync(join(tmpdir(), "kvs-console-sites-"));
const cluster_file = clusterFile(folder);
const nodes: TestNode[] = [];

afterAll(async () => {
  await closeBrowser();
  await Promise.all(nodes.map((node) => node.stop()));
  rmSync(folder, { recursive: true });
});

async function start(site: string, number: number, settings: Settings = {}): Promise<TestNode> {
  const node = await startNode({ node_id: `${site}${number}`, site, cluster_file, ...settings });
  nodes.push(node);
  return node;
}

test("sites and links are drawn, and the nodes of a site that is cut off do not count as down", async () => {
  const first = await start("fra", 1);
  const links = [first.link];
  const second = await start("fra", 2, { seed_nodes: [first.peer] });
  await start("iad", 1, { links });
  const far = await start("sin", 1, { links });

  const page = await open(second, "#/cluster", { token: first.token });
  await page.getByText(/^All well: 4 nodes serve at 3 sites/).waitFor();
  await page.getByRole("img", { name: /fra and iad is up.*fra and sin is up\.$/ }).waitFor();
  await page.getByRole("row", { name: /^iad incoming up fra1 and iad1/ }).waitFor();

  await far.stop();
  await page.getByRole("heading", { name: "The site sin is not connected." }).waitFor();
  await page.getByRole("img", { name: /sin: 1 node, not connected/ }).waitFor();
  await page.getByRole("row", { name: /^sin1.*its site is not connected/ }).waitFor();
  expect(await page.getByText(/sin1 is down|Remove sin1/).count()).toBe(0);
  await close(page);
});

test("a site that was removed is not advised to remove the site that refuses it", async () => {
  const kept = await start("ams", 1);
  const removed = await start("lon", 1, { links: [kept.link] });
  const page = await open(removed, "#/cluster", { token: kept.token });
  const summary = page.getByRole("region", { name: "Summary" });
  await summary.getByText(/^All well: 2 nodes serve at 2 sites/).waitFor();

  removed.reload({ links: [] });
  await summary.getByText("kvs cluster remove --site ams").waitFor();
  await vi.waitFor(() => kept.kvs("cluster", "remove", "--site", "lon", "--yes"), { timeout: 60_000, interval: 1_000 });
  removed.reload({});
  await summary.getByText("kvs cluster rejoin").first().waitFor();
  expect(await summary.innerText()).toContain("The site ams is not connected");
  expect(await summary.innerText()).not.toContain("kvs cluster remove --site");
  await close(page);
});
