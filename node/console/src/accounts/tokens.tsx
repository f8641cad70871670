// The tokens of all users, or of one. The node stores only their ids.
import { useState } from "preact/hooks";
import type { RevokedTokens, Token } from "../api/types";
import { may } from "../identity";
import { placeLink } from "../router";
import { usePage } from "../ui/context";
import { PagedTable, usePages } from "../ui/pages";
import { Empty, Failure, Name, Time } from "../ui/parts";
import { useResource } from "../ui/resource";
import { AccountName } from "./members";
import { CreateToken } from "./new_token";
import { OperationCommand, OperationDialog } from "./operation_parts";
import { listTokens, revokeToken, send } from "./operations";
import { ScopeWords } from "./scope_words";

const expiry = (token: Token) => (token.lasting ? null : token.expires);

export function TokensPage({ user }: { user: string | null }) {
  const { identity } = usePage();
  const [revoked, setRevoked] = useState<Token>();
  const pages = usePages<Token>(listTokens(user));
  const canRevoke = may(identity, "admin:tokens:revoke");
  const row = (token: Token) => (
    <tr key={token.id}>
      <td>
        {typeof token.user === "string" ? (
          <AccountName kind="user" name={token.user} />
        ) : (
          <span class="soft">deleted user</span>
        )}{" "}
        {token.id === identity.who?.token && <span class="badge good">this session</span>}
      </td>
      <td data-label="Scopes">
        <ScopeWords scopes={token.effective_scopes ?? token.scopes} />
      </td>
      <td data-label="Created">
        <Time at={token.issued} />
      </td>
      <td data-label="Expires">
        <Time at={expiry(token)} />
      </td>
      <td data-label="Last used">
        {typeof token.last_used === "number" ? <Time at={token.last_used} /> : <span class="soft">not recorded</span>}
      </td>
      <td data-label="ID">
        <code title={token.id}>{token.id.slice(0, 8)}</code>
      </td>
      {canRevoke && (
        <td>
          <button type="button" class="quiet" aria-label={`Revoke ${token.id}`} onClick={() => setRevoked(token)}>
            Revoke
          </button>
        </td>
      )}
    </tr>
  );
  return (
    <>
      <div class="row">
        <h1>Tokens</h1>
        <span class="end" />
        <OperationCommand operation={listTokens(user)} />
        <CreateToken key={user} user={user ?? undefined} onDone={pages.reload} />
      </div>
      {user !== null && (
        <p class="account-name">
          Only of <Name>{user}</Name>. <a href={placeLink("accounts", "tokens")}>Show all</a>
        </p>
      )}
      <PagedTable
        label="Tokens"
        pages={pages}
        head={["User", "Scopes", "Created", "Expires", "Last used", "ID", ...(canRevoke ? ["Revoke"] : [])]}
        row={row}
        empty={<Empty>There are no valid tokens.</Empty>}
      />
      {revoked !== undefined && <Revoke token={revoked} onDone={pages.reload} onClose={() => setRevoked(undefined)} />}
    </>
  );
}

function Revoke({ token, ...props }: { token: Token; onDone: () => void; onClose: () => void }) {
  const { identity } = usePage();
  const isOwn = token.id === identity.who?.token;
  const operation = revokeToken(token.id);
  const preview = useResource(token.id, (signal) =>
    send<RevokedTokens>(identity.api, { ...operation, query: { dry_run: "true" } }, signal),
  );
  const descendants = preview.data?.descendants ?? [];
  return (
    <OperationDialog
      title="Revoke the token"
      submit="Revoke"
      danger
      operation={operation}
      disabled={preview.loading}
      message="The token was revoked"
      {...props}
    >
      {typeof token.user === "string" && (
        <p class="account-name">
          Token of <Name>{token.user}</Name>. Expires: <Time at={expiry(token)} />.
        </p>
      )}
      <p>
        {isOwn
          ? "You use this token now, so you will be signed out."
          : "This node refuses it at once, others within seconds."}
      </p>
      <Failure error={preview.error} />
      {descendants.length > 0 && (
        <>
          <p>These credentials descend from it, and end too:</p>
          <ul>
            {descendants.map(({ id, kind, user }) => (
              <li key={id} class="account-name">
                {kind === "token" || kind === "invitation" ? `${kind} of` : kind} <Name>{user}</Name>
              </li>
            ))}
          </ul>
        </>
      )}
    </OperationDialog>
  );
}
