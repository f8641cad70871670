import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";

/** The first items of a list, and a button that shows the others, if there are any. */
export function useFirst<T>(items: T[], most: number, called: string): [T[], ComponentChildren] {
  const [showsAll, setShowsAll] = useState(false);
  if (showsAll || items.length <= most) return [items, null];
  const button = (
    <button type="button" onClick={() => setShowsAll(true)}>
      Show all {items.length} {called}
    </button>
  );
  return [items.slice(0, most), button];
}
