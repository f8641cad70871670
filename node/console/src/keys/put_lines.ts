// The commands that write a value.
import { keyRoute } from "../api/client";
import { curl, kvs, needsPipe, type Option, piped, STRICT } from "../commands";
import type { Identity } from "../identity";
import type { CommandLines } from "../ui/parts";

interface Put {
  content: { body: string } | { input: string };
  contentType: string;
  /** The version that is replaced; `null` if the key must not have a value. */
  replaces: string | null;
  ttl: string | undefined;
}

export function putLines({ server, who }: Identity, key: string, put: Put): CommandLines {
  const { content, contentType, replaces, ttl } = put;
  const options: Option[] = [replaces === null ? ["--if-absent"] : ["--if-match", replaces]];
  // Without a type, `kvs` stores JSON without the white space around it.
  const isPlain = contentType === "application/json" && "body" in content && content.body === content.body.trim();
  if (!isPlain) options.push(["--content-type", contentType]);
  if (ttl !== undefined) options.push(["--ttl", ttl]);
  const line = (value: string) => kvs(server, "put", [key, value], options);
  const withBody = (body: string) => (needsPipe(body) ? piped(body, line("-")) : line(body));
  const condition = replaces === null ? "if-none-match: *" : `if-match: "${replaces}"`;
  return {
    kvs: "body" in content ? withBody(content.body) : line(`@${content.input}`),
    curl: curl({
      method: "PUT",
      url: `${server}/${keyRoute(key)}${ttl === undefined ? "" : `?ttl=${encodeURIComponent(ttl)}`}`,
      headers: [`content-type: ${contentType}`, condition, STRICT],
      ...content,
      authenticated: who !== null,
    }),
  };
}
