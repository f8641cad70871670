// The difference that one change has made to a value.
import { ApiError, ifThere } from "../api/client";
import type { RecentVersion } from "../api/types";
import { ValueDifference } from "../keys/difference";
import { readValue, type Value } from "../keys/value";
import { useApi } from "../ui/context";
import { Dialog } from "../ui/dialog";
import { Failure, Loading, Name, size } from "../ui/parts";
import { useResource } from "../ui/resource";

export function ChangeDialog({ change, onClose }: { change: RecentVersion; onClose: () => void }) {
  const api = useApi();
  const { key, uuid, op, timestamp } = change;
  const { data, error } = useResource(uuid, async (signal) => {
    const [before, after] = await Promise.all([
      ifThere(readValue(api, key, signal, { at: timestamp - 1 })).catch(undefinedIfUnknown),
      op === "put" ? readValue(api, key, signal, { revision: uuid }) : null,
    ]);
    return { before, after };
  });
  return (
    <Dialog title="Before and after this change" onClose={onClose} wide>
      <p class="key">
        <Name>{key}</Name>
      </p>
      <Failure error={error} />
      {data === undefined && error === undefined && <Loading />}
      {data !== undefined && (
        <>
          <div class="sides soft">
            <span>Before: {describe(data.before)}</span>
            <span>After: {describe(data.after)}</span>
          </div>
          <ValueDifference old={data.before ?? null} now={data.after} />
        </>
      )}
    </Dialog>
  );
}

function undefinedIfUnknown(error: unknown): undefined {
  if (!(error instanceof ApiError) || error.type !== "past-unknown") throw error;
}

function describe(value: Value | null | undefined): string {
  if (value === undefined) return "unknown to this node";
  return value === null ? "no value" : `${size(value.bytes.length)}, ${value.contentType}`;
}
