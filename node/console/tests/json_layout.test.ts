import { expect, test } from "vitest";
import { layOut, layoutOf } from "../src/keys/json_layout";
import { formOf, textOf } from "../src/keys/value";

/** A generator with a seed (mulberry32), so that a failure can be repeated. */
function random(seed: number) {
  let state = seed;
  return (below: number) => {
    state = (state + 0x6d2b79f5) | 0;
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state);
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed;
    return ((mixed ^ (mixed >>> 14)) >>> 0) % below;
  };
}

/** Tokens that reading and writing a value would change. */
const LEAVES = [
  "1.10",
  "1e400",
  "123456789012345678901234567890",
  '"\\u00e4"',
  '"{ , : }"',
  '"\\"\\\\"',
  "true",
  "null",
  '""',
];

function json(next: (below: number) => number, depth: number): string {
  const kind = depth === 0 ? 0 : next(3);
  if (kind === 0) return LEAVES[next(LEAVES.length)] ?? "";
  const parts = Array.from({ length: next(4) }, () => json(next, depth - 1));
  if (kind === 1) return `[${parts.join(",")}]`;
  return `{${parts.map((part, at) => `"${at},:"\t:${part}`).join(" ,\n ")}}`;
}

test("every layout keeps all tokens as they were", () => {
  for (let seed = 0; seed < 500; seed += 1) {
    const text = json(random(seed), 4);
    const compact = layOut(text, "compact");
    expect(JSON.stringify(JSON.parse(compact)), `seed ${seed}`).toBe(JSON.stringify(JSON.parse(text)));
    for (const layout of ["pretty", "spaced", "compact"] as const) {
      expect(layOut(layOut(text, layout), "compact"), `seed ${seed}`).toBe(compact);
    }
  }
});

test("an edit of a value on one line changes nothing else", () => {
  for (const text of ['{"a":1.10,"b":["\\u00e4",{}]}', '{"a": 1.10, "b": ["\\u00e4", {}]}']) {
    const form = formOf({ contentType: "application/json", bytes: new TextEncoder().encode(text) });
    if (form.kind !== "text") throw new Error("it is text");
    expect(form.text.split("\n").length).toBeGreaterThan(3);
    expect(textOf(form.text, form)).toBe(text);
    expect(textOf(form.text.replace("1.10", "1.20"), form)).toBe(text.replace("1.10", "1.20"));
  }
});

test("other layouts are shown and kept as they are", () => {
  for (const text of ['{\n "a": 1}', '{"a" :1}', '{"a":1 }', ' {"a":1}', '{"a": 1,"b":2}']) {
    expect(layoutOf(text)).toBeUndefined();
  }
});
