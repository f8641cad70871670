// Two stored values side by side.
import { DifferenceView } from "./text";
import { formOf, hexLines, type Value } from "./value";

/** `null` stands for a key without a value. */
export const ValueDifference = ({ old, now }: { old: Value | null; now: Value | null }) => (
  <DifferenceView old={side(old, "Old value")} now={side(now, "New value")} />
);

function side(value: Value | null, label: string) {
  const form = value === null ? undefined : formOf(value);
  const text = form?.kind === "text" ? form.text : hexLines(value?.bytes ?? new Uint8Array(), 4 << 10);
  return { text, json: form?.kind === "text" && form.json, label };
}
