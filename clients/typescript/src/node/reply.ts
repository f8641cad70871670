import type { IncomingMessage } from "node:http";
import { pipeline, type Transform } from "node:stream";
import zlib from "node:zlib";
import type { Reply } from "../settings.js";

/** A small compressed body must not fill the memory. This is four times a node's default limit for a page. */
const MAX_DECOMPRESSED_MIB = 64;

const DECODERS = new Map<string, () => Transform>([
  ["gzip", zlib.createGunzip],
  ["x-gzip", zlib.createGunzip],
  ["deflate", zlib.createInflate],
  ["br", zlib.createBrotliDecompress],
]);

/** Decompresses the body as it is read. If it expands beyond the limit, the read calls `onOverflow` and fails. */
export function toReply(response: IncomingMessage, signal: AbortSignal, onOverflow: () => void): Reply {
  const get = (name: string) => response.headers[name]?.toString() ?? null;
  const isEmpty = response.statusCode === 204 || get("content-length") === "0";
  const decoder = isEmpty ? undefined : DECODERS.get(get("content-encoding")?.toLowerCase() ?? "");
  // An error of the pipeline reaches the reader through the decoder.
  const body = decoder ? pipeline(response, decoder(), () => {}) : response;
  const parts: AsyncIterator<Uint8Array, undefined> = body[Symbol.asyncIterator]();
  let allowance = decoder ? MAX_DECOMPRESSED_MIB * 2 ** 20 : Infinity;
  return {
    status: response.statusCode ?? 0,
    headers: { get, has: (name) => get(name) !== null },
    async read() {
      // An aborted body without a length would otherwise seem to be complete.
      const { value } = await parts.next().finally(() => signal.throwIfAborted());
      allowance -= value?.length ?? 0;
      if (allowance >= 0) return value;
      body.destroy();
      onOverflow();
      throw new Error(`the compressed response expands to more than ${MAX_DECOMPRESSED_MIB} MiB`);
    },
    cancel: () => void body.destroy(),
  };
}
