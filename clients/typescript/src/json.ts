// JSON in which an integer that does not fit into a number is a bigint.
import { Bytes } from "./bytes.js";
import { formatPath, kindOf } from "./objects.js";

/** Marks a string that stands for a number. It is random, so that no stored string begins with it. */
const MARK = `number${Math.random().toString(36).slice(2)}:`;
const MARKED = new RegExp(`"${MARK}([\\d.eE+-]+)"`, "g");
/** A large integer, or a stored number that JavaScript may write with other digits. */
const MAY_LOSE_DIGITS = /[[:,\s]-?\d{16}|"data"\s*:\s*(-0|-?\d+[.eE])/;

/** For a parsed object whose member `data` is a number such as 1.10, this has the digits that the number has lost. */
export const dataLiterals = new WeakMap<object, string>();

export function parse<T>(text: string): T {
  try {
    const value = JSON.parse(text);
    return MAY_LOSE_DIGITS.test(` ${text}`) ? parseExactly(text) : value;
  } catch {
    // The parser's own message quotes the text, which may be a secret.
    throw new SyntaxError("the text is not valid JSON");
  }
}

/** The text must be valid, since a malformed number would pass as a marked string. */
function parseExactly<T>(text: string): T {
  let isInString = false;
  const marked = text.replace(/\\.|"|-?\d[\d.eE+-]*/g, (token) => {
    if (token === '"') isInString = !isInString;
    const isInexact = !isInString && token !== '"' && (isBig(token) || String(Number(token)) !== token);
    return isInexact ? `"${verbatim(token)}"` : token;
  });
  return JSON.parse(marked, function (this: object, name, value) {
    if (typeof value !== "string" || !value.startsWith(MARK)) return value;
    const literal = value.slice(MARK.length);
    if (name === "data") dataLiterals.set(this, literal);
    return isBig(literal) ? BigInt(literal) : Number(literal);
  });
}

function isBig(literal: string): boolean {
  return /^-?\d+$/.test(literal) && !Number.isSafeInteger(Number(literal));
}

/** Returns what `stringify` writes as a number with exactly these digits. */
export function verbatim(literal: string): string {
  return MARK + literal;
}

/**
 * Writes a `Map` as an object and a `Set` as an array, and throws a `TypeError` for what JSON would damage.
 * A stored number such as 1e400 is read as `Infinity`, so a cache has to allow that.
 */
export function stringify(value: unknown, { allowsInfinity = false } = {}): string {
  const ancestors: Ancestor[] = [];
  const text: string | undefined = JSON.stringify(value, function (this: Record<string, unknown>, name, member) {
    if (allowsInfinity && [Infinity, -Infinity].includes(member)) return verbatim(`${Math.sign(member)}e400`);
    if (typeof member === "bigint") return verbatim(String(member));
    while (ancestors.length && ancestors.at(-1)?.written !== this) ancestors.pop();
    const step = Array.isArray(this) ? Number(name) : name;
    const fault = member === null ? faultOfNull(this[name]) : faultOf(member, step, ancestors);
    if (fault) throw refusal(fault, [...ancestors.map((ancestor) => ancestor.step), step].slice(1));
    if (typeof member !== "object" || member === null) return member;
    const kind = kindOf(member);
    const written = kind === "Map" ? Object.fromEntries(member) : kind === "Set" ? [...member] : member;
    ancestors.push({ step, given: member, written });
    return written;
  });
  if (text === undefined) throw refusal(`a value of the type ${typeof value}`, []);
  return text.replace(MARKED, "$1");
}

/** An object or array that is being written. */
interface Ancestor {
  step: string | number;
  given: object;
  written: object;
}

function refusal(fault: string, path: PropertyKey[]): TypeError {
  return new TypeError(`${fault}${path.length ? ` at ${formatPath(path)}` : ""} is not JSON`);
}

/** The `toJSON` of an invalid date returns null. */
function faultOfNull(original: unknown): string | undefined {
  return kindOf(original) === "Date" && Number.isNaN(Number(original)) ? "an invalid Date" : undefined;
}

/** Describes a value that JSON cannot express. The methods of an object are no data, so they may be omitted. */
function faultOf(value: unknown, step: string | number, ancestors: Ancestor[]): string | undefined {
  if (typeof value === "number") return Number.isFinite(value) ? undefined : String(value);
  if (typeof value === "symbol" || (typeof value === "function" && typeof step === "number"))
    return `a ${typeof value}`;
  if (typeof value !== "object") return undefined;
  return ancestors.some(({ given }) => given === value) ? "a circular reference" : faultOfObject(value as object);
}

function faultOfObject(value: object): string | undefined {
  if (value instanceof Bytes) return "an instance of Bytes";
  const kind = kindOf(value);
  if (["Object", "Array", "Set", "String", "Boolean"].includes(kind)) return undefined;
  if (kind === "Number") return Number.isFinite(Number(value)) ? undefined : String(value);
  if (kind === "Map") {
    const hasNames = [...(value as Map<unknown, unknown>).keys()].every((key) => typeof key === "string");
    return hasNames ? undefined : "a Map with a key that is not a string";
  }
  // Built-in classes hide their state, whereas a class that only has a `Symbol.toStringTag` shows its members.
  const isOpaque = ["Error", "Promise"].includes(kind) || ArrayBuffer.isView(value) || !Object.keys(value).length;
  return isOpaque ? `an instance of ${kind}` : undefined;
}
