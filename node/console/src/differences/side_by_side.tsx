// Two values side by side.
import { useMemo, useState } from "preact/hooks";
import { DifferenceView } from "../keys/text";
import { formOf, hexLines, type Value } from "../keys/value";
import { isSecret } from "../secrets";
import { FieldList, type Sides } from "./field_list";

/** Values with secrets appear only on request. Until then, there is the list of their differences. */
export function SideBySide({ path, old, now }: Sides & { path: string }) {
  const [isRevealed, setRevealed] = useState(false);
  const [left, right] = useMemo(() => [side(old, "Old value"), side(now, "New value")], [old, now]);
  const hasSecret = useMemo(() => isSecret(path, `${left.text}\n${right.text}`), [path, left, right]);
  // The editor keeps the texts that it began with.
  const sides = <DifferenceView key={`${old?.uuid} ${now?.uuid}`} old={left} now={right} />;
  if (!hasSecret) return sides;
  return (
    <>
      <label class="choice">
        <input type="checkbox" checked={isRevealed} onChange={() => setRevealed(!isRevealed)} /> Show both values in
        full, with their secrets
      </label>
      {isRevealed ? sides : <FieldList path={path} old={old} now={now} />}
    </>
  );
}

function side(value: Value | null, label: string) {
  const form = value === null ? undefined : formOf(value);
  if (form?.kind === "text") return { text: form.text, syntax: form.syntax, label };
  return { text: hexLines(value?.bytes ?? new Uint8Array(), 4 << 10), syntax: "plain" as const, label };
}
