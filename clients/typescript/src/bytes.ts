import { TextDecoder, TextEncoder } from "#platform";
import { brand } from "./brand.js";

/** A value that is stored as bytes instead of JSON. */
export class Bytes {
  static {
    brand(Bytes, "Bytes");
  }

  constructor(
    readonly data: Uint8Array,
    readonly contentType = "application/octet-stream",
  ) {}

  /** Returns the text, or a description if the bytes are not text. */
  toString(): string {
    return textOf(this.data) ?? `[${this.data.length} bytes of ${this.contentType}]`;
  }
}

/** Bytes are text if they are valid UTF-8 without a NUL. Their content type is ignored, since Consul clients send none. */
export function textOf(data: Uint8Array): string | undefined {
  if (data.includes(0)) return undefined;
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(data);
  } catch {
    return undefined;
  }
}

/** A program without type checks may have given {@link Bytes} a string, a buffer or another view. */
export function toUint8Array(data: Uint8Array | ArrayBuffer | string): Uint8Array {
  if (typeof data === "string") return new TextEncoder().encode(data);
  if (ArrayBuffer.isView(data)) return new Uint8Array(data.buffer, data.byteOffset, data.byteLength);
  if (typeof data?.byteLength === "number") return new Uint8Array(data);
  throw new TypeError("the data of Bytes must be a Uint8Array");
}
