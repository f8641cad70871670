// The recent changes at and below a key: what changed, when and by whom.
import { useState } from "preact/hooks";
import { keyRoute } from "../api/client";
import type { RecentVersion } from "../api/types";
import { curlPages, kvs } from "../commands";
import { may } from "../identity";
import { placeLink } from "../router";
import { usePage } from "../ui/context";
import { PagedTable, usePages } from "../ui/pages";
import { Command, Empty, Name, Time } from "../ui/parts";
import { ChangeDialog } from "./change_dialog";
import { formatMoment } from "./moment";
import { MomentField } from "./moment_field";
import type { Target } from "./rollback";
import { RollbackDialog } from "./rollback_dialog";
import "./changes.css";

export function RecentChanges({ path, onChange }: { path: string; onChange: () => void }) {
  const { identity } = usePage();
  const [until, setUntil] = useState<number>();
  const [compared, setCompared] = useState<RecentVersion>();
  const [target, setTarget] = useState<Partial<Target>>();
  const route = keyRoute(path, "_recent") + (until === undefined ? "" : `?until=${until}`);
  // The node reads the whole prefix for each page, so this list is only refreshed on request.
  const changes = usePages<RecentVersion>({ path: route });
  const mayRollBack = may(identity, "write");
  const row = (change: RecentVersion) => (
    <tr key={`${change.key} ${change.uuid}`}>
      <Cells change={change} />
      <td class="actions">
        {!change.metadata && (
          <button type="button" onClick={() => setCompared(change)}>
            Compare
          </button>
        )}
        {mayRollBack && (
          <button type="button" onClick={() => setTarget({ to: change.timestamp - 1, metadata: change.metadata })}>
            Roll back to before this…
          </button>
        )}
      </td>
    </tr>
  );
  const lines = () => ({
    ...(until === undefined && { kvs: kvs(identity.server, "history -r", [path || "/"]) }),
    curl: curlPages({ url: `${identity.server}/${route}`, authenticated: identity.who !== null }),
  });
  return (
    <div class="history changes">
      <div class="row">
        <button type="button" onClick={changes.reload}>
          Refresh
        </button>
        {mayRollBack && (
          <button type="button" onClick={() => setTarget({})}>
            Roll back to a time…
          </button>
        )}
        <Command lines={lines} />
      </div>
      <MomentField label="Show changes up to" at={until} onChange={setUntil} />
      <PagedTable
        pages={changes}
        label="Recent changes"
        head={["Key", "What", "When", "By", "Actions"]}
        row={row}
        empty={<Empty>This node has no changes to show here.</Empty>}
      />
      {compared !== undefined && <ChangeDialog change={compared} onClose={() => setCompared(undefined)} />}
      {target !== undefined && (
        <RollbackDialog
          key={target.to}
          path={path}
          initial={target}
          onUndo={setTarget}
          onClose={() => setTarget(undefined)}
          onChange={() => {
            changes.reload();
            onChange();
          }}
        />
      )}
    </div>
  );
}

const Cells = ({ change: { key, metadata, op, timestamp, author, author_name } }: { change: RecentVersion }) => (
  <>
    <td class="key">
      <a href={placeLink("keys", key, { tab: metadata ? "access" : "history" })}>
        <Name>{key}</Name>
      </a>
    </td>
    <td>{metadata ? "Metadata changed" : op === "put" ? "Written" : "Deleted"}</td>
    <td data-label="When" class="when">
      <Time at={timestamp} /> <small class="soft">{formatMoment(timestamp)}</small>
    </td>
    <td data-label="By">
      {author ? (
        <Name>{author_name ?? author}</Name>
      ) : (
        <span
          class="soft"
          title="The change was made without a token, through the admin socket, or by an earlier release."
        >
          Unknown
        </span>
      )}
    </td>
  </>
);
