// Writes that lost against concurrent ones, with a way to put them back.
import { useState } from "preact/hooks";
import { accountLink } from "../accounts/members";
import { type ApiError, ifThere, keyRoute } from "../api/client";
import type { Conflict } from "../api/types";
import { curlPages, kvs } from "../commands";
import { isSecretValue } from "../differences/field_list";
import { type Place, placeLink } from "../router";
import { usePage } from "../ui/context";
import { Command, Empty, Failure, Loading, Name, Time } from "../ui/parts";
import { useResource } from "../ui/resource";
import { Masked } from "../ui/secret";
import "./keys.css";
import { ACTIONS_TITLE, Table } from "../ui/table";
import { DeleteKey } from "./dialogs";
import { RestoreVersion } from "./restore";
import { readValue, type Value } from "./value";

/** Conflicts that are shown at first. Each "Show more" doubles them. */
const PAGE = 100;

export function ConflictsPage({ place }: { place: Place }) {
  const { identity, notify } = usePage();
  const [chosen, setChosen] = useState<{ conflict: Conflict; now: Value | null }>();
  const [most, setMost] = useState(PAGE);
  const conflicts = useResource(`conflicts ${place.path}`, (signal) =>
    identity.api.all<Conflict>(keyRoute(place.path, "_conflicts"), { limit: PAGE }, most, signal),
  );
  const { items = [], next } = conflicts.data ?? {};
  const showMore = () => {
    setMost(2 * most);
    conflicts.reload();
  };
  const [failure, setFailure] = useState<ApiError>();
  const choose = (conflict: Conflict) => {
    setFailure(undefined);
    ifThere(readValue(identity.api, conflict.key)).then((now) => {
      if (now === null && isDelete(conflict)) notify("This key is deleted");
      else setChosen({ conflict, now });
    }, setFailure);
  };
  const close = () => setChosen(undefined);
  const done = () => {
    close();
    conflicts.reload();
  };
  const lines = () => ({
    kvs: kvs(identity.server, "conflicts", place.path === "" ? [] : [place.path]),
    curl: curlPages({
      url: `${identity.server}/${keyRoute(place.path, "_conflicts")}`,
      authenticated: identity.who !== null,
    }),
  });
  return (
    <div class="page">
      <h1>Conflicts</h1>
      <p class="soft">
        Two writes of a key conflict if they reach different nodes before either knows the other. The later one stays.
        The others are listed here for 7 days, so that nothing is lost unseen. So are two changes of the same setting of
        a key, user or group.
      </p>
      <Failure error={conflicts.error ?? failure} />
      {conflicts.data === undefined && conflicts.error === undefined && <Loading />}
      {conflicts.data !== undefined && items.length === 0 && <Empty>No write was lost to a conflict.</Empty>}
      {items.length > 0 && (
        <div class="card scroll conflicts">
          <Table class="stack" head={["Key", "Lost", "Won", ACTIONS_TITLE]}>
            {items.map((conflict) => (
              <tr key={conflict.lost.uuid + (pageOfField(conflict) === null ? "" : JSON.stringify(conflict.lost.data))}>
                <td class="key">
                  <a href={pageOfField(conflict) ?? placeLink("keys", conflict.key)}>
                    <Name>{conflict.key}</Name>
                  </a>
                </td>
                <td data-label="Lost">
                  <Side path={conflict.key} version={conflict.lost} />
                </td>
                <td data-label="Won">
                  <Side path={conflict.key} version={conflict.winner} />
                </td>
                <td class="actions">
                  {pageOfField(conflict) === null && (
                    <button type="button" onClick={() => choose(conflict)}>
                      {isDelete(conflict) ? "Delete…" : "Compare and restore…"}
                    </button>
                  )}
                </td>
              </tr>
            ))}
          </Table>
        </div>
      )}
      {typeof next === "string" && (
        <button type="button" onClick={showMore}>
          Show more
        </button>
      )}
      <Command lines={lines} />
      {chosen !== undefined &&
        (chosen.now !== null && isDelete(chosen.conflict) ? (
          <DeleteKey path={chosen.conflict.key} uuid={chosen.now.uuid} onClose={close} onDone={done} />
        ) : (
          <RestoreVersion
            path={chosen.conflict.key}
            version={chosen.conflict.lost.uuid}
            now={chosen.now}
            onClose={close}
            onDone={done}
          />
        ))}
    </div>
  );
}

/** Whether a delete lost. There is no value to restore then, but the key can be deleted again. */
const isDelete = ({ lost }: Conflict) => lost.op === "delete";

/** The page on which a field of metadata or of an account is changed; `null` for the conflict of a value. */
function pageOfField({ key }: Conflict): string | null {
  const [, kind, name] = /^\/api\/(user|group)s\/(.+?)(?:\/members\/.*)?$/.exec(key) ?? [];
  if (name !== undefined) return accountLink(kind === "user" ? "user" : "group", name);
  return key.endsWith("/_metadata") ? placeLink("keys", key.slice(0, -"/_metadata".length), { tab: "access" }) : null;
}

const EXCERPT = 60;

function Side({ path, version }: { path: string; version: Conflict["lost"] }) {
  const text = version.data === undefined ? version.content_type : JSON.stringify(version.data);
  const { data: isSecret = true } = useResource(`${path} ${text}`, () =>
    isSecretValue(path, { bytes: new TextEncoder().encode(text ?? ""), contentType: "application/json" }, ""),
  );
  return (
    <div>
      {version.op === "delete" && "a delete"}
      {!version.op && "a value that is no longer kept"}
      {version.op === "put" && typeof text === "string" && (
        <Masked of={path} isSecret={version.data !== undefined && isSecret}>
          <code>
            <Name>{text.length > EXCERPT ? `${text.slice(0, EXCERPT)}…` : text}</Name>
          </code>
        </Masked>
      )}
      <br />
      <span class="soft">
        <Time at={version.timestamp} />
      </span>
    </div>
  );
}
