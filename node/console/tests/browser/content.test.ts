// Keys and values of others are text: they run nothing, load nothing and hide nothing.
import { afterAll, beforeAll, expect, test } from "vitest";
import { close, closeBrowser, open, save, settled, visit } from "./browser";
import { startNode, type TestNode } from "./node";

const ATTACKS = [
  "<script>window.ran = true</script>",
  "<img src=x onerror='window.ran = true'>",
  "<svg onload='window.ran = true'></svg>",
  "javascript:window.ran = true",
  '"><iframe srcdoc="<script>parent.ran = true</script>">',
];

let node: TestNode;

beforeAll(async () => {
  node = await startNode();
  const put = async (key: string, type: string, body: string) => {
    const path = key.split("/").map(encodeURIComponent).join("/");
    const headers = { authorization: `Bearer ${node.token}`, "content-type": type };
    const response = await fetch(`${node.url}/kv/${path}`, { method: "PUT", headers, body });
    expect(response.status).toBe(201);
  };
  for (const [at, attack] of ATTACKS.entries()) {
    const name = attack.replaceAll("/", "∕");
    await put(`evil/${name}`, "application/json", JSON.stringify(attack));
    await put(`evil/${at}.html`, "text/html", attack);
    await put(`evil/${at}.svg`, "image/svg+xml", `<svg xmlns="http://www.w3.org/2000/svg">${attack}</svg>`);
  }
  await put("evil/txt.\u202eexe", "text/plain", "a\u202eb");
  await put("evil/long", "application/json", JSON.stringify("x".repeat(1_000_000)));
});

afterAll(async () => {
  await closeBrowser();
  await node.stop();
});

test("nothing in keys and values runs", async () => {
  const page = await open(node, "#/keys/evil");
  const requests: string[] = [];
  page.on("request", (request) => requests.push(request.url()));
  const links = page.getByRole("table").getByRole("link");
  await links.first().waitFor();
  const places = await links.evaluateAll((all) => all.map((link) => (link as HTMLAnchorElement).hash));
  expect(places.length).toBe(3 * ATTACKS.length + 2);
  for (const place of places) {
    await visit(page, place);
    await page.locator(".cm-content").waitFor();
    for (const tab of ["Timeline", "Access"]) {
      await page.locator("section").getByRole("link", { name: tab, exact: true }).click();
      await settled(page);
    }
  }
  expect(await page.evaluate("window.ran")).toBeUndefined();
  // All within the console and the API.
  expect(requests.filter((url) => !url.startsWith(`${node.url}/`) && !url.startsWith("blob:"))).toEqual([]);
  await close(page);
});

test("characters that reorder text are shown by their numbers", async () => {
  const page = await open(node, "#/keys/evil");
  await page.getByRole("cell", { name: "txt.U+202Eexe" }).waitFor();
  await close(page);
});

test("a line of a megabyte can be read and edited", async () => {
  const page = await open(node, "#/keys/evil/long");
  await page.getByRole("button", { name: "Edit" }).click();
  await page.locator(".cm-content").click();
  await page.keyboard.press("Control+End");
  await page.keyboard.press("Backspace");
  await page.keyboard.type('y"');
  await save(page);
  await page.getByRole("button", { name: "Edit" }).waitFor();
  const value = node.kvs("get", "evil/long");
  expect([value.length, value.slice(-3)]).toEqual([1_000_003, 'xy"']);
  await close(page);
});
