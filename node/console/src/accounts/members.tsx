// Who is in which group: a list with buttons to add and remove, for a user and for a group.
import { useState } from "preact/hooks";
import { may } from "../identity";
import { placeLink } from "../router";
import { usePage } from "../ui/context";
import { Field } from "../ui/dialog";
import { Name } from "../ui/parts";
import { useResource } from "../ui/resource";
import { OperationDialog } from "./operation_parts";
import { type AccountKind, listAccounts, type Operation, setMember } from "./operations";

interface Props {
  /** The account that the page is about, and the kind of the others. */
  of: { kind: AccountKind; name: string };
  names: string[];
  onDone: () => void;
}

const operationFor = ({ kind, name }: Props["of"], other: string, isMember: boolean): Operation =>
  kind === "group" ? setMember(name, other, isMember) : setMember(other, name, isMember);

const otherKind = (kind: AccountKind): AccountKind => (kind === "user" ? "group" : "user");

export const accountLink = (kind: AccountKind, name: string) =>
  placeLink("accounts", kind === "user" ? "" : "groups", { name });

/** The name of an account, with a link if the caller may see it. */
export function AccountName({ kind, name }: { kind: AccountKind; name: string }) {
  const { identity } = usePage();
  const shown = <Name>{name}</Name>;
  if (!may(identity, `admin:${kind}s:read`)) return <span class="account-name">{shown}</span>;
  return (
    <a class="account-name" href={accountLink(kind, name)}>
      {shown}
    </a>
  );
}

export function Members({ of, names, onDone }: Props) {
  const { identity } = usePage();
  const [dialog, setDialog] = useState<{ remove: string } | "add">();
  const kind = otherKind(of.kind);
  const canChange = may(identity, "admin:groups:update");
  const close = () => setDialog(undefined);
  return (
    <>
      {names.length === 0 ? (
        <p class="soft">{kind === "group" ? "In no group" : "No members"}</p>
      ) : (
        <ul class="members">
          {names.map((name) => (
            <li key={name}>
              <AccountName kind={kind} name={name} />
              {canChange && (
                <button
                  type="button"
                  class="quiet"
                  aria-label={`Remove ${name}`}
                  onClick={() => setDialog({ remove: name })}
                >
                  Remove
                </button>
              )}
            </li>
          ))}
        </ul>
      )}
      {canChange && (
        <button type="button" onClick={() => setDialog("add")}>
          {kind === "group" ? "Add to a group" : "Add a member"}
        </button>
      )}
      {dialog === "add" && <AddMember of={of} names={names} onDone={onDone} onClose={close} />}
      {typeof dialog === "object" && (
        <OperationDialog
          title={kind === "group" ? "Remove from the group" : "Remove the member"}
          submit="Remove"
          operation={operationFor(of, dialog.remove, false)}
          message={kind === "group" ? "Removed from the group" : "The member was removed"}
          onDone={onDone}
          onClose={close}
        >
          <p class="account-name">
            <Name>{dialog.remove}</Name>
          </p>
        </OperationDialog>
      )}
    </>
  );
}

function AddMember({ of, names, onDone, onClose }: Props & { onClose: () => void }) {
  const [name, setName] = useState("");
  const kind = otherKind(of.kind);
  return (
    <OperationDialog
      title={kind === "group" ? "Add to a group" : "Add a member"}
      submit="Add"
      operation={operationFor(of, name, true)}
      message={kind === "group" ? "Added to the group" : "The member was added"}
      disabled={name === ""}
      onDone={onDone}
      onClose={onClose}
    >
      <AccountField kind={kind} name={name} onChange={setName} without={names} />
    </OperationDialog>
  );
}

/** Names that are suggested at a time, and those that suggestions are chosen from. */
const SUGGESTED = 6;
const KNOWN = 1_000;

interface AccountFieldProps {
  kind: AccountKind;
  name: string;
  onChange: (name: string) => void;
  without?: string[];
  /** Whether the field may be empty, which means the caller. */
  optional?: boolean;
}

/** A field for a name, with names of accounts that contain what was typed. */
export function AccountField({ kind, name, onChange, without = [], optional = false }: AccountFieldProps) {
  const { identity } = usePage();
  const canRead = may(identity, `admin:${kind}s:read`);
  const { data } = useResource(`${kind} ${canRead}`, async (signal) => {
    if (!canRead) return [];
    const page = await identity.api.all<{ name: string }>(listAccounts(kind).path, { limit: KNOWN }, KNOWN, signal);
    return page.items.map((account) => account.name);
  });
  const typed = name.toLowerCase();
  const matches = (data ?? []).filter((known) => known.toLowerCase().includes(typed) && !without.includes(known));
  return (
    <>
      <Field label={kind === "user" ? "User" : "Group"} help={optional ? "Empty: yourself." : undefined}>
        <input value={name} onInput={(event) => onChange(event.currentTarget.value)} autocomplete="off" />
      </Field>
      {(name !== "" || !optional) && matches.length > 0 && !matches.includes(name) && (
        <ul class="suggestions" aria-label="Suggestions">
          {matches.slice(0, SUGGESTED).map((match) => (
            <li key={match}>
              <button type="button" class="quiet" onClick={() => onChange(match)}>
                <Name>{match}</Name>
              </button>
            </li>
          ))}
        </ul>
      )}
    </>
  );
}
