// The values that fit into a row of a folder's table.
import { findNodeAtLocation, parseTree } from "jsonc-parser";
import { useRef } from "preact/hooks";
import type { Api } from "../api/client";
import type { BatchResponse, ListItem } from "../api/types";
import { isSecretValue } from "../differences/field_list";
import { useApi } from "../ui/context";
import { useResource } from "../ui/resource";
import { decode, fromBase64 } from "./value";

const MAX_BYTES = 120;
const BATCH = 100;

export interface ShortText {
  text: string;
  isSecret: boolean;
}

/** Returns texts by the ids of their versions. Each version is read once. Long and binary values have no text. */
export function useShortValues(items: ListItem[]): ReadonlyMap<string, ShortText | undefined> {
  const api = useApi();
  const known = useRef(new Map<string, ShortText | undefined>());
  const short = items.flatMap(({ key, uuid, size = 0 }) => (uuid && size <= MAX_BYTES ? [{ key, uuid }] : []));
  const versions = new Set(short.map(({ uuid }) => uuid));
  useResource([...versions].join(), async (signal) => {
    known.current = new Map([...known.current].filter(([uuid]) => versions.has(uuid)));
    const keys = short.filter(({ uuid }) => !known.current.has(uuid)).map(({ key }) => key);
    for (let at = 0; at < keys.length; at += BATCH) {
      const texts = await readTexts(api, keys.slice(at, at + BATCH), signal);
      // A key that changes often has a newer version by now, whose text stands in for the listed one.
      for (const { key, uuid } of short) if (texts.has(key)) known.current.set(uuid, texts.get(key));
    }
  });
  return known.current;
}

async function readTexts(api: Api, keys: string[], signal: AbortSignal) {
  const json = { items: keys.map((key) => ({ op: "get", key })) };
  const body = await (await api.send("kv/_batch", { method: "POST", json, signal })).text();
  const { items }: BatchResponse = JSON.parse(body);
  const tree = parseTree(body);
  const textAt = (at: number) => {
    const base64 = items[at]?.data_base64;
    if (base64) return decode(fromBase64(base64));
    // JSON is cut from the response, since parsing would change numbers such as 1.10 and long ids.
    const data = tree && findNodeAtLocation(tree, ["items", at, "data"]);
    return data && body.slice(data.offset, data.offset + data.length);
  };
  const texts = new Map<string, ShortText | undefined>();
  for (const [at, key] of keys.entries()) {
    const whole = textAt(at);
    const value = {
      bytes: new TextEncoder().encode(whole),
      contentType: items[at]?.content_type ?? "application/json",
    };
    const text = whole?.replace(/\s*\n\s*/g, " ");
    texts.set(key, text ? { text, isSecret: await isSecretValue(key, value, text) } : undefined);
  }
  return texts;
}
