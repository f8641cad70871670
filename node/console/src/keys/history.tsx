// The versions of a key: who wrote them, what differs, and a way back.
import { useState } from "preact/hooks";
import { userNames } from "../accounts/user_names";
import { keyRoute } from "../api/client";
import type { AuditHead, AuditPage, Revision } from "../api/types";
import { callerOf } from "../cluster/audit_entries";
import { curl, curlPages, kvs, STRICT } from "../commands";
import { type Identity, may } from "../identity";
import { usePage } from "../ui/context";
import { Dialog } from "../ui/dialog";
import { Command, Empty, Failure, Loading, Name, size, Time } from "../ui/parts";
import { useAction, useResource } from "../ui/resource";
import { ACTIONS_TITLE, Table } from "../ui/table";
import { ValueDifference } from "./difference";
import type { Stored } from "./key";
import type { Rights } from "./rights";
import { readValue, type Value } from "./value";

interface Props {
  path: string;
  current: Stored | null;
  rights: Rights;
  onChange: () => void;
}

const MOST = 1_000;

/** Why another version replaced this one, in words. */
const REASONS = {
  older: "a later write",
  "younger-origin": "a write in the same moment on an older node",
  uuid: "a write in the same moment",
};

export function HistoryView({ path, current, rights, onChange }: Props) {
  const { identity } = usePage();
  const [compared, setCompared] = useState<Revision>();
  const [restored, setRestored] = useState<Revision>();
  const versions = useResource(`history of ${path} ${current?.value.uuid}`, (signal) =>
    identity.api.all<Revision>(keyRoute(path, "_history"), { limit: MOST }, MOST, signal),
  );
  const authors = useResource(`authors of ${path} ${current?.value.uuid}`, (signal) =>
    may(identity, "admin:audit:read") ? authorsOf(identity, path, signal) : Promise.resolve(new Map<string, string>()),
  );
  const items = versions.data?.items ?? [];
  const hasAuthors = (authors.data?.size ?? 0) > 0;
  const lines = () => ({
    kvs: kvs(identity.server, "history", [path]),
    curl: curlPages({ url: `${identity.server}/${keyRoute(path, "_history")}`, authenticated: identity.who !== null }),
  });
  const compareLines = () => {
    const version = compared?.uuid ?? "";
    const read = (query: string) =>
      curl({ url: `${identity.server}/${keyRoute(path)}?${query}`, authenticated: identity.who !== null });
    const old = read(`raw&revision=${version}`);
    // Of a deleted key, there is only the old value.
    if (current === null) return { kvs: kvs(identity.server, "get", [path], [["--revision", version]]), curl: old };
    const steps = [
      `folder=$(mktemp -d) && trap 'rm -r "$folder"' EXIT`,
      `${old} > "$folder/old"`,
      `${read("raw")} > "$folder/current"`,
      // 1 only means that they differ.
      '{ diff "$folder/old" "$folder/current" || [ $? = 1 ]; }',
    ];
    return { kvs: kvs(identity.server, "diff", [path], [["--revision", version]]), curl: `(${steps.join(" && ")})` };
  };
  return (
    <div class="history">
      <Failure error={versions.error} />
      {versions.data === undefined && versions.error === undefined && <Loading />}
      {versions.data !== undefined && items.length === 0 && (
        <Empty>This key never had a value, or its history was purged.</Empty>
      )}
      {items.length > 0 && (
        <div class="scroll">
          <Table class="stack" head={["Written", hasAuthors && "By", "What", "Replaced by", ACTIONS_TITLE]}>
            {items.map((version) => (
              <tr key={version.uuid}>
                <td>
                  <Time at={version.timestamp} />
                </td>
                {hasAuthors && (
                  <td>
                    <Name>{authors.data?.get(version.uuid) ?? ""}</Name>
                  </td>
                )}
                <td>
                  {version.op === "delete" ? "Deleted" : `${size(version.size ?? 0)}, ${version.content_type}`}
                  {version.current && <span class="badge good now">now</span>}
                </td>
                <td>{typeof version.superseded === "string" && REASONS[version.superseded]}</td>
                <td class="actions">
                  {!version.current && version.op === "put" && (
                    <>
                      <button type="button" onClick={() => setCompared(version)}>
                        Compare
                      </button>
                      {rights.write && (
                        <button type="button" onClick={() => setRestored(version)}>
                          Restore…
                        </button>
                      )}
                    </>
                  )}
                </td>
              </tr>
            ))}
          </Table>
        </div>
      )}
      <Command lines={lines} />
      {compared !== undefined && (
        <Dialog title="What has changed since this version" onClose={() => setCompared(undefined)} wide>
          <Compare path={path} version={compared.uuid} now={current?.value ?? null} />
          <Command lines={compareLines} />
        </Dialog>
      )}
      {restored !== undefined && (
        <RestoreVersion
          path={path}
          version={restored.uuid}
          now={current?.value ?? null}
          onClose={() => setRestored(undefined)}
          onDone={() => {
            setRestored(undefined);
            onChange();
          }}
        />
      )}
    </div>
  );
}

interface CompareProps {
  path: string;
  /** An older version. */
  version: string;
  now: Value | null;
}

/** An older version beside the current value. */
export function Compare({ path, version, now }: CompareProps) {
  const { identity } = usePage();
  const old = useResource(`${path} ${version}`, (signal) =>
    readValue(identity.api, path, signal, { revision: version }),
  );
  if (old.data === undefined) return old.error === undefined ? <Loading /> : <Failure error={old.error} />;
  return <ValueDifference old={old.data} now={now} />;
}

interface RestoreProps extends CompareProps {
  onClose: () => void;
  onDone: () => void;
}

export function RestoreVersion({ path, version, now, onClose, onDone }: RestoreProps) {
  const { identity, notify } = usePage();
  const restore = useAction(async () => {
    const headers = now === null ? {} : { "if-match": `"${now.uuid}"` };
    await identity.api.send(keyRoute(path, "_restore"), { method: "POST", json: { uuid: version }, headers });
    notify("Restored");
    onDone();
  });
  const lines = () => ({
    kvs: kvs(identity.server, "restore", [path, version], now === null ? [] : [["--if-match", now.uuid]]),
    curl: curl({
      method: "POST",
      url: `${identity.server}/${keyRoute(path, "_restore")}`,
      headers: ["content-type: application/json", ...(now === null ? [] : [`if-match: "${now.uuid}"`]), STRICT],
      body: JSON.stringify({ uuid: version }),
      authenticated: identity.who !== null,
    }),
  });
  return (
    <Dialog title="Restore this version?" onClose={onClose} submit="Restore" action={restore} wide>
      <p>Left is what comes back, right is what is there now{now === null && ": nothing"}. It becomes a new version.</p>
      <Compare path={path} version={version} now={now} />
      <Command lines={lines} />
    </Dialog>
  );
}

const AUDIT_PAGE = 1_000;

/** Who wrote which version, as far as the audit log of this node knows. */
async function authorsOf(identity: Identity, key: string, signal: AbortSignal): Promise<Map<string, string>> {
  const { api } = identity;
  const [names, head] = await Promise.all([
    userNames(identity, signal),
    api.json<AuditHead>("api/audit/head", { signal }),
  ]);
  // The newest entries: older ones are rarely about versions that are still there.
  const query = { key, from: Math.max(0, head.size - 100 * AUDIT_PAGE), limit: AUDIT_PAGE };
  const page: AuditPage = await api.json("api/audit", { query, signal });
  return new Map(page.entries.flatMap(({ uuid, subject }) => (uuid ? [[uuid, callerOf(subject, names)]] : [])));
}
