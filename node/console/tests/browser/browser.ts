// Debian's Chromium, driven by Playwright.
import { execFileSync } from "node:child_process";
import axe from "axe-core";
import { type Browser, type BrowserContextOptions, chromium, type Page, type Request } from "playwright-core";
import { expect } from "vitest";
import type { TestNode } from "./node";

let browser: Promise<Browser> | undefined;

function launch() {
  const executablePath = execFileSync("sh", ["-c", "command -v chromium"], { encoding: "utf8" }).trim();
  browser ??= chromium.launch({ executablePath });
  return browser;
}

export async function closeBrowser() {
  await (await browser)?.close();
  browser = undefined;
}

export interface OpenOptions extends BrowserContextOptions {
  /** Default: that of root. */
  token?: string;
}

/** Errors that a page has reported since it was opened. */
const errors = new WeakMap<Page, string[]>();

/** The requests of a page, without streams of changes, which do not end by themselves. */
interface Requests {
  begun: number;
  waiting: Set<Request>;
}

const requests = new WeakMap<Page, Requests>();

/** How long the browser may take for a step, in milliseconds. Machines that also build something else are slow. */
const STEP_TIMEOUT = 60_000;

/** Opens the console in a browser of its own, signed in. */
export async function open(
  node: TestNode,
  hash = "",
  { token = node.token, ...options }: OpenOptions = {},
): Promise<Page> {
  const context = await (await launch()).newContext({ viewport: { width: 1400, height: 900 }, ...options });
  if (token !== "") await context.addInitScript((token) => sessionStorage.setItem("kvs-token", token), token);
  context.setDefaultTimeout(STEP_TIMEOUT);
  const page = await context.newPage();
  requests.set(page, requestsOf(page));
  const found: string[] = [];
  errors.set(page, found);
  page.on("pageerror", (error) => found.push(error.message));
  // Refusals are part of tests; what the Content-Security-Policy forbids is not.
  page.on("console", (message) => message.text().includes("Content Security Policy") && found.push(message.text()));
  await page.goto(`${node.url}/${hash === "" ? "" : `console/${hash}`}`);
  return page;
}

function requestsOf(page: Page): Requests {
  const all: Requests = { begun: 0, waiting: new Set() };
  page.on("request", (request) => {
    if (new URL(request.url()).pathname.endsWith("/_changes")) return;
    all.begun += 1;
    all.waiting.add(request);
  });
  page.on("requestfinished", (request) => all.waiting.delete(request));
  page.on("requestfailed", (request) => all.waiting.delete(request));
  return all;
}

/** Waits until a page has loaded everything that it shows. Only then does it matter that something is missing there. */
export async function settled(page: Page) {
  const all = requests.get(page);
  let wasQuiet = false;
  const isSettled = async () => {
    const begun = all?.begun;
    // What a page has just shown begins its requests after the next frame.
    await page.evaluate(() => new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve))));
    const isQuiet = all?.waiting.size === 0 && all.begun === begun && (await page.getByText("Loading…").count()) === 0;
    const isOver = isQuiet && wasQuiet;
    wasQuiet = isQuiet;
    return isOver;
  };
  await expect.poll(isSettled).toBe(true);
}

/** Goes to another place in the console, and returns once it is shown. */
export async function visit(page: Page, hash: string) {
  await page.evaluate(
    (hash) =>
      new Promise<void>((resolve) => {
        const before = location.href;
        // The console has listened for longer, so it is told first.
        addEventListener("hashchange", () => resolve(), { once: true });
        location.hash = hash;
        if (location.href === before) resolve();
      }),
    hash,
  );
  await settled(page);
}

/** Replaces the text of the editor. */
export async function write(page: Page, text: string) {
  await page.locator(".cm-content").last().click();
  await page.keyboard.press("Control+a");
  await page.keyboard.insertText(text);
}

/** Saves the text of the editor, and confirms the difference. */
export async function save(page: Page) {
  await page.getByRole("button", { name: "Save…" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Save", exact: true }).click();
}

/** Does something that makes the page ask, and answers. */
export async function answer(page: Page, reply: "accept" | "dismiss", act: () => Promise<void>) {
  await Promise.all([page.waitForEvent("dialog").then((dialog) => dialog[reply]()), act()]);
}

/** Closes a page, which must not have reported errors. */
export async function close(page: Page) {
  expect(errors.get(page)).toEqual([]);
  await page.context().close();
}

/** What axe-core finds on a page as it is now. */
export async function accessibilityFaults(page: Page): Promise<string[]> {
  // Not as a script in the page, which its policy forbids.
  await page.evaluate(`${axe.source}; undefined`);
  const found = await page.evaluate("axe.run({ resultTypes: ['violations'] })");
  const { violations } = found as { violations: { id: string; help: string; nodes: { html: string }[] }[] };
  return violations.map(({ id, help, nodes }) => `${id}: ${help}: ${nodes.map(({ html }) => html).join(" ")}`);
}
