// JSON in which an integer that does not fit into a number is a bigint.

/** Marks a string that stands for a bigint. It is random, so that no stored string begins with it. */
const MARK = `bigint${Math.random().toString(36).slice(2)}:`;
const MARKED = new RegExp(`"${MARK}(-?[\\de]+)"`, "g");

export function parse<T>(text: string): T {
  if (!/[[:,\s]-?\d{16}/.test(` ${text}`)) return JSON.parse(text);
  let isInString = false;
  const marked = text.replace(/\\.|"|-?\d[\d.eE+-]*/g, (token) => {
    if (token === '"') isInString = !isInString;
    const isBig = !isInString && /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token));
    return isBig ? `"${MARK}${token}"` : token;
  });
  return JSON.parse(marked, (_, value) =>
    typeof value === "string" && value.startsWith(MARK) ? BigInt(value.slice(MARK.length)) : value,
  );
}

/** A stored number such as 1e400 is read as `Infinity`, so a cache has to allow that. */
export function stringify(value: unknown, { allowsInfinity = false } = {}): string {
  const text: string | undefined = JSON.stringify(value, (_, member) => {
    if (allowsInfinity && [Infinity, -Infinity].includes(member)) return `${MARK}${Math.sign(member)}e400`;
    if (typeof member === "number" && !Number.isFinite(member)) throw new TypeError(`${member} is not JSON`);
    return typeof member === "bigint" ? MARK + member : member;
  });
  if (text === undefined) throw new TypeError(`a value of the type ${typeof value} is not JSON`);
  return text.replace(MARKED, "$1");
}
