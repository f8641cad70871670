// One user or group, with everything that can be changed.
import { type ComponentChildren, Fragment } from "preact";
import { useState } from "preact/hooks";
import type { ApiError } from "../api/client";
import type { Group, GroupMember, User } from "../api/types";
import { may } from "../identity";
import { go, placeLink } from "../router";
import { usePage } from "../ui/context";
import { Failure, Loading, Name } from "../ui/parts";
import { useResource } from "../ui/resource";
import { DeleteAccount, EditScopes } from "./account_dialogs";
import { Created } from "./accounts_list";
import { AccountName, Members } from "./members";
import { OperationDialog } from "./operation_parts";
import { type AccountKind, setDisabled } from "./operations";
import { ScopeWords } from "./scope_words";

/** Members of a group that are shown. */
const MEMBERS = 1_000;

export function UserPage({ name }: { name: string }) {
  const { identity } = usePage();
  const path = `api/users/${encodeURIComponent(name)}`;
  const user = useResource(path, (signal) => identity.api.json<User>(path, { signal }));
  if (user.data === undefined) return <Missing kind="user" name={name} error={user.error} />;
  const { scopes, groups, disabled, created } = user.data;
  return (
    <>
      <Heading kind="user" name={name} scopes={scopes} reload={user.reload}>
        <Disable name={name} disabled={disabled} reload={user.reload} />
      </Heading>
      <Failure error={user.error} />
      <div class="card">
        <dl class="facts">
          <dt>State</dt>
          <dd>{disabled ? <span class="badge warn">disabled: all tokens are refused</span> : "enabled"}</dd>
          <dt>Created</dt>
          <dd>
            <Created at={created} />
          </dd>
          <dt>Own scopes</dt>
          <dd>
            <ScopeWords scopes={scopes} />
          </dd>
          {may(identity, "admin:groups:read") && <GroupScopes groups={groups} />}
        </dl>
        {may(identity, "admin:tokens:read") && (
          <p>
            <a href={placeLink("accounts", "tokens", { user: name })}>Tokens of this user</a>
          </p>
        )}
      </div>
      <div class="card">
        <h2>Groups</h2>
        <Members of={{ kind: "user", name }} names={groups} onDone={user.reload} />
      </div>
    </>
  );
}

/** What a user may do because of their groups. */
function GroupScopes({ groups }: { groups: string[] }) {
  const { identity } = usePage();
  const paths = groups.map((group) => `api/groups/${encodeURIComponent(group)}`);
  const { data = [] } = useResource(paths.join(" "), (signal) =>
    Promise.all(paths.map((path) => identity.api.json<Group>(path, { signal }))),
  );
  return data.map(({ id, name, scopes }) => (
    <Fragment key={id}>
      <dt>
        From <AccountName kind="group" name={name} />
      </dt>
      <dd>
        <ScopeWords scopes={scopes} />
      </dd>
    </Fragment>
  ));
}

export function GroupPage({ name }: { name: string }) {
  const { api } = usePage().identity;
  const path = `api/groups/${encodeURIComponent(name)}`;
  const group = useResource(path, (signal) => api.json<Group>(path, { signal }));
  const members = useResource(path, (signal) =>
    api.all<GroupMember>(`${path}/members`, { limit: MEMBERS }, MEMBERS, signal),
  );
  if (group.data === undefined) return <Missing kind="group" name={name} error={group.error} />;
  const { scopes, created } = group.data;
  return (
    <>
      <Heading kind="group" name={name} scopes={scopes} reload={group.reload} />
      <Failure error={group.error} />
      <div class="card">
        <dl class="facts">
          <dt>Created</dt>
          <dd>
            <Created at={created} />
          </dd>
          <dt>Scopes of its members</dt>
          <dd>
            <ScopeWords scopes={scopes} />
          </dd>
        </dl>
      </div>
      <div class="card">
        <h2>Members</h2>
        <Failure error={members.error} />
        {members.data !== undefined && (
          <Members
            of={{ kind: "group", name }}
            names={members.data.items.map((member) => member.name)}
            onDone={members.reload}
          />
        )}
        {members.data?.next && <p class="soft">These are the first {MEMBERS} members.</p>}
      </div>
    </>
  );
}

const listLink = (kind: AccountKind) => placeLink("accounts", kind === "user" ? "" : "groups");

interface MissingProps {
  kind: AccountKind;
  name: string;
  error: ApiError | undefined;
}

function Missing({ kind, name, error }: MissingProps) {
  return (
    <>
      <h1 class="account-name">
        <Name>{name}</Name>
      </h1>
      {error === undefined && <Loading />}
      <Failure error={error}>
        <a href={listLink(kind)}>All {kind}s</a>
      </Failure>
    </>
  );
}

interface HeadingProps {
  kind: AccountKind;
  name: string;
  scopes: string[];
  reload: () => void;
  children?: ComponentChildren;
}

/** The name, and buttons for what the caller may do. */
function Heading({ kind, name, scopes, reload, children }: HeadingProps) {
  const { identity } = usePage();
  const [dialog, setDialog] = useState<"scopes" | "delete">();
  const props = { kind, name, onClose: () => setDialog(undefined) };
  return (
    <>
      <p>
        <a href={listLink(kind)}>← All {kind}s</a>
      </p>
      <div class="row">
        <h1 class="account-name">
          <Name>{name}</Name>
        </h1>
        <span class="end" />
        {may(identity, `admin:${kind}s:update`) && (
          <button type="button" onClick={() => setDialog("scopes")}>
            Change scopes
          </button>
        )}
        {children}
        {may(identity, `admin:${kind}s:delete`) && (
          <button type="button" class="danger" onClick={() => setDialog("delete")}>
            Delete
          </button>
        )}
      </div>
      {dialog === "scopes" && <EditScopes {...props} scopes={scopes} onDone={reload} />}
      {dialog === "delete" && <DeleteAccount {...props} onDone={() => go(listLink(kind))} />}
    </>
  );
}

function Disable({ name, disabled, reload }: { name: string; disabled: boolean; reload: () => void }) {
  const { identity } = usePage();
  const [isOpen, setOpen] = useState(false);
  if (!may(identity, "admin:users:update")) return null;
  const verb = disabled ? "Enable" : "Disable";
  return (
    <>
      <button type="button" onClick={() => setOpen(true)}>
        {verb}
      </button>
      {isOpen && (
        <OperationDialog
          title={`${verb} the user`}
          submit={verb}
          operation={setDisabled(name, !disabled)}
          message={disabled ? "The user was enabled" : "The user was disabled"}
          onDone={reload}
          onClose={() => setOpen(false)}
        >
          <p class="account-name">
            <Name>{name}</Name>
          </p>
          <p>
            {disabled
              ? "Tokens that have not expired are accepted again."
              : "All tokens of this user are refused until the user is enabled again."}
          </p>
        </OperationDialog>
      )}
    </>
  );
}
