import { execFileSync } from "node:child_process";
import { expect, test } from "vitest";
import { curl, shell } from "../src/commands";

test("text of users stays one word of a command", () => {
  for (const word of [
    "plain",
    "",
    "a b",
    "it's",
    '"$(id)"',
    "`id`",
    "a\nb",
    "ü/ö",
    "-n",
    "a;b",
    "!x",
    "*",
    "~",
    "\\",
  ]) {
    expect(execFileSync("sh", ["-c", `printf %s ${shell(word)}`], { encoding: "utf8" })).toBe(word);
  }
});

test("the token is a variable and not part of the command", () => {
  const line = curl({ url: "http://localhost/kv/a", authenticated: true });
  expect(line).toBe('curl -sS --fail-with-body -H "Authorization: Bearer $KVS_TOKEN" http://localhost/kv/a');
});

test("the owner of a node needs no token at its socket", () => {
  const line = curl({ method: "DELETE", url: "unix:/data dir/admin.sock/kv/a", authenticated: true });
  expect(line).toBe("curl -sS --fail-with-body --unix-socket '/data dir/admin.sock' -X DELETE http://localhost/kv/a");
});
