// The difference that one plain write has made to a value.
import { ApiError } from "../api/client";
import type { RecentVersion } from "../api/types";
import { readValue } from "../keys/value";
import { useApi } from "../ui/context";
import { Dialog } from "../ui/dialog";
import { Failure, Loading } from "../ui/parts";
import { useResource } from "../ui/resource";
import { ChangeFields, ChangeSides } from "./change";
import type { Change } from "./deployment";
import type { Write } from "./entries";

function useChange({ version, earlier }: Write) {
  const api = useApi();
  const { key, uuid, timestamp } = version;
  return useResource(uuid, async (signal): Promise<Change> => {
    const written = ({ op, uuid: revision }: RecentVersion) =>
      op === "put" ? readValue(api, key, signal, { revision }).catch(unknown) : null;
    const past = () =>
      readValue(api, key, signal, { at: timestamp - 1, by_timestamp: true }).catch((error) =>
        isAbsent(error) ? null : unknown(error),
      );
    const [before, after] = await Promise.all([earlier ? written(earlier) : past(), written(version)]);
    return { key, before, after };
  });
}

const isAbsent = (error: unknown) => error instanceof ApiError && error.status === 404 && error.type !== "switched-off";

/** The node no longer has the value, keeps no history, or does not let the caller read it. */
function unknown(error: unknown): undefined {
  if (!(error instanceof ApiError) || ![403, 404, 409].includes(error.status)) throw error;
}

export function WriteFields({ write }: { write: Write }) {
  const { data, error } = useChange(write);
  if (data !== undefined) return <ChangeFields change={data} />;
  return <p class="soft">{error === undefined ? "Loading…" : `The value could not be read. ${error.message}`}</p>;
}

export function WriteDialog({ write, onClose }: { write: Write; onClose: () => void }) {
  const { data, error } = useChange(write);
  return (
    <Dialog title="Before and after this change" onClose={onClose} wide>
      <Failure error={error} />
      {data === undefined ? error === undefined && <Loading /> : <ChangeSides change={data} />}
    </Dialog>
  );
}
