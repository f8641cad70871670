// The ways to sign in, and where credentials are.
import { execFileSync, spawn } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { Provider } from "oidc-provider";
import type { Page } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import { close, closeBrowser, open, save } from "./browser";
import { environmentOf, PROGRAM, startNode, type TestNode } from "./node";

let node: TestNode;

beforeAll(async () => {
  node = await startNode();
  node.kvs("put", "shop/tea", "1");
});

afterAll(async () => {
  await closeBrowser();
  await node.stop();
});

const isSignedIn = (page: Page) => page.getByRole("treeitem", { name: "shop" }).waitFor();

/** Nothing secret may be in an address, or outlive the tab. */
async function expectNoTrace(page: Page, secret: string) {
  expect(page.url()).not.toContain(secret);
  expect(await page.evaluate(() => localStorage.length)).toBe(0);
  expect(await page.context().cookies()).toEqual([]);
}

test("a token signs in until the tab is closed", async () => {
  const page = await open(node, "#/keys/shop", { token: "" });
  await page.getByLabel("Token").fill("wrong");
  await page.keyboard.press("Enter");
  await page.getByRole("alert").waitFor();
  await page.getByLabel("Token").fill(node.token);
  await page.keyboard.press("Enter");
  await isSignedIn(page);
  await page.reload();
  await isSignedIn(page);
  await expectNoTrace(page, node.token);
  const other = await page.context().newPage();
  await other.goto(page.url());
  await other.getByLabel("Token").waitFor();
  await page.getByRole("button", { name: "Sign out" }).click();
  await page.getByLabel("Token").waitFor();
  await close(page);
});

test("a token that is revoked leads back to signing in", async () => {
  const token = node.kvs("token", "create", "--root");
  const page = await open(node, "#/keys", { token });
  await isSignedIn(page);
  const { token: id } = await (
    await fetch(`${node.url}/api/whoami`, { headers: { authorization: `Bearer ${token}` } })
  ).json();
  node.kvs("token", "revoke", id);
  // The folder is read again every few seconds.
  await page.getByLabel("Token").waitFor();
  await close(page);
});

test("an edit survives a token that expires meanwhile", async () => {
  node.kvs("put", "edited", '"old"');
  const token = node.kvs("token", "create", "--root");
  const page = await open(node, "#/keys/edited", { token });
  await page.getByRole("button", { name: "Edit", exact: true }).click();
  await page.locator(".cm-content").click();
  await page.keyboard.press("Control+a");
  await page.keyboard.insertText('"mine"');
  const [payload = ""] = token.split(".").slice(1);
  node.kvs("token", "revoke", JSON.parse(Buffer.from(payload, "base64url").toString()).jti);
  // The node has ended the stream of changes, so the page asks without a click.
  await page.getByLabel("Token").fill(node.token);
  await page.keyboard.press("Enter");
  await save(page);
  await page.getByRole("button", { name: "Edit", exact: true }).waitFor();
  expect(node.kvs("get", "edited")).toBe('"mine"');
  await close(page);
});

/** Takes the place of the desktop's program, and notes what it would open. */
function withDesktop(own: TestNode) {
  const file = join(own.folder, "opened");
  mkdirSync(join(own.folder, "bin"), { recursive: true });
  writeFileSync(join(own.folder, "bin/xdg-open"), `#!/bin/sh\nprintf %s "$1" >'${file}'\n`, { mode: 0o755 });
  const environment = { ...environmentOf(own), PATH: `${join(own.folder, "bin")}:${process.env.PATH}` };
  return { environment, opened: () => (existsSync(file) ? readFileSync(file, "utf8") : "") };
}

test("kvs ui opens a browser that is signed in", async () => {
  const { environment, opened } = withDesktop(node);
  const command = spawn(PROGRAM, ["ui"], { env: environment });
  let output = "";
  command.stdout.on("data", (data: Buffer) => {
    output += data;
  });
  try {
    await expect.poll(opened).toMatch(/kvs-ui-.*\.html/);
    const page = await open(node, "", { token: "" });
    await page.goto(`file://${opened()}`);
    await isSignedIn(page);
    await page.getByText("Owner of the node").waitFor();
    const printed = /is at (\S+)\n.*: (\S+)\n/;
    await expect.poll(() => output).toMatch(printed);
    const [, url = "", token = ""] = printed.exec(output) ?? [];
    expect(page.url()).toBe(`${url}console/`);
    await expectNoTrace(page, token);
    // Others on this machine cannot use the port.
    expect((await fetch(`${url}kv/shop/tea`)).status).toBe(401);
    expect((await fetch(`${url}sign-in`, { method: "POST", body: "token=guess" })).status).toBe(401);
    await close(page);
  } finally {
    command.kill("SIGINT");
  }
});

test("behind kvs ui, commands name the node, also if it authenticates nobody", async () => {
  const own = await startNode({ auth_enabled: false });
  const command = spawn(PROGRAM, ["ui", "--no-browser"], { env: environmentOf(own) });
  let output = "";
  command.stdout.on("data", (data: Buffer) => {
    output += data;
  });
  try {
    own.kvs("put", "shop/tea", "1");
    const printed = /is at (\S+)\/\n.*: (\S+)\n/;
    await expect.poll(() => output).toMatch(printed);
    const [, url = "", token = ""] = printed.exec(output) ?? [];
    const page = await open({ ...own, url }, "#/keys/shop", { token });
    await page.getByRole("button", { name: "Show the command" }).click();
    await page.getByText(`kvs ls -l shop --server unix:${own.folder}/data/admin.sock`).waitFor();
    const direct = await open(own, "#/keys");
    expect(await page.locator(".store").textContent()).toBe(await direct.locator(".store").textContent());
    await close(direct);
    await close(page);
    expect((await fetch(`${url}/console`, { redirect: "manual" })).status).toBe(302);
  } finally {
    command.kill("SIGINT");
    await own.stop();
  }
});

/** Runs a test with a node whose console is registered at an issuer, where `corp:ann` can read. */
async function withIssuer(run: (own: TestNode) => Promise<void>) {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const issuer = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const settings = { issuer, audience: "console", prefix: "corp:", client_id: "console", scopes: "openid" };
  const own = await startNode({ oidc: [settings] });
  const client = {
    client_id: "console",
    redirect_uris: [`${own.url}/console/`],
    token_endpoint_auth_method: "none" as const,
  };
  const provider = new Provider(issuer, { clients: [client], scopes: ["openid"] });
  server.on("request", provider.callback());
  try {
    own.kvs("put", "shop/tea", "1");
    own.kvs("user", "create", "corp:ann", "--scope", "read");
    await run(own);
  } finally {
    server.closeAllConnections();
    server.close();
    await own.stop();
  }
}

async function signInAsAnn(page: Page) {
  await page.locator("input[name=login]").fill("ann");
  await page.locator("input[name=password]").fill("any");
  await page.getByRole("button", { name: /sign-in/i }).click();
  await page.getByRole("button", { name: /continue/i }).click();
}

test("people sign in at their issuer", () =>
  withIssuer(async (own) => {
    const page = await open(own, "#/keys/shop", { token: "" });
    await page.getByRole("button", { name: /Sign in with 127/ }).click();
    await signInAsAnn(page);
    await isSignedIn(page);
    await page.getByText("corp:ann").waitFor();
    expect(page.url()).toBe(`${own.url}/console/#/keys/shop`);
    await close(page);
  }));

test("kvs login opens the issuer, and takes the code that the console shows", () =>
  withIssuer(async (own) => {
    const { environment, opened } = withDesktop(own);
    // A laptop, which knows nothing of the node.
    const env = { ...environment, HOME: join(own.folder, "laptop"), KVS_SERVER: "" };
    const command = spawn(PROGRAM, ["login", own.url, "--name", "prod"], { env });
    try {
      await expect.poll(opened).toMatch(/state=cli\..*S256$/);
      const page = await open(own, "", { token: "" });
      await page.goto(opened());
      await signInAsAnn(page);
      await page.getByText("that you have started yourself").waitFor();
      await page.getByRole("button", { name: "Copy" }).waitFor();
      const code = await page.locator(".login-code").innerText();
      expect(page.url()).toBe(`${own.url}/console/`);
      await close(page);
      command.stdin.end(`${code}\n`);
      await expect.poll(() => command.exitCode).toBe(0);
      const kvs = (...words: string[]) => execFileSync(PROGRAM, words, { env, encoding: "utf8" }).trim();
      expect(kvs("get", "shop/tea", "--store", "prod")).toBe("1");
      expect(own.kvs("token", "list")).toContain("corp:ann");
      kvs("logout", "prod");
      expect(own.kvs("token", "list")).not.toContain("corp:ann");
    } finally {
      command.kill("SIGINT");
    }
  }));
