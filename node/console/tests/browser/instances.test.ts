// The roll call of the instances of a deployed prefix.
import { EventSourceParserStream } from "eventsource-parser/stream";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import type { Instance, RollCall } from "../../src/api/types";
import { accessibilityFaults, close, closeBrowser, open, settled } from "./browser";
import { deploy } from "./deploy";
import { lines, run } from "./lines";
import { startNode, type TestNode } from "./node";

let node: TestNode;

beforeAll(async () => {
  node = await startNode();
});

afterAll(() => Promise.all([closeBrowser(), node.stop()]));

/** Follows `shop` until the test ends. Without an answer, it stays silent in roll calls. */
async function startInstance(answer?: Pick<Instance, "name" | "state" | "reason" | "path">) {
  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  const authorization = `Bearer ${node.token}`;
  const headers = { authorization, accept: "text/event-stream", prefer: "settle=10, instance" };
  const { body, status } = await fetch(`${node.url}/kv/shop/_changes`, { headers, signal: stop.signal });
  expect(status).toBe(200);
  const answered = new Set<string>();
  const write = async ({ event, data }: { event?: string | undefined; data: string }) => {
    for (const call of (event === "settled" && JSON.parse(data).calls) || []) {
      if (answer === undefined || answered.has(call)) continue;
      answered.add(call);
      await fetch(`${node.url}/api/instances`, {
        method: "POST",
        headers: { authorization, "content-type": "application/json" },
        body: JSON.stringify({ call, instances: [{ prefixes: ["shop"], uptime: 1, ...answer }] }),
      });
    }
  };
  const events = body?.pipeThrough(new TextDecoderStream()).pipeThrough(new EventSourceParserStream());
  events?.pipeTo(new WritableStream({ write })).catch((error) => stop.signal.aborted || Promise.reject(error));
}

test("a click lists the instances of the current deployment, and nothing else asks them", async () => {
  await deploy(node, "shop", { id: "d-1" }, { limit: "1" });
  await deploy(node, "shop", { id: "d-2" }, { limit: "2" });
  await startInstance({ name: "<b>web-1</b>", state: "refusing", reason: "invalid", path: "shop/limit/<i>" });
  await startInstance({ name: "web-2", state: "running" });
  const page = await open(node, "#/keys/shop?tab=timeline");
  await page.clock.install();
  const methods: string[] = [];
  page.on("request", (request) => request.url().includes("/_roll-calls") && methods.push(request.method()));
  const dialog = page.getByRole("dialog");
  const part = dialog.getByRole("region", { name: "Instances" });
  const ask = () => part.getByRole("button", { name: "Ask the instances" }).click();

  await page.getByRole("button", { name: "Show the delivery" }).last().click();
  await dialog.getByText("Instances can only be asked about the current deployment").waitFor();
  await dialog.getByRole("button", { name: "Close" }).click();
  await page.getByRole("button", { name: "Show the delivery" }).first().click();
  await settled(page);
  expect(methods).toEqual([]);

  await ask();
  await part.getByText("Plain reads are not listed.").waitFor();
  // The stream of the console itself is listed as unknown.
  expect(await part.getByRole("row").filter({ hasNotText: "unknown" }).getByRole("cell").allTextContents()).toEqual([
    ...["root", "<b>web-1</b>", "shop", "refusing shop/limit/<i> is invalid"],
    ...["root", "web-2", "shop", "running"],
  ]);
  expect(await accessibilityFaults(page)).toEqual([]);
  const [command = "", request = ""] = await lines(part);

  // A silent instance keeps the roll call open until its time is over. The deployment has been replaced meanwhile.
  await deploy(node, "shop", { id: "d-3" }, { limit: "3" });
  await startInstance();
  let readsOfAll = 0;
  await page.route("**/_roll-calls?*", async (route) => {
    const found: RollCall = await (await route.fetch()).json();
    found.nodes.push({ name: "far", reachable: false, uptime: null });
    if (found.users.root?.silent === 1) readsOfAll += 1;
    await route.fulfill({ json: found });
  });
  await ask();
  // The page has processed a response once it sends the next request.
  await expect.poll(() => readsOfAll).toBeGreaterThan(1);
  await page.clock.fastForward(8_000);
  await part.getByRole("cell", { name: "1 did not answer" }).waitFor();
  expect(await part.textContent()).toMatch(/answers concern d-3.*no response from 1 node.*far cannot be reached/);
  const sent = methods.length;
  await page.clock.runFor(60_000);
  await settled(page);
  expect(methods).toHaveLength(sent);

  const json = { type: "urn:kvs:problem:credentials-missing" };
  await page.route("**/_roll-calls", (route) => route.fulfill({ status: 401, json }));
  await ask();
  await page.getByText("Asking instances requires a user").waitFor();
  await close(page);

  // `run` blocks this process, whose instances could therefore not answer. Another prefix has none to wait for.
  const elsewhere = (line: string) => run(node, line.replaceAll("shop", "bank"));
  expect(elsewhere(command)).toContain("No instance follows bank.");
  expect(JSON.parse(elsewhere(request))).toMatchObject({ prefix: "bank", complete: true });
});
