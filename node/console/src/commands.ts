// The commands that do the same as a click: one with curl, one with `kvs`. Each runs in any POSIX shell, and its exit code is
// 0 only if all of it was done.

/** The words of a command for a POSIX shell. Text of users stays one word. */
export const shell = (...words: string[]) => words.map(quote).join(" ");

function quote(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

/** An option of `kvs`, such as `["--ttl", "12h"]`. */
export type Option = [name: string, value?: string];

/**
 * A line for `kvs`. `command` are its fixed words, such as `ls -l`, and `values` what users have named. They may begin with
 * a hyphen, which would make them options.
 */
export function kvs(server: string, command: string, values: string[], options: Option[] = []): string {
  const all: Option[] = [...options, ["--server", server]];
  const words = all.flatMap(([name, value]) =>
    value?.startsWith("-") ? [`${name}=${value}`] : [name, value ?? []].flat(),
  );
  const needsEnd = values.some((value) => value.startsWith("-"));
  return shell("kvs", ...command.split(" "), ...(needsEnd ? [...words, "--", ...values] : [...values, ...words]));
}

export interface Request {
  method?: string;
  url: string;
  headers?: string[];
  body?: string;
  /** In place of `body`: the file that has it, or `true` for standard input. */
  input?: string | true;
  /** The file that binary responses are written to. */
  output?: string | undefined;
  /** Whether the node wants a token. */
  authenticated: boolean;
}

/** Makes the node answer with an error if too few nodes have a write, or an export leaves out keys. */
export const STRICT = "prefer: handling=strict";

/** The admin socket of a node, as `kvs ui` uses it, and a route there. */
const SOCKET = /^unix:(.*\/admin\.sock)(\/.*)$/;

export const curl = (request: Request) => curlWith(request, "");

/** `urlEnd` is appended to the URL without quotes. */
function curlWith({ method = "GET", url, headers = [], body, input, output, authenticated }: Request, urlEnd: string) {
  const parts = ["curl -sS --fail-with-body"];
  const [, socket, route] = SOCKET.exec(url) ?? [];
  if (socket !== undefined) parts.push(shell("--unix-socket", socket));
  // Not quoted like the rest, since the shell has to replace the variable.
  else if (authenticated) parts.push('-H "Authorization: Bearer $KVS_TOKEN"');
  if (method !== "GET") parts.push(shell("-X", method));
  for (const header of headers) parts.push(shell("-H", header));
  const isPiped = body !== undefined && needsPipe(body);
  if (isPiped || input !== undefined) parts.push("--data-binary @-");
  else if (body !== undefined) parts.push(shell("--data-binary", body));
  if (output !== undefined) parts.push(shell("-o", output));
  parts.push(shell(socket === undefined ? url : `http://localhost${route}`) + urlEnd);
  // The shell opens it, since some versions of curl send an empty body if they cannot.
  if (typeof input === "string") parts.push(`< ${shell(input)}`);
  return isPiped ? piped(body, parts.join(" ")) : parts.join(" ");
}

/** In characters. Linux allows 128 KiB for an argument of a program. */
const MAX_ARGUMENT = 20_000;

/** Whether a value is too long for an argument, or curl or kvs would take it for a file or for standard input. */
export const needsPipe = (value: string) => value.length > MAX_ARGUMENT || value.startsWith("@") || value === "-";

/** `printf` is a part of the shell, so its arguments can have any length. */
export const piped = (value: string, command: string) => `${shell("printf", "%s", value)} | ${command}`;

/** Sets a variable to the response of a command, or prints the response as an error and ends the subshell. */
export const capture = (name: string, command: string) =>
  `${name}=$(${command}) || { printf '%s\\n' "$${name}" >&2; exit 1; }`;

/** A request that is repeated with the `next` of each response, until there is none. `each` gets the responses as its input. */
export function curlPages(request: Request, each?: string): string {
  const after = `"\${after:+${request.url.includes("?") ? "&" : "?"}after=$after}"`;
  const page = `printf '%s\\n' "$page"`;
  const steps = [
    capture("page", curlWith(request, after)),
    each === undefined ? page : `${page} | ${each} || exit`,
    `after=$(${page} | ${shell("sed", "-n", '$s/.*"next":"\\([^"]*\\)"}$/\\1/p')})`,
    '[ "$after" ] || break',
  ];
  return `(after=; while :; do ${steps.join("; ")}; done)`;
}

/** Sends its input as a batch. Fails if the batch does, or an item with another status than `tolerated`. */
export function curlBatch(server: string, authenticated: boolean, tolerated: number): string {
  const send = curl({ method: "POST", url: `${server}/kv/_batch`, headers: [STRICT], input: true, authenticated });
  // Unlike a plain filter, `input` fails if there is no response.
  const failed = `[(.items // error(tojson))[] | select(.status >= 300 and .status != ${tolerated})]`;
  return `${send} | ${shell("jq", "-n", `input | ${failed} | if . == [] then empty else error(tojson) end`)}`;
}
