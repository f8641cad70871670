// The values of a key before and after a change, either of which the node may no longer have.
import { FieldList } from "../differences/field_list";
import { SideBySide } from "../differences/side_by_side";
import { usePrivate } from "../keys/private";
import { Name, size } from "../ui/parts";
import type { Change } from "./deployment";

interface Props {
  change: Change;
  /** Whether the mode of the key can mask the values, too. */
  byMode?: boolean;
}

export function ChangeFields({ change: { key, before, after }, byMode }: Props) {
  const isPrivate = usePrivate(byMode ? [key] : []);
  if (after === undefined || (before === undefined && after === null)) {
    return <p class="soft">The node did not return the {after === null ? "deleted" : "written"} value.</p>;
  }
  return (
    <>
      {before === undefined && (
        <p class="soft">The node did not return the earlier value. This is the whole new one:</p>
      )}
      <FieldList path={key} old={before ?? null} now={after} isPrivate={isPrivate} />
    </>
  );
}

export function ChangeSides({ change: { key, before, after }, byMode }: Props) {
  const isPrivate = usePrivate(byMode ? [key] : []);
  return (
    <>
      <p class="key">
        <Name>{key}</Name>
      </p>
      <div class="sides soft">
        <span>Before: {describe(before)}</span>
        <span>After: {describe(after)}</span>
      </div>
      <SideBySide path={key} old={before ?? null} now={after ?? null} isPrivate={isPrivate} />
    </>
  );
}

function describe(value: Change["before"]): string {
  if (value === undefined) return "unknown to this node";
  return value === null ? "no value" : `${size(value.bytes.length)}, ${value.contentType}`;
}
