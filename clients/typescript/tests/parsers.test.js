// Properties of the parsers.
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { parse, stringify } from "../dist/json.js";
import { baseUrls } from "../dist/settings.js";
import { Parser } from "../dist/sse.js";
import { literalOf, toEntry } from "../dist/values.js";
import { property, textOf } from "./properties.js";

const sizes = fc.integer({ min: 1, max: 40 });

function events(bytes, size) {
  const [parser, found] = [new Parser(), []];
  for (let at = 0; at < bytes.length; at += size) found.push(...parser.feed(bytes.subarray(at, at + size)));
  return found;
}

const texts = fc.array(textOf(..."a :\nä\u2028🧦"));
property("complete events survive any chunking", texts, fc.boolean(), sizes, (texts, isCrlf, size) => {
  const blocks = texts.map((text) => `: hi\nevent: put\nid:7\ndata: ${text.replaceAll("\n", "\ndata: ")}\n\n`);
  const stream = `${blocks.join("")}id: incomplete\n`.replaceAll("\n", isCrlf ? "\r\n" : "\n");
  assert.deepEqual(
    events(Buffer.from(stream), size),
    texts.map((data) => ({ name: "put", id: "7", data })),
  );
});

const pieces = fc.array(fc.oneof(fc.uint8Array(), textOf("\n", "\r", "data:", "id: ").map(Buffer.from)));
property("chunking does not matter for any bytes", pieces.map(Buffer.concat), sizes, (bytes, size) => {
  assert.deepEqual(events(bytes, size), events(bytes, bytes.length));
});

const tricky = textOf('"', "\\", ":", "\0", "12345678901234567890");
const doubles = fc.double({ min: 0, max: Number.MAX_SAFE_INTEGER, noNaN: true });
property("only large integers become bigints", tricky, fc.bigInt({ min: 2n ** 53n }), doubles, (text, big, double) => {
  for (const value of [big, { [text]: [text, big, double, -big] }]) assert.deepEqual(parse(stringify(value)), value);
});

const literals = fc.stringMatching(/^-?(0|[1-9]\d{0,20})(\.\d{1,20})?([eE][+-]?\d{1,3})?$/);
property("an entry keeps the digits of its number", literals, tricky, textOf(" ", "\n"), (literal, key, space) => {
  const entry = toEntry(parse(`{"key":${JSON.stringify(key)},"data":${space}${literal}${space}}`));
  assert.equal(literalOf(entry), literal);
  assert.deepEqual(entry, { key, uuid: undefined, timestamp: undefined, value: parse(literal) });
});

test("a malformed number is no JSON", () => {
  for (const text of [`{"data":1.}`, "012345678901234567890"]) assert.throws(() => parse(text), SyntaxError);
});

test("the error for an address omits its password", () => {
  for (const servers of ["ann:secret@db", "ftp://ann:secret,x@db", ["db", "http://ann:a@secret/#@db"]])
    assert.throws(() => baseUrls(servers), { message: /^(?!.*secret).*@db" is not an address/ });
});

test("what JSON cannot express is not written as null", () => {
  for (const value of [undefined, [NaN], Infinity]) assert.throws(() => stringify(value), /is not JSON/);
});

test("scheme and port are optional", () => {
  const urls = ["https://db1:8080", "https://db1:80/kvs", "http://db1", "https://db1"];
  assert.deepEqual(baseUrls("db1, db1:80/kvs/,http://db1,https://db1"), urls);
  for (const host of ["[::1]", "LocalHost", "127.9.0.1"]) assert.deepEqual(baseUrls(host), [`http://${host}:8080`]);
  for (const host of ["[fd00::1]", "10.0.0.1", "localhost.test", "127.0.0.1.test"])
    assert.deepEqual(baseUrls(host), [`https://${host}:8080`]);
});
