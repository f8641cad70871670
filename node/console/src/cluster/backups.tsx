// The backups of this node, and of all others that use the same storage.
import { useState } from "preact/hooks";
import type { Backup, BackupStatus, Backups } from "../api/types";
import { may } from "../identity";
import { usePage } from "../ui/context";
import { Command, count, duration, Failure, Loading, Name, size, Time } from "../ui/parts";
import { useAction, useResource } from "../ui/resource";
import { save } from "../ui/save";
import { Table } from "../ui/table";
import { commandLines } from "./commands";
import { DeleteBackup } from "./delete_backup";
import { useFirst } from "./first";
import { DocsReference } from "./text";

interface Props {
  status: BackupStatus;
  reload: () => void;
}

export function BackupList({ status, reload }: Props) {
  const { identity } = usePage();
  // Listing may be a request to S3, which costs time and money: it is repeated only after a backup.
  const key = `${status.last_success?.name} ${status.last_failure?.name}`;
  const list = useResource(key, (signal) => identity.api.json<Backups>("api/backups", { signal }));
  return (
    <section class="card" aria-labelledby="backups">
      <h2 id="backups">Backups</h2>
      <Facts
        status={status}
        newest={list.data?.backups.find((backup) => !backup.damaged)}
        isListed={list.data !== undefined}
      />
      {may(identity, "admin:backups:create") && <BackUpNow isRunning={Boolean(status.running)} reload={reload} />}
      <Failure error={list.error} />
      {list.data === undefined && list.loading && <Loading />}
      {list.data !== undefined && list.data.backups.length > 0 && (
        <BackupTable backups={list.data.backups} reload={list.reload} />
      )}
    </section>
  );
}

function Facts({ status, newest, isListed }: { status: BackupStatus; newest: Backup | undefined; isListed: boolean }) {
  const { target, schedule, next, running, last_failure: failure, last_duration: took } = status;
  return (
    <dl class="facts">
      <dt>Newest</dt>
      <dd>
        {newest !== undefined && <Time at={newest.created} />}
        {newest === undefined && isListed && "There is no backup yet"}
        {newest?.name === status.last_success?.name && typeof took === "number" && ` (took ${duration(took)})`}
      </dd>
      {running && (
        <>
          <dt>Running</dt>
          <dd>
            <progress
              aria-label="Progress of the backup"
              {...(running.total > 0 && { max: running.total, value: running.done })}
            />{" "}
            {running.total > 0 && `${size(running.done)} of ${size(running.total)}`}
          </dd>
        </>
      )}
      <dt>Schedule</dt>
      <dd>
        {schedule ? (
          <>
            <code>{schedule}</code>
            {schedule.startsWith("CRON_TZ=") ? "" : " (UTC)"}, next <Time at={next} />
          </>
        ) : (
          <>
            none on this node: <DocsReference page="operate/backup.md#create-a-backup">set one</DocsReference>
          </>
        )}
      </dd>
      <dt>Target</dt>
      <dd>
        <Name>{target}</Name>
      </dd>
      {failure && (
        <>
          <dt>Last failure</dt>
          <dd>
            <Time at={failure.at} />: <Name>{failure.reason}</Name>
          </dd>
        </>
      )}
    </dl>
  );
}

function BackUpNow({ isRunning, reload }: { isRunning: boolean; reload: () => void }) {
  const { identity, notify } = usePage();
  const create = useAction(async () => {
    await identity.api.json("api/backups", { method: "POST" });
    notify("The backup has begun");
    reload();
  });
  return (
    <>
      <div class="row">
        <button type="button" onClick={() => isRunning || create.run()} aria-disabled={isRunning || create.running}>
          {isRunning ? "Backing up…" : "Back up now"}
        </button>
        <Command lines={() => commandLines(identity, ["backup create"], { method: "POST", path: "api/backups" })} />
      </div>
      <Failure error={create.error} />
    </>
  );
}

function Download({ backup: { name, encrypted } }: { backup: Backup }) {
  const { identity } = usePage();
  const download = useAction(async () => {
    // Unlike a buffer, a large blob is kept on the disk.
    const response = await identity.api.stream(`api/backups/${encodeURIComponent(name)}`);
    save(await response.blob(), `${name}.tar.zst${encrypted ? ".age" : ""}`);
  });
  return (
    <>
      <button
        type="button"
        class="quiet"
        onClick={() => download.run()}
        aria-disabled={download.running}
        aria-label={`Download ${name}`}
      >
        {download.running ? "Downloading…" : "Download"}
      </button>
      <Failure error={download.error} />
    </>
  );
}

/** Backups that are shown at first. */
const MOST = 5;

function BackupTable({ backups, reload }: { backups: Backup[]; reload: () => void }) {
  const { identity } = usePage();
  const [shown, more] = useFirst(backups, MOST, "backups");
  const [deleted, setDeleted] = useState<Backup>();
  const mayDownload = may(identity, "admin:backups:download");
  const mayDelete = may(identity, "admin:backups:delete");
  return (
    <>
      <Table class="stacked" head={["Backup", "Created", "Content", mayDownload && "Download", mayDelete && "Delete"]}>
        {shown.map((backup) => (
          <tr key={backup.name}>
            <td class="key">
              <Name>{backup.name}</Name>
            </td>
            <td>{backup.created ? <Time at={backup.created} /> : "unknown"}</td>
            <td>
              {typeof backup.records === "number" && `${count(backup.records, "record")}, `}
              {size(backup.size)}, {backup.encrypted ? "encrypted" : "not encrypted"}
              {backup.damaged && (
                <div class="refusal">
                  Damaged: <Name>{backup.damaged}</Name>
                </div>
              )}
            </td>
            {mayDownload && (
              <td>
                <Download backup={backup} />
              </td>
            )}
            {mayDelete && (
              <td>
                <button
                  type="button"
                  class="quiet"
                  onClick={() => setDeleted(backup)}
                  aria-label={`Delete ${backup.name}`}
                >
                  Delete…
                </button>
              </td>
            )}
          </tr>
        ))}
      </Table>
      {more}
      {deleted !== undefined && <DeleteBackup backup={deleted} onClose={() => setDeleted(undefined)} reload={reload} />}
    </>
  );
}
