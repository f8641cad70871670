// Guesses which values are secrets. Masking them protects against onlookers and screen shares; it is no access control.
// The command line has these rules in `secrets.rs`. Both are tested against `node/tests/secret-examples.json`.

/** These count anywhere in a name, as in `PGPASSWORD`. Only a Kubernetes Secret has `stringData`. */
const PARTS = /passw(or)?d|passphrase|secret(?!ar)|credential|(api|private|access)key|connectionstring|stringdata/;
/** These count only as whole words, so that `bypass` and `tokenizer` do not. */
const WORDS = /^(pass|pwd|pw|dsn|bearer|authorization|tokens|.*token)$/;
/** Keys of these kinds are no secrets, unlike `stripe_key` or `tls.key`. */
const OPEN_KEYS = /^(public|pub|primary|foreign|sort|partition|cache|routing)$/;
/** A name that ends with one of these is a setting about a secret, as `token_ttl` is. */
const PROPERTIES = new Set(
  `ttl lifetime timeout expiry expiration expires validity interval ms seconds secs minutes hours days length len size
  count limit rate budget cost rounds attempts retries enabled disabled required`.split(/\s+/),
);
/** A name that begins with one of these is a switch, as `allow_credentials` is. */
const SWITCHES = /^(allow|enable|disable|require|use)$/;
/** With one of these, `tokens` is an amount, as in `max_tokens`. */
const AMOUNTS = /^(max(imum)?|min(imum)?|num|total|per|used|input|output|prompt|completion|context|budget)$/;

const wordsOf = (name: string): string[] =>
  name
    .replace(/([a-z\d])([A-Z])/g, "$1 $2")
    .toLowerCase()
    .match(/[a-z]+/g) ?? [];

/** Whether these words name a number or a switch, whatever secret they mention. */
function isSetting(words: string[]): boolean {
  if (words.length < 2 || words.includes("secrets")) return false;
  const isAmount = words.includes("tokens") && words.some((word) => AMOUNTS.test(word));
  return isAmount || PROPERTIES.has(words.at(-1) ?? "") || SWITCHES.test(words[0] ?? "");
}

/** Whether the name of a key's segment, a field or a variable suggests a secret. */
function isSecretName(name: string): boolean {
  if (!mentionsSecret(wordsOf(name))) return false;
  // The part of a line before a sign can have several names, of which only some are settings.
  const names = name.split(/[^\w.-]+/).map(wordsOf);
  return mentionsSecret(names.filter((words) => !isSetting(words)).flat());
}

function mentionsSecret(words: string[]): boolean {
  if (PARTS.test(words.join("")) || words.some((word) => WORDS.test(word))) return true;
  return words.length > 1 && words.at(-1) === "key" && !OPEN_KEYS.test(words.at(-2) ?? "");
}

/** Everything in a folder such as `secrets` counts, too. */
export const isSecretKey = (key: string) => key.split("/").some(isSecretName);

/** A word, and the sign that makes it a name in JSON, YAML, TOML, XML or a file of variables. */
const NAMES = /([\w.-]+)([\\"']*\s*[:=\]>])?/g;
const SECTION = /^[ \t"]*\[([^\]]*)\]/;
const URL_WITH_PASSWORD = /:\/\/[^\n /:@]*:[^\n /@]*@/;

/** Whether a text of any format has a field, directive or option with such a name, a private key, or a URL with a password. */
export function containsSecret(text: string): boolean {
  if (isBase64(text)) return true;
  let previous = "";
  for (const [, word = "", sign] of text.matchAll(NAMES)) {
    // Kubernetes writes variables as `name: DB_PASSWORD`, with the value in another field.
    if ((sign !== undefined || previous === "name") && isSecretName(word)) return true;
    if (previous === "kind" && word === "Secret") return true;
    previous = word;
  }
  return /PRIVATE KEY-----|kind: Secret/.test(text) || URL_WITH_PASSWORD.test(text) || linesOf(text).some(isSecretLine);
}

/**
 * Whether this is a JSON string in base64, like the data of a Kubernetes Secret that is split into keys. Many words are valid
 * base64 too, so it must have padding, or be longer and encode text.
 */
function isBase64(json: string): boolean {
  const text = /^"([A-Za-z\d+/]+={0,2})"$/.exec(json.trim())?.[1] ?? "";
  return text.length % 4 === 0 && (text.endsWith("=") || (text.length > 4 && !/[^\t\n\f\r -~]/.test(atob(text))));
}

/** JSON gets a line for each member, so that a sentence is not taken for a part of the next name. */
const linesOf = (text: string) => text.split(/^[{[]/.test(text) ? /\n|[{[,] ?(?=")/ : "\n").flatMap(embeddedLines);

/** A JSON string can have the lines of a file. */
const embeddedLines = (line: string) =>
  line.includes("\\n") ? [line, ...line.split("\\n"), ...line.split(/\\n|"/)] : [line];

/** Finds `API key: …`, `[secrets]`, `<password>…`, `--password …`, or a directive such as `password …`. */
function isSecretLine(line: string): boolean {
  // A quotation mark begins a JSON string, which is more likely a sentence.
  const directive = /^(?!")([^ \t]+)[ \t]/.exec(line.trim())?.[1] ?? "";
  const names = [
    directive,
    ...line.split(/[=:]/).slice(0, -1),
    SECTION.exec(line)?.[1] ?? "",
    /name: (.*)/.exec(line)?.[1] ?? "",
    ...(line.match(/<[^<>]*>/g) ?? []),
  ];
  return directive === "requirepass" || names.some(isSecretKey) || line.split(/[ \t"']/).some(isSecretOption);
}

/** Whether an argument of a program is an option such as `--password`, whose value is the next argument. */
export const isSecretOption = (argument: string) =>
  argument.startsWith("-") && !argument.includes("=") && isSecretKey(argument);
