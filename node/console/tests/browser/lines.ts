// Reads the command lines that a page shows, and runs them unchanged.
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import type { Locator } from "playwright-core";
import { expect } from "vitest";
import { PROGRAM, type TestNode } from "./node";

/** The lines in a part of the page that has them once: that for kvs, if there is one, and that for curl. */
export async function lines(part: Locator): Promise<string[]> {
  const button = part.getByRole("button", { name: /(Show|Hide) the command/ });
  if ((await button.getAttribute("aria-expanded")) !== "true") await button.click();
  await part.locator(".command.open pre").first().waitFor();
  return part.locator(".command.open pre").allTextContents();
}

/** Runs a line as somebody who has pasted it into a shell, and answers its question with yes. */
function attempt(node: TestNode, line: string, token: string) {
  const bin = join(node.folder, "bin");
  if (!existsSync(bin)) {
    mkdirSync(bin);
    symlinkSync(PROGRAM, join(bin, "kvs"));
  }
  const answered = line.replace(/^kvs (delete -r|cluster remove|rollback|deployment undo)/, "$& --yes");
  return spawnSync("sh", ["-c", answered], {
    cwd: node.folder,
    env: { PATH: `${bin}:${process.env.PATH}`, HOME: node.folder, KVS_TOKEN: token },
    encoding: "utf8",
    maxBuffer: 1 << 26,
  });
}

/** Returns what the line prints. It must succeed, and must fail first with an invalid token. */
export function run(node: TestNode, line: string, token = node.token): string {
  fail(node, line, "invalid");
  const { status, stdout, stderr } = attempt(node, line, token);
  expect(status, `${line.slice(0, 1_000)}\n${stdout}\n${stderr}`).toBe(0);
  return stdout;
}

/** Returns what the line prints, which must fail. */
export function fail(node: TestNode, line: string, token = node.token): string {
  const { status, stdout, stderr } = attempt(node, line, token);
  expect(status, `${line.slice(0, 1_000)}\n${stdout}\n${stderr}`).toBeGreaterThan(0);
  return stdout + stderr;
}
