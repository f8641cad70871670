// The keys in a folder, as a table.

import { useEffect, useRef, useState } from "preact/hooks";
import { keyRoute } from "../api/client";
import type { ListItem } from "../api/types";
import { curlPages, kvs } from "../commands";
import { FolderState } from "../deployments/folder_state";
import { may } from "../identity";
import { placeLink } from "../router";
import { usePage } from "../ui/context";
import { Command, Empty, Failure, Loading, Name, size, Time } from "../ui/parts";
import { useRefresh, useResource } from "../ui/resource";
import { Masked } from "../ui/secret";
import { CopyKey, DeleteFolder, NewKey } from "./dialogs";
import { Export } from "./export";
import { Import } from "./import";
import type { Rights } from "./rights";
import { type ShortText, useShortValues } from "./short_values";

interface Props {
  path: string;
  /** Whether the key itself has a value. */
  hasValue: boolean;
  rights: Rights;
  onChange: (key: string) => void;
}

/** Keys that are shown at first. Each "Show more" doubles them. */
const PAGE = 100;
/** How often a folder is read again, in milliseconds: others write, too. */
const REFRESH = 5_000;

export function FolderView({ path, hasValue, rights, onChange }: Props) {
  const { identity } = usePage();
  const [dialog, setDialog] = useState<"new" | "copy" | "move" | "delete" | "import" | "export">();
  const [most, setMost] = useState(PAGE);
  const listed = useResource(`children of ${path}`, (signal) =>
    identity.api.all<ListItem>(keyRoute(path, "_ls"), { metadata: true, limit: Math.min(most, 1_000) }, most, signal),
  );
  useRefresh(listed, REFRESH);
  const { items = [], next } = listed.data ?? {};
  const showMore = () => {
    setMost(2 * most);
    listed.reload();
  };
  // The tree beside it shows the same keys. Only the first ones are compared, so that "Show more" is no change.
  const names = items
    .slice(0, PAGE)
    .map(({ key, children }) => `${key} ${children}`)
    .join("\n");
  const known = useRef<string>(undefined);
  useEffect(() => {
    if (listed.data === undefined) return;
    if (known.current !== undefined && known.current !== names) onChange(path === "" ? "" : `${path}/`);
    known.current = names;
  }, [listed.data, names, path, onChange]);
  const close = () => setDialog(undefined);
  const done = (key: string) => {
    close();
    listed.reload();
    onChange(key);
  };
  const lines = () => ({
    kvs: kvs(identity.server, "ls -l", path === "" ? [] : [path]),
    curl: curlPages({
      url: `${identity.server}/${keyRoute(path, "_ls")}?metadata`,
      authenticated: identity.who !== null,
    }),
  });
  const hasKeys = items.length > 0;
  return (
    <div class="folder-view">
      <div class="row">
        {rights.create && (
          <>
            <button type="button" class="primary" onClick={() => setDialog("new")}>
              New key
            </button>
            <button type="button" onClick={() => setDialog("import")}>
              Import…
            </button>
          </>
        )}
        {hasKeys && (
          <button type="button" onClick={() => setDialog("export")}>
            Export…
          </button>
        )}
        {hasKeys && path !== "" && may(identity, "write") && (
          <button type="button" onClick={() => setDialog("copy")}>
            Copy all…
          </button>
        )}
        {hasKeys && path !== "" && rights.delete && (
          <>
            <button type="button" onClick={() => setDialog("move")}>
              Rename all…
            </button>
            <button type="button" class="danger" onClick={() => setDialog("delete")}>
              Delete all…
            </button>
          </>
        )}
        <Command lines={lines} />
      </div>
      {listed.data !== undefined && <FolderState path={path} version={items.map(({ uuid }) => uuid).join()} />}
      <Failure error={listed.error} />
      {listed.data === undefined && listed.error === undefined && <Loading />}
      {listed.data !== undefined && !hasKeys && (
        <Empty>
          {path === ""
            ? "There are no keys yet. Create one, or import what you have in Consul, etcd, Redis or files."
            : `${hasValue ? "" : "This key has no value. "}There are no keys below it.`}
        </Empty>
      )}
      {hasKeys && <Items items={items} />}
      {typeof next === "string" && (
        <button type="button" onClick={showMore}>
          Show more
        </button>
      )}
      {dialog === "new" && <NewKey folder={path} onClose={close} onDone={done} />}
      {(dialog === "copy" || dialog === "move") && (
        <CopyKey path={path} moves={dialog === "move"} onClose={close} onDone={done} />
      )}
      {dialog === "delete" && <DeleteFolder path={path} onClose={close} onDone={() => done(path)} />}
      {dialog === "import" && (
        <Import folder={path} onClose={close} onDone={() => done(path === "" ? "" : `${path}/`)} />
      )}
      {dialog === "export" && <Export path={path} onClose={close} />}
    </div>
  );
}

function Items({ items }: { items: ListItem[] }) {
  const values = useShortValues(items);
  // Columns appear once there is something in them.
  const hasValues = items.some(({ timestamp }) => timestamp !== undefined);
  const hasExpiries = items.some(({ expires }) => typeof expires === "number");
  return (
    <div class="scroll">
      <table>
        <thead>
          <tr>
            <th scope="col">Name</th>
            {hasValues && (
              <>
                <th scope="col">Value</th>
                <th scope="col" class="detail">
                  Written
                </th>
              </>
            )}
            {hasExpiries && (
              <th scope="col" class="detail">
                Expires
              </th>
            )}
          </tr>
        </thead>
        <tbody>
          {items.map(({ key, name, children, uuid = "", size: length, content_type, timestamp, expires }) => (
            <tr key={key}>
              <td class="key">
                <a href={placeLink("keys", key)}>
                  <Name>{name}</Name>
                  {children && "/"}
                </a>
              </td>
              {hasValues && (
                <>
                  <td class="short-value">
                    {values.get(uuid) ? (
                      <ShortValue path={key} {...values.get(uuid)} />
                    ) : (
                      length !== undefined && (
                        <span class="soft">
                          {size(length)}, {content_type}
                        </span>
                      )
                    )}
                  </td>
                  <td class="detail">{timestamp !== undefined && <Time at={timestamp} />}</td>
                </>
              )}
              {hasExpiries && <td class="detail">{timestamp !== undefined && <Time at={expires} />}</td>}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

const ShortValue = ({ path, text = "", isSecret = true }: Partial<ShortText> & { path: string }) => (
  <Masked of={path} isSecret={isSecret}>
    <code title={text}>
      <Name>{text}</Name>
    </code>
  </Masked>
);
