// Who may do what with a key.
import { useState } from "preact/hooks";
import { type Api, ifThere, keyRoute } from "../api/client";
import type { Explanation, Group, Metadata, MetadataPatch, User } from "../api/types";
import { curl, kvs } from "../commands";
import { may } from "../identity";
import { placeLink } from "../router";
import { usePage } from "../ui/context";
import { Field } from "../ui/dialog";
import { Command, Failure, Loading, Name } from "../ui/parts";
import { useAction, useResource } from "../ui/resource";
import { ACTIONS, allows, bit, CLASSES, modeText } from "./modes";
import type { Rights } from "./rights";

interface Props {
  path: string;
  rights: Rights;
}

interface Accounts {
  users: User[];
  groups: Group[];
}

const MOST_ACCOUNTS = 1_000;

async function accountsOf(api: Api, mayUsers: boolean, mayGroups: boolean, signal: AbortSignal): Promise<Accounts> {
  const list = async <T,>(path: string, allowed: boolean) =>
    allowed ? (await api.all<T>(path, { limit: MOST_ACCOUNTS }, MOST_ACCOUNTS, signal)).items : [];
  const [users, groups] = await Promise.all([list<User>("api/users", mayUsers), list<Group>("api/groups", mayGroups)]);
  return { users, groups };
}

export function AccessView({ path, rights }: Props) {
  const { identity } = usePage();
  const isOn = identity.who !== null;
  const metadata = useResource(`metadata of ${path}`, (signal) =>
    ifThere(identity.api.json<Metadata>(keyRoute(path, "_metadata"), { signal })),
  );
  const accounts = useResource("accounts", (signal) =>
    accountsOf(
      identity.api,
      isOn && may(identity, "admin:users:read"),
      isOn && may(identity, "admin:groups:read"),
      signal,
    ),
  );
  if (metadata.data === undefined || accounts.data === undefined) {
    const error = metadata.error ?? accounts.error;
    return error === undefined ? <Loading /> : <Failure error={error} />;
  }
  return (
    <div class="access">
      {!isOn && (
        <p class="advice">This node authenticates nobody (auth_enabled: false), so permissions are not checked.</p>
      )}
      <Permissions
        path={path}
        rights={rights}
        metadata={metadata.data}
        accounts={accounts.data}
        onChange={metadata.reload}
      />
      {isOn && <Explain path={path} users={accounts.data.users} />}
    </div>
  );
}

/** The default of keys without metadata: `cdwr--wr---r`. */
const DEFAULT_MODE = 0xf31;

interface PermissionsProps {
  path: string;
  rights: Rights;
  /** `null` for a folder without any. */
  metadata: Metadata | null;
  accounts: Accounts;
  onChange: () => void;
}

function Permissions({ path, rights, metadata, accounts, onChange }: PermissionsProps) {
  const { identity, notify } = usePage();
  const before = {
    mode: metadata?.mode.bits ?? DEFAULT_MODE,
    owner: metadata?.owner ?? "",
    group: metadata?.group ?? "",
    ttl: metadata?.ttl ?? "",
    acks: metadata?.acks ?? "",
    sites: metadata?.sites ?? "",
  };
  // The draft begins anew with newer metadata.
  const [edited, setEdited] = useState({ of: metadata, draft: before });
  const draft = edited.of === metadata ? edited.draft : before;
  const setDraft = (draft: typeof before) => setEdited({ of: metadata, draft });
  const changes = Object.fromEntries(
    Object.entries(draft)
      .filter(([name, value]) => value !== before[name as keyof typeof before])
      .map(([name, value]) => [name, value === "" ? null : value]),
  ) as MetadataPatch;
  const save = useAction(async () => {
    await identity.api.send(keyRoute(path, "_metadata"), { method: "PATCH", json: changes });
    notify("Saved");
    onChange();
  });
  const lines = () => {
    const request = { url: `${identity.server}/${keyRoute(path, "_metadata")}`, authenticated: identity.who !== null };
    if (Object.keys(changes).length === 0) return { kvs: kvs(identity.server, "stat", [path]), curl: curl(request) };
    const body = JSON.stringify(changes);
    const patch = curl({ ...request, method: "PATCH", headers: ["content-type: application/json"], body });
    // `kvs` has no command that sets these.
    if ("ttl" in changes || "acks" in changes || "sites" in changes) return { curl: patch };
    const owner = "owner" in changes ? draft.owner || "-" : "";
    const group = "group" in changes ? `:${draft.group || "-"}` : "";
    // The mode comes last, since it may take away the permission to change the rest.
    const all = [
      owner + group !== "" && kvs(identity.server, "chown", [owner + group, path]),
      "mode" in changes && kvs(identity.server, "chmod", [modeText(draft.mode), path]),
    ];
    return { kvs: all.filter((line) => line !== false).join(" && "), curl: patch };
  };
  const isFixed = !rights.metadata;
  const inherited = metadata?.governed_by;
  return (
    <form
      class="card"
      onSubmit={(event) => {
        event.preventDefault();
        save.run();
      }}
    >
      <h2>Permissions</h2>
      <p class="soft">
        {typeof inherited !== "string" && "These are the defaults. "}
        {typeof inherited === "string" && inherited !== path && (
          <>
            They come from{" "}
            <a class="key" href={placeLink("keys", inherited, { tab: "access" })}>
              <Name>{inherited}</Name>
            </a>
            .{" "}
          </>
        )}
        What you set here applies to this key and everything below it without permissions of its own.
      </p>
      <div class="scroll">
        <table class="modes">
          <thead>
            <tr>
              <td />
              {ACTIONS.map((action) => (
                <th key={action} scope="col">
                  {action}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {CLASSES.map((of) => (
              <tr key={of}>
                <th scope="row">{of}</th>
                {ACTIONS.map((action) => (
                  <td key={action}>
                    <input
                      type="checkbox"
                      aria-label={`${of} may ${action}`}
                      checked={allows(draft.mode, of, action)}
                      disabled={isFixed}
                      onChange={() => setDraft({ ...draft, mode: draft.mode ^ bit(of, action) })}
                    />
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      <div class="fields">
        <AccountField
          label="Owner"
          accounts={accounts.users}
          value={draft.owner}
          disabled={isFixed}
          onInput={(owner) => setDraft({ ...draft, owner })}
        />
        <AccountField
          label="Group"
          accounts={accounts.groups}
          value={draft.group}
          disabled={isFixed}
          onInput={(group) => setDraft({ ...draft, group })}
        />
        <Field label="Delete new values after" help="Such as 15m or 30d; empty: never">
          <input
            value={draft.ttl}
            disabled={isFixed}
            onInput={(event) => setDraft({ ...draft, ttl: event.currentTarget.value.trim() })}
          />
        </Field>
        <Field
          label="Wait for nodes"
          help="That have a write, before it is acknowledged: a number, majority or all; empty: two if possible"
        >
          <input
            value={draft.acks}
            disabled={isFixed}
            onInput={(event) => setDraft({ ...draft, acks: event.currentTarget.value.trim() })}
          />
        </Field>
        <Field label="Wait for sites" help="The same for sites: a number; empty: one">
          <input
            value={draft.sites}
            disabled={isFixed}
            onInput={(event) => setDraft({ ...draft, sites: event.currentTarget.value.trim() })}
          />
        </Field>
      </div>
      <Failure error={save.error} />
      <div class="row">
        {!isFixed && (
          <button type="submit" class="primary" disabled={Object.keys(changes).length === 0 || save.running}>
            Save
          </button>
        )}
        <Command lines={lines} />
      </div>
    </form>
  );
}

interface AccountFieldProps {
  label: string;
  /** Empty if the caller may not list them: then the id is shown. */
  accounts: { id: string; name: string }[];
  value: string;
  disabled: boolean;
  onInput: (id: string) => void;
}

function AccountField({ label, accounts, value, disabled, onInput }: AccountFieldProps) {
  const isKnown = value === "" || accounts.some(({ id }) => id === value);
  if (accounts.length === 0) {
    return (
      <Field label={label} help="The id of the account">
        <input
          class="key"
          value={value}
          disabled={disabled}
          onInput={(event) => onInput(event.currentTarget.value.trim())}
        />
      </Field>
    );
  }
  return (
    <Field label={label}>
      <select value={value} disabled={disabled} onChange={(event) => onInput(event.currentTarget.value)}>
        <option value="">nobody</option>
        {!isKnown && <option value={value}>{value}</option>}
        {accounts.map(({ id, name }) => (
          <option key={id} value={id}>
            {name}
          </option>
        ))}
      </select>
    </Field>
  );
}

/** Actions that the node explains, with words for them. */
const EXPLAINED = {
  read: "read it",
  write: "write it",
  delete: "delete it",
  create: "create keys below it",
  metadata: "change its permissions",
};

function Verdict({ answer }: { answer: Explanation }) {
  if (answer.allowed) return <span class="badge good">Yes</span>;
  return answer.undecided ? <span class="badge warn">Undecided</span> : <span class="badge bad">No</span>;
}

function Explain({ path, users }: { path: string; users: User[] }) {
  const { identity } = usePage();
  const [user, setUser] = useState("");
  const [action, setAction] = useState<keyof typeof EXPLAINED>("read");
  const answer = useResource(`explain ${path} ${action} ${user}`, (signal) => {
    const query = { key: path, action, user: user === "" ? undefined : user };
    return identity.api.json<Explanation>("api/explain", { query, signal });
  });
  const lines = () => {
    const { search } = identity.api.url("api/explain", { key: path, action, user: user || undefined });
    return {
      kvs: kvs(identity.server, "explain", [action, path], user === "" ? [] : [["--user", user]]),
      curl: curl({ url: `${identity.server}/api/explain${search}`, authenticated: true }),
    };
  };
  return (
    <section class="card">
      <h2>Who may?</h2>
      <div class="row">
        May
        {users.length > 0 ? (
          <select
            class="inline"
            aria-label="User"
            value={user}
            onChange={(event) => setUser(event.currentTarget.value)}
          >
            <option value="">I</option>
            {users.map(({ id, name }) => (
              <option key={id} value={name}>
                {name}
              </option>
            ))}
          </select>
        ) : (
          " I "
        )}
        <select
          class="inline"
          aria-label="Action"
          value={action}
          onChange={(event) => setAction(event.currentTarget.value as typeof action)}
        >
          {Object.entries(EXPLAINED).map(([id, words]) => (
            <option key={id} value={id}>
              {words}
            </option>
          ))}
        </select>
        ?
      </div>
      <Failure error={answer.error} />
      {answer.data !== undefined && (
        <p role="status">
          <Verdict answer={answer.data} /> {answer.data.reason}
        </p>
      )}
      <Command lines={lines} />
    </section>
  );
}
