// Creating a token. It is shown once.
import { useEffect, useRef, useState } from "preact/hooks";
import type { CreatedToken } from "../api/types";
import { may } from "../identity";
import { usePage } from "../ui/context";
import { Field } from "../ui/dialog";
import { Copy, Name, Time } from "../ui/parts";
import { AccountField } from "./members";
import { OperationDialog } from "./operation_parts";
import { createToken, type NewToken } from "./operations";
import { ScopeEditor } from "./scope_editor";

/** A button for a new token, and the token. `user` is whom it is for at first. */
export function CreateToken({ user = "", onDone }: { user?: string | undefined; onDone?: () => void }) {
  const { identity } = usePage();
  const [isOpen, setOpen] = useState(false);
  const [created, setCreated] = useState<CreatedToken>();
  // The owner of the node has no account, and so no token of their own.
  const own = identity.who?.user ?? undefined;
  const forOthers = may(identity, "admin:resources:update");
  if (!may(identity, "admin:tokens:create") || (own === undefined && !forOthers)) return null;
  return (
    <>
      <button type="button" class="primary" onClick={() => setOpen(true)}>
        Create a token
      </button>
      {isOpen && (
        <TokenDialog
          own={own}
          user={forOthers ? user : ""}
          forOthers={forOthers}
          onDone={(token) => {
            setCreated(token);
            onDone?.();
          }}
          onClose={() => setOpen(false)}
        />
      )}
      {created !== undefined && <ShownOnce created={created} onClose={() => setCreated(undefined)} />}
    </>
  );
}

interface Props {
  own: string | undefined;
  user: string;
  forOthers: boolean;
  onDone: (token: CreatedToken) => void;
  onClose: () => void;
}

function TokenDialog({ own, user: first, forOthers, onDone, onClose }: Props) {
  const [user, setUser] = useState(first);
  const [ttl, setTtl] = useState("");
  const [scopes, setScopes] = useState<string[]>();
  const token: NewToken = {
    ...(user === "" ? {} : { user }),
    ...(ttl === "" ? {} : { ttl }),
    ...(scopes === undefined ? {} : { scopes }),
  };
  return (
    <OperationDialog
      title="Create a token"
      submit="Create"
      operation={createToken(token)}
      disabled={(user === "" && own === undefined) || scopes?.length === 0}
      onDone={onDone}
      onClose={onClose}
    >
      {forOthers && <AccountField kind="user" name={user} onChange={setUser} optional={own !== undefined} />}
      <Field label="Lifetime" help="Such as 90m or 30d, or never for an application. Empty: as the node is configured.">
        <input
          value={ttl}
          onInput={(event) => setTtl(event.currentTarget.value.trim())}
          pattern="[1-9][0-9]{0,3}(s|m|h|d)|never"
          title="A number with s, m, h or d, such as 90m, or never"
          autocomplete="off"
        />
      </Field>
      <label class="choice">
        <input
          type="checkbox"
          checked={scopes !== undefined}
          onChange={() => setScopes(scopes === undefined ? [] : undefined)}
        />
        Limit the token to some of the user's scopes
      </label>
      {scopes !== undefined && <ScopeEditor scopes={scopes} onChange={setScopes} />}
    </OperationDialog>
  );
}

function ShownOnce({ created, onClose }: { created: CreatedToken; onClose: () => void }) {
  const heading = useRef<HTMLHeadingElement>(null);
  useEffect(() => heading.current?.focus(), []);
  return (
    <section class="card new-token" aria-labelledby="new-token">
      <h2 id="new-token" ref={heading} tabIndex={-1}>
        Copy the new token now: it is not shown again
      </h2>
      <p>
        For <Name>{created.user ?? ""}</Name>.{" "}
        {created.lasting ? (
          "It lasts until it is revoked."
        ) : (
          <>
            It expires <Time at={created.expires} />.
          </>
        )}
      </p>
      {created.effective_scopes?.length === 0 && <p>It permits nothing now, since it shares no scope with its user.</p>}
      <pre tabIndex={0}>{created.token}</pre>
      <div class="row">
        <Copy text={created.token} label="Copy the token" />
        <button type="button" onClick={onClose}>
          Done
        </button>
      </div>
    </section>
  );
}
