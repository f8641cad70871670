import type { Settings } from "./settings.js";

/** The result never throws, since a failing logger must not stop a copy. */
export function warnerOf({ warn }: Pick<Settings, "warn">): (message: string) => void {
  const print = (message: string) => console.warn(`kvs: ${message}`);
  return (message) => {
    try {
      (warn ?? print)(message);
    } catch {
      print(message);
    }
  };
}

/** An application can throw anything, even an object that has no `toString`. */
export function describe(thrown: unknown): string {
  try {
    return String(thrown);
  } catch {
    return typeof thrown;
  }
}
