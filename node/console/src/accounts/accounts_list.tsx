// The lists of users and of groups.
import { useState } from "preact/hooks";
import type { Group, User } from "../api/types";
import { may } from "../identity";
import { go } from "../router";
import { usePage } from "../ui/context";
import { PagedTable, usePages } from "../ui/pages";
import { Empty, Time } from "../ui/parts";
import { CreateAccount } from "./account_dialogs";
import { AccountName, accountLink } from "./members";
import { OperationCommand } from "./operation_parts";
import { type AccountKind, listAccounts } from "./operations";
import { ScopeWords } from "./scope_words";

const TITLES = { user: "Users", group: "Groups" };

/** Beside the list, for callers who may create accounts. Those who may not see them afterwards stay where they are. */
function Create({ kind }: { kind: AccountKind }) {
  const { identity } = usePage();
  const [isOpen, setOpen] = useState(false);
  if (!may(identity, `admin:${kind}s:create`)) return null;
  const onDone = (name: string) => {
    if (may(identity, `admin:${kind}s:read`)) go(accountLink(kind, name));
  };
  return (
    <>
      <button type="button" class="primary" onClick={() => setOpen(true)}>
        Create a {kind}
      </button>
      {isOpen && <CreateAccount kind={kind} onDone={onDone} onClose={() => setOpen(false)} />}
    </>
  );
}

export function AccountsList({ kind }: { kind: AccountKind }) {
  const { identity } = usePage();
  const canRead = may(identity, `admin:${kind}s:read`);
  return (
    <>
      <div class="row">
        <h1>{TITLES[kind]}</h1>
        <span class="end" />
        {canRead && <OperationCommand operation={listAccounts(kind)} />}
        <Create kind={kind} />
      </div>
      {canRead && (kind === "user" ? <UsersTable /> : <GroupsTable />)}
    </>
  );
}

function UsersTable() {
  const pages = usePages<User>(listAccounts("user"));
  const row = (user: User) => (
    <tr key={user.id}>
      <td>
        <AccountName kind="user" name={user.name} /> {user.disabled && <span class="badge warn">disabled</span>}
      </td>
      <td data-label="Scopes">
        <ScopeWords scopes={user.scopes} />
      </td>
      <td data-label="Groups">
        <ul class="scope-words">
          {user.groups.map((group) => (
            <li key={group}>
              <AccountName kind="group" name={group} />
            </li>
          ))}
        </ul>
      </td>
      <td data-label="Created">
        <Created at={user.created} />
      </td>
    </tr>
  );
  return (
    <PagedTable
      label="Users"
      pages={pages}
      head={["Name", "Own scopes", "Groups", "Created"]}
      row={row}
      empty={<Empty>There are no users.</Empty>}
    />
  );
}

function GroupsTable() {
  const pages = usePages<Group>(listAccounts("group"));
  const row = (group: Group) => (
    <tr key={group.id}>
      <td>
        <AccountName kind="group" name={group.name} />
      </td>
      <td data-label="Scopes">
        <ScopeWords scopes={group.scopes} />
      </td>
      <td data-label="Created">
        <Created at={group.created} />
      </td>
    </tr>
  );
  return (
    <PagedTable
      label="Groups"
      pages={pages}
      head={["Name", "Scopes of its members", "Created"]}
      row={row}
      empty={<Empty>A group gives scopes to several users at once. There are none yet.</Empty>}
    />
  );
}

/** The first user and group come with the cluster and have no time. */
export const Created = ({ at }: { at: number }) => (at === 0 ? <>with the cluster</> : <Time at={at} />);
