// The page about the cluster, on real nodes that fail and come back.
import { randomBytes } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { close, closeBrowser, open } from "./browser";
import { fail, lines, run } from "./lines";
import { clusterFile, startNode, type TestNode } from "./node";

const folder = mkdtempSync(join(tmpdir(), "kvs-console-cluster-"));
const nodes: TestNode[] = [];

beforeAll(async () => {
  const cluster_file = clusterFile(folder);
  for (const name of ["db1", "db2", "db3"]) {
    const seeds = nodes.map((node) => node.peer);
    nodes.push(await startNode({ node_id: name, cluster_file, seed_nodes: seeds }));
  }
});

afterAll(async () => {
  await closeBrowser();
  await Promise.all(nodes.map((node) => node.stop()));
  rmSync(folder, { recursive: true });
});

test("the charts follow the requests of clients", async () => {
  const [first] = nodes as [TestNode];
  const page = await open(first, "#/cluster");
  const chart = (name: string) => page.getByRole("figure", { name });
  await chart("Requests")
    .getByText(/^0 per second/)
    .waitFor();
  await chart("lag").getByText(/^0 ms/).waitFor();
  first.kvs("put", "charted", "1");
  await chart("Requests")
    .getByText(/^0\.\d+ per second/)
    .waitFor();
  await chart("Latency")
    .getByText(/^Peak: [\d.]+ m?s/)
    .waitFor();
  expect((await chart("Requests").locator("path").boundingBox())?.height).toBeGreaterThan(30);
  await close(page);
});

test("the data on disk includes what was just written", async () => {
  const [first] = nodes as [TestNode];
  const page = await open(first, "#/cluster");
  const headers = { authorization: `Bearer ${first.token}`, "content-type": "application/octet-stream" };
  for (const key of ["one", "two"])
    await fetch(`${first.url}/kv/${key}`, { method: "PUT", headers, body: randomBytes(1_000_000) });
  await page.locator("dt:text('Data on disk') + dd", { hasText: "MiB" }).waitFor();
  await close(page);
});

test("every node shows the same members, and a node that is down with what to do", async () => {
  const [first, second, third] = nodes as [TestNode, TestNode, TestNode];
  for (const node of [first, second]) {
    const page = await open(node, "#/cluster", { token: first.token });
    await page.getByText(/^All well/).waitFor();
    for (const name of ["db1", "db2", "db3"]) await page.getByRole("rowheader", { name }).waitFor();
    await close(page);
  }
  const page = await open(first, "#/cluster");
  await third.stop();
  nodes.pop();
  await page.getByRole("heading", { name: "db3 is unreachable." }).waitFor();
  await page.getByText("reads go on, and so do writes").waitFor();
  await page
    .getByRole("figure", { name: "lag" })
    .getByText(/^\d+ s$/)
    .waitFor();
  await close(page);
});

test("the problems are shown although the node returns no status of its cluster", async () => {
  const page = await open(nodes[0] as TestNode, "#/cluster");
  await page.route(/:\d+\/cluster$/, (route) => route.fulfill({ status: 503 }));
  await page.getByRole("heading", { name: "The state of the cluster is unknown." }).waitFor();
  await page.getByText("db3 is unreachable.").waitFor();
  await close(page);
});

test("a backup is made, listed and downloaded", async () => {
  const [first] = nodes as [TestNode];
  const page = await open(first, "#/cluster");
  await page.getByRole("button", { name: /Back up now/ }).click();
  await expect.poll(() => first.kvs("backup", "list")).toMatch(/^kvs-.* ok$/m);
  await page.getByRole("cell", { name: /^kvs-/ }).waitFor();
  expect(await page.getByText("There is no backup yet").count()).toBe(0);
  const download = page.waitForEvent("download");
  await page.getByRole("button", { name: /^Download kvs-/ }).click();
  expect(first.kvs("backup", "verify", await (await download).path())).toContain("is valid");
  expect((await download).suggestedFilename()).toMatch(/\.tar\.zst$/);
  await page.getByRole("cell", { name: /, not encrypted$/ }).waitFor();
  await close(page);
});

test("an encrypted backup is marked, and downloaded as a file for age", async () => {
  const node = await startNode({
    backup_recipients: ["age14thv2xms48m9gr59n6rs4qjwtjxvkrpyhck43tewzufrqmg54gpsqpqnw6"],
  });
  onTestFinished(node.stop);
  const page = await open(node, "#/cluster");
  await page.getByRole("button", { name: /Back up now/ }).click();
  await page.getByRole("cell", { name: /, encrypted$/ }).waitFor();
  const download = page.waitForEvent("download");
  await page.getByRole("button", { name: /^Download kvs-/ }).click();
  expect((await download).suggestedFilename()).toMatch(/^kvs-.*\.tar\.zst\.age$/);
  expect(readFileSync(await (await download).path(), "latin1")).toMatch(/^age-encryption\.org\/v1\n/);
  await close(page);
});

test("the command lines of every action do it", async () => {
  const [first, second] = nodes as [TestNode, TestNode];
  const page = await open(first, "#/cluster");
  const beside = (name: string | RegExp) => lines(page.locator(".row", { has: page.getByRole("button", { name }) }));
  const backups = () => first.kvs("backup", "list").match(/^kvs-.* ok$/gm)?.length ?? 0;
  await page.getByRole("button", { name: "Compare now" }).click();
  await page.getByText("Not compared with db3").waitFor();
  for (const line of await beside("Compare now")) expect(fail(first, line)).toContain("db3");
  const [, forget = ""] = await beside(/^Remove db3/);
  run(first, forget);
  for (const line of await beside("Compare now")) run(first, line);

  for (const at of [0, 1]) {
    run(first, (await beside("Make read-only…"))[at] ?? "");
    expect(() => first.kvs("put", "a", "1")).toThrow();
    run(first, (await beside("Accept writes…"))[at] ?? "");
    first.kvs("put", "a", "1");

    const before = backups();
    run(first, (await beside("Back up now"))[at] ?? "");
    await expect.poll(backups).toBe(before + 1);
    await page.reload();
    await page
      .getByRole("region", { name: "Backups" })
      .getByRole("button", { name: /^Delete/ })
      .first()
      .click();
    run(first, (await lines(page.getByRole("dialog")))[at] ?? "");
    expect(backups()).toBe(before);
    await page.keyboard.press("Escape");
  }
  for (const line of await lines(page.getByRole("region", { name: "Audit log" }))) {
    expect(run(first, line)).toContain("admin");
  }
  await second.stop();
  nodes.pop();
  await page.getByRole("heading", { name: /^This node is cut off/ }).waitFor();
  await page.getByRole("row", { name: /^db2.*connection refused/ }).waitFor();
  run(first, (await beside(/^Remove db2/))[0] ?? "");
  const { peers } = JSON.parse(first.kvs("cluster", "status", "--json"));
  expect(peers.map(({ standing }: { standing: string }) => standing)).toEqual(["forgotten", "forgotten"]);
  await close(page);
});
