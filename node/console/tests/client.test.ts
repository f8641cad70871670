import { afterEach, expect, test, vi } from "vitest";
import { Api } from "../src/api/client";

afterEach(() => vi.unstubAllGlobals());

test("a write that is on too few nodes is an error, and a backup that has begun is none", async () => {
  const accepted = (headers: Record<string, string>) => {
    vi.stubGlobal("fetch", async () => new Response("{}", { status: 202, headers }));
    return new Api(new URL("http://node/"), null).json("route", { method: "POST" });
  };
  await expect(accepted({ "kvs-acks": "1" })).rejects.toThrow("fewer nodes");
  await expect(accepted({})).resolves.toEqual({});
});
