// Points in time as people read and type them.

const UNITS: Record<string, number> = { s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/** Returns Unix milliseconds, or `undefined` if the text is not a time. A time without a zone is local. */
export function parseMoment(typed: string, now: number): number | undefined {
  const text = typed.trim();
  // Shorter numbers are seconds or unfinished. They would mean 1970, when there were no keys.
  if (/^\d{13}$/.test(text)) return Number(text);
  const [, amount, unit = ""] = /^(\d+) ?([smhd]) ago$/.exec(text) ?? [];
  const length = UNITS[unit];
  const at = length === undefined ? parseDate(text) : now - Number(amount) * length;
  return at >= 0 ? at : undefined;
}

function parseDate(text: string): number {
  const [, date = "", time] = /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d)?)$/.exec(text) ?? [];
  // Browsers take 30 February for a day in March.
  return new Date(date).toJSON()?.startsWith(date) ? Date.parse(`${date}T${time}`) : NaN;
}

/** The local time, such as `2026-03-01 14:30:00.250`. */
export const formatMoment = (at: number) =>
  new Date(at - 60_000 * new Date(at).getTimezoneOffset()).toISOString().slice(0, -1).replace("T", " ");
