// Two values side by side.
import { useMemo, useState } from "preact/hooks";
import { DifferenceView } from "../keys/text";
import { formOf, hexLines, type Value } from "../keys/value";
import { Loading } from "../ui/parts";
import { useResource } from "../ui/resource";
import { FieldList, isSecretValue, type Sides } from "./field_list";

/** Values with secrets appear only on request. Until then, there is the list of their differences. */
export function SideBySide({ path, old, now, isPrivate = false }: Sides & { path: string; isPrivate?: boolean }) {
  const [isRevealed, setRevealed] = useState(false);
  const [left, right] = useMemo(() => [side(old, "Old value"), side(now, "New value")], [old, now]);
  const { data: hasSecret, error } = useResource(
    `${path} ${old?.uuid} ${now?.uuid}`,
    async () => (await isSecretValue(path, old, left.text)) || isSecretValue(path, now, right.text),
  );
  if (hasSecret === undefined && error === undefined) return <Loading />;
  // The editor keeps the texts that it began with.
  const sides = <DifferenceView key={`${old?.uuid} ${now?.uuid}`} old={left} now={right} />;
  if (hasSecret === false && !isPrivate) return sides;
  return (
    <>
      <label class="choice">
        <input type="checkbox" checked={isRevealed} onChange={() => setRevealed(!isRevealed)} /> Show both values in
        full, with their secrets
      </label>
      {isRevealed ? sides : <FieldList path={path} old={old} now={now} isPrivate={isPrivate} />}
    </>
  );
}

function side(value: Value | null, label: string) {
  const form = value === null ? undefined : formOf(value);
  if (form?.kind === "text") return { text: form.text, syntax: form.syntax, label };
  return { text: hexLines(value?.bytes ?? new Uint8Array(), 4 << 10), syntax: "plain" as const, label };
}
