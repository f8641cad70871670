import { expect, test } from "vitest";
import { compare, type Document, excerpt } from "../src/differences/compare";
import { jsonTree } from "../src/differences/fields";
import { yamlFault, yamlTree } from "../src/keys/yaml_text";

const json = (text: string): Document => ({ text, tree: jsonTree(text) });
const yaml = (text: string): Document => ({ text, tree: yamlTree(text) });

/** Secrets end with an exclamation mark. */
const lines = (before: Document | null, after: Document | null) =>
  compare(before, after).map((one) => `${one.place} ${one.before} ${one.after}${one.isSecret ? "!" : ""}`);

test("JSON differs by field, with exact numbers", () => {
  expect(
    lines(json('{"a":{"id":9007199254740992},"b":[1]}'), json('{"b":[1,{}],"a":{"id":9007199254740993}}')),
  ).toEqual([".a.id 9007199254740992 9007199254740993", ".b[1] undefined {}"]);
  expect(lines(json('{"a.b":1}'), json('{"a":{"b":1}}'))).toEqual(['["a.b"] 1 undefined', ".a.b undefined 1"]);
  expect(lines(json("1"), null)).toEqual([" 1 undefined"]);
});

test("YAML differs by field, and not by its comments or style", () => {
  expect(lines(yaml("a: x # one\nb: [1.10]"), yaml("b:\n  - 1.10\na: 'x'"))).toEqual([]);
  expect(lines(yaml("a: 1\n---\nb: !Ref x"), yaml("a: '1'\n---\nb: !Sub x"))).toEqual([
    '[0].a 1 "1"',
    '[1].b !Ref "x" !Sub "x"',
  ]);
  expect(lines(json('{"a":"x","b":null}'), yaml("a: x\nb:"))).toEqual([]);
});

test("an alias differs if its anchor has moved", () => {
  const [blue, green] = ["blue: &live [1]\ngreen: [2]\nuse: *live", "blue: [1]\ngreen: &live [2]\nuse: *live"];
  expect(lines(yaml(blue), yaml(green))).toEqual([".use *live (.blue) *live (.green)"]);
});

test("a field is secret by its name, a name above it or the name beside it", () => {
  const text = "port: 1\nsecrets: {db: [2]}\nenv: [{name: API_TOKEN, value: 3}]";
  expect(lines(null, yaml(text)).filter((line) => line.endsWith("!"))).toEqual([
    ".secrets.db[0] undefined 2!",
    '.env[0].name undefined "API_TOKEN"!',
    ".env[0].value undefined 3!",
  ]);
});

test("an option such as --password masks its list of arguments", () => {
  const run = (option: string, value: number) => json(`{"args":["${option}",${value}],"port":${value}}`);
  expect(lines(run("--password", 1), run("--password", 2))).toEqual([".args[1] 1 2!", ".port 1 2"]);
  expect(lines(run("--size", 1), run("--size", 2))).toEqual([".args[1] 1 2", ".port 1 2"]);
});

test("what is secret in one version is masked in both", () => {
  expect(lines(yaml("a: 1"), yaml("kind: Secret\nb: 1"))).toContain(".a 1 undefined!");
  expect(lines(yaml("[--password, 1]"), { text: "none" })).toEqual([" [--password, 1] none!"]);
});

test("other text differs by line, and one secret masks all of its lines", () => {
  expect(lines({ text: "a\nb\nc\n" }, { text: "new\na\nb\n" })).toEqual(["line 1 undefined new", "line 3 c undefined"]);
  expect(lines({ text: "[secrets]\ndb=1" }, { text: "[secrets]\ndb=2" })).toEqual(["line 2 db=1 db=2!"]);
});

test("long values are cut where they differ", () => {
  const [old, now] = ["old", "new"].map((word) => `${"x".repeat(500)}${word}${"y".repeat(500)}`) as [string, string];
  expect([excerpt(old, now), excerpt(now, old)]).toEqual([
    expect.stringMatching(/^…x{20}oldy+…$/),
    expect.stringMatching(/^…x{20}newy+…$/),
  ]);
});

test("errors in YAML name their line", () => {
  const faults = ["a: 1\n\tb: 2", "a: 1\na: 2", "a: 1\nb: *none", "a: 1\nb: [1\n", "---\na: b: c"];
  for (const text of faults) expect(yamlFault(text)?.message, text).toMatch(/^Line 2: /);
  for (const text of ["", "# only", "a: &x {b: 1}\nc: {<<: *x}", "a: !Ref b", "a: 1\n---\na: 2", "\ufeffa: 1\r\n"]) {
    expect(yamlFault(text), text).toBeUndefined();
  }
});

test("random documents read the same as JSON and as YAML, and damaged ones never throw", () => {
  let seed = 72;
  const below = (limit: number) => {
    seed = (seed * 48_271) % 2_147_483_647;
    return seed % limit;
  };
  const word = () => Array.from({ length: below(4) }, () => 'a.:#"\n ü['[below(9)]).join("");
  const value = (depth: number): unknown => {
    const items = () => Array.from({ length: below(4) }, () => value(depth - 1));
    const object = () => Object.fromEntries(items().map((item) => [word(), item]));
    return [word, () => below(99), () => null, items, object][below(depth > 0 ? 5 : 3)]?.();
  };
  for (let round = 0; round < 500; round += 1) {
    const text = JSON.stringify(value(3));
    expect(yamlTree(text), text).toEqual(jsonTree(text));
    const at = below(text.length);
    const damaged = text.slice(0, at) + word() + text.slice(at + 1);
    expect(() => [yamlFault(damaged), compare(json(damaged), yaml(damaged))], damaged).not.toThrow();
  }
});
