// Dialogs that users and groups have in common.
import { useState } from "preact/hooks";
import { Field } from "../ui/dialog";
import { Copy, Name } from "../ui/parts";
import { OperationDialog } from "./operation_parts";
import { type AccountKind, changeScopes, createAccount, deleteAccount } from "./operations";
import { ScopeEditor } from "./scope_editor";

interface Props {
  kind: AccountKind;
  onDone: () => void;
  onClose: () => void;
}

export function CreateAccount({ kind, onDone, onClose }: Omit<Props, "onDone"> & { onDone: (name: string) => void }) {
  const [name, setName] = useState("");
  const [scopes, setScopes] = useState<string[]>([]);
  return (
    <OperationDialog
      title={`Create a ${kind}`}
      submit="Create"
      operation={createAccount(kind, name, scopes)}
      message={`The ${kind} was created`}
      disabled={name === ""}
      onDone={() => onDone(name)}
      onClose={onClose}
    >
      <Field label="Name" help="A user of an identity provider has its prefix, as in corp:ann@example.org.">
        <input value={name} onInput={(event) => setName(event.currentTarget.value)} autocomplete="off" required />
      </Field>
      <ScopeEditor scopes={scopes} onChange={setScopes} />
    </OperationDialog>
  );
}

export function EditScopes({ kind, name, scopes: old, ...props }: Props & { name: string; scopes: string[] }) {
  const [scopes, setScopes] = useState(old);
  return (
    <OperationDialog
      title={`Scopes of the ${kind}`}
      submit="Save"
      operation={changeScopes(kind, name, scopes)}
      message="The scopes were changed"
      {...props}
    >
      <p class="account-name">
        <Name>{name}</Name>
      </p>
      <ScopeEditor scopes={scopes} onChange={setScopes} />
    </OperationDialog>
  );
}

const LOSS: Record<AccountKind, string> = {
  user: "All tokens of this user are revoked. Keys that they own stay, and a new user with the same name does not own them.",
  group: "Its members lose the scopes that they have only from this group.",
};

export function DeleteAccount({ kind, name, ...props }: Props & { name: string }) {
  const [typed, setTyped] = useState("");
  return (
    <OperationDialog
      title={`Delete the ${kind}`}
      submit="Delete"
      danger
      operation={deleteAccount(kind, name)}
      message={`The ${kind} was deleted`}
      disabled={typed !== name}
      {...props}
    >
      <p class="account-name">
        <strong>
          <Name>{name}</Name>
        </strong>
      </p>
      <p>{LOSS[kind]} This cannot be undone.</p>
      <Field label={`Name of the ${kind}, to confirm`}>
        <input value={typed} onInput={(event) => setTyped(event.currentTarget.value)} autocomplete="off" />
      </Field>
      <Copy text={name} label="Copy the name" />
    </OperationDialog>
  );
}
