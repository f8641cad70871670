import { expect, test } from "vitest";
import { includes } from "../src/identity";

test("scopes include rights as the node decides it", () => {
  expect(includes(["read"], "read", "home")).toBe(true);
  expect(includes(["read:home"], "read", "home")).toBe(true);
  expect(includes(["read:home"], "read", "home/room")).toBe(true);
  expect(includes(["read:home"], "read", "homely")).toBe(false);
  expect(includes(["read:home"], "read")).toBe(true);
  expect(includes(["read:home"], "write")).toBe(false);
  expect(includes(["admin:*"], "admin:users:read")).toBe(true);
  expect(includes(["admin:users:*"], "admin:users:read")).toBe(true);
  expect(includes(["admin:users:*"], "admin:groups:read")).toBe(false);
  expect(includes(["*"], "delete", "a")).toBe(true);
  expect(includes([], "read")).toBe(false);
});
