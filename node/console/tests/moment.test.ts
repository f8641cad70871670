import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { formatMoment, parseMoment } from "../src/timeline/moment";

const NOW = Date.UTC(2026, 2, 1, 12);

beforeAll(() => {
  vi.stubEnv("TZ", "Europe/Berlin");
});
afterAll(() => vi.unstubAllEnvs());

test.each([
  [" 10m ago", NOW - 600_000],
  [String(NOW), NOW],
  ["2026-03-01 13:00", NOW],
  ["2026-03-01T12:00:00.001Z", NOW + 1],
  ["2026-03-01T07:00:00-05:00", NOW],
])("%s is a time", (text, at) => {
  expect(parseMoment(text, NOW)).toBe(at);
});

test.each(["", "10", "10m", "1772366400", "2026-03-01", "2026-02-30 12:00", "2026-03-01 25:00", "99999d ago"])(
  "'%s' is not a time",
  (text) => {
    expect(parseMoment(text, NOW)).toBeUndefined();
  },
);

test("times are shown in the local zone, to the millisecond", () => {
  expect(formatMoment(NOW + 7)).toBe("2026-03-01 13:00:00.007");
});
