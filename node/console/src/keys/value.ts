// Values as the node has them, and as people read and edit them.
import { type Api, type Call, keyRoute } from "../api/client";
import type { Written } from "../api/types";
import { layOut, layoutOf } from "./json_layout";

export interface Value {
  /** The id of the version. */
  uuid: string;
  contentType: string;
  bytes: Uint8Array<ArrayBuffer>;
}

/** Reads the current value, or an older version of it. */
export async function readValue(
  api: Api,
  key: string,
  signal?: AbortSignal,
  past?: { revision: string } | { at: number; by_timestamp: true },
): Promise<Value> {
  return valueIn(await api.send(keyRoute(key), { query: { raw: true, ...past }, signal }));
}

/** Reads the current value again, which the node sends only if it is another one. */
export async function readAgain(api: Api, key: string, known: Value, signal?: AbortSignal): Promise<Value> {
  const headers = { "if-none-match": `"${known.uuid}"` };
  const response = await api.send(keyRoute(key), { query: { raw: true }, headers, signal });
  return response.status === 304 ? known : valueIn(response);
}

async function valueIn(response: Response): Promise<Value> {
  return {
    uuid: (response.headers.get("etag") ?? "").replace(/^(W\/)?"(.*)"$/, "$2"),
    contentType: response.headers.get("content-type") ?? "application/octet-stream",
    bytes: new Uint8Array(await response.arrayBuffer()),
  };
}

export interface Write {
  contentType: string;
  body: string | Blob;
  /** The version that is replaced; `null` if the key must not have a value. */
  replaces: string | null;
  /** When the value expires, in Unix milliseconds. A write without it would make it stay, as does a time that has passed. */
  expires?: number | null | undefined;
}

/** The `ttl` with which a new version expires when the last one does. */
export function ttlUntil(expires: Write["expires"]): string | undefined {
  const left = (expires ?? 0) - Date.now();
  return left > 0 ? `${Math.ceil(left / 1_000)}s` : undefined;
}

export function writeCall({ contentType, body, replaces, expires }: Write): Call {
  return {
    method: "PUT",
    body,
    query: { ttl: ttlUntil(expires) },
    headers: {
      "content-type": contentType,
      ...(replaces === null ? { "if-none-match": "*" } : { "if-match": `"${replaces}"` }),
    },
  };
}

export const writeValue = (api: Api, key: string, write: Write): Promise<Written> =>
  api.json(keyRoute(key), writeCall(write));

/** The type without parameters, such as `text/plain`. */
export const essence = (contentType: string) => (contentType.split(";")[0] ?? "").trim().toLowerCase();

export const isJson = (contentType: string) => /^application\/(json|.*\+json)$/.test(essence(contentType));

export type Syntax = "json" | "yaml" | "plain";

export function syntaxOf(contentType: string): Syntax {
  if (isJson(contentType)) return "json";
  return /^(application|text)\/(x-)?yaml$|\+yaml$/.test(essence(contentType)) ? "yaml" : "plain";
}

/** Images that browsers show without running anything. SVG is not among them: it is text that can have scripts. */
const IMAGES = /^image\/(png|jpeg|gif|webp|avif|bmp)$/;

export interface TextForm {
  kind: "text";
  text: string;
  syntax: Syntax;
  layout: "compact" | "spaced" | undefined;
}

export type Form = TextForm | { kind: "image"; type: string } | { kind: "bytes" };

/** What a value is to a reader. Text on one line gets line breaks, which `textOf` removes again. */
export function formOf({ contentType, bytes }: Pick<Value, "contentType" | "bytes">): Form {
  if (IMAGES.test(essence(contentType))) return { kind: "image", type: essence(contentType) };
  const text = decode(bytes);
  if (text === undefined) return { kind: "bytes" };
  const syntax = syntaxOf(contentType);
  const layout = syntax === "json" ? layoutOf(text) : undefined;
  return { kind: "text", syntax, layout, text: layout === undefined ? text : layOut(text, "pretty") };
}

/** JSON with real line breaks in its strings, such as certificates, for reading; `undefined` if there are none. */
export function withLineBreaks(json: string): string | undefined {
  const text = json.replace(/\\(.)/g, (code, letter) => (letter === "n" ? "\n" : code));
  return text === json ? undefined : text;
}

/** The text to store after an edit: what was not touched is byte for byte as it was. */
export const textOf = (edited: string, form: Form) =>
  form.kind === "text" && form.layout !== undefined ? layOut(edited, form.layout) : edited;

export const fromBase64 = (text: string) => Uint8Array.from(atob(text), (byte) => byte.charCodeAt(0));

/** `undefined` if the bytes are not text. */
export function decode(bytes: Uint8Array): string | undefined {
  try {
    // With its byte order mark, so that it is written back.
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
    // biome-ignore lint/suspicious/noControlCharactersInRegex: these tell bytes from text
    return /[\0-\x08\x0e-\x1a\x1c-\x1f]/.test(text) ? undefined : text;
  } catch {
    return undefined;
  }
}

/** Why a text is no JSON; `undefined` if it is. */
export function jsonFault(text: string): string | undefined {
  try {
    JSON.parse(text);
    return undefined;
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
}

const LINE = 16;

/** The first bytes as a table of hexadecimal numbers and characters. */
export function hexLines(bytes: Uint8Array, most: number): string {
  const lines: string[] = [];
  for (let at = 0; at < Math.min(bytes.length, most); at += LINE) {
    const line = [...bytes.subarray(at, at + LINE)];
    const numbers = line.map((byte) => byte.toString(16).padStart(2, "0")).join(" ");
    const characters = line.map((byte) => (byte > 31 && byte < 127 ? String.fromCharCode(byte) : "·")).join("");
    lines.push(`${at.toString(16).padStart(8, "0")}  ${numbers.padEnd(LINE * 3)} ${characters}`);
  }
  return lines.join("\n");
}
