// The values of a key before and after a change, either of which the node may no longer have.
import { FieldList } from "../differences/field_list";
import { SideBySide } from "../differences/side_by_side";
import { Name, size } from "../ui/parts";
import type { Change } from "./deployment";

export function ChangeFields({ change: { key, before, after } }: { change: Change }) {
  if (after === undefined || (before === undefined && after === null)) {
    return <p class="soft">The node did not return the {after === null ? "deleted" : "written"} value.</p>;
  }
  return (
    <>
      {before === undefined && (
        <p class="soft">The node did not return the earlier value. This is the whole new one:</p>
      )}
      <FieldList path={key} old={before ?? null} now={after} />
    </>
  );
}

export const ChangeSides = ({ change: { key, before, after } }: { change: Change }) => (
  <>
    <p class="key">
      <Name>{key}</Name>
    </p>
    <div class="sides soft">
      <span>Before: {describe(before)}</span>
      <span>After: {describe(after)}</span>
    </div>
    <SideBySide path={key} old={before ?? null} now={after ?? null} />
  </>
);

function describe(value: Change["before"]): string {
  if (value === undefined) return "unknown to this node";
  return value === null ? "no value" : `${size(value.bytes.length)}, ${value.contentType}`;
}
