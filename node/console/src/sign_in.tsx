// Signing in: with a token of this store, or at an issuer of OpenID Connect.
import { useEffect, useRef, useState } from "preact/hooks";
import { Api, type ApiError } from "./api/client";
import { base } from "./identity";
import { comeBack, type Issuer, isReturning, leaveFor } from "./openid";
import { Field } from "./ui/dialog";
import { Failure, Loading } from "./ui/parts";
import { useAction, useResource } from "./ui/resource";

interface Props {
  reason: ApiError;
  signIn: (token: string, notice?: string) => Promise<void>;
}

export function SignIn({ reason, signIn }: Props) {
  const [token, setToken] = useState("");
  const api = new Api(base(), null);
  const issuers = useResource("issuers", (signal) => api.json<{ issuers: Issuer[] }>("api/sign-in", { signal }));
  const returning = useAction(async () => {
    const { token, notice } = await comeBack(api);
    await signIn(token, notice);
  });
  const [returns] = useState(isReturning);
  useEffect(() => {
    if (returns) returning.run();
  }, [returns, returning.run]);
  const submit = (event: Event) => {
    event.preventDefault();
    signIn(token.trim().replace(/^Bearer\s+/i, ""));
  };
  if (returning.running) return <Loading />;
  return (
    <form class="sign-in" onSubmit={submit}>
      <h1>
        <img src="./icon.svg" alt="" width="32" height="32" /> KVS
      </h1>
      <Failure error={returning.error ?? (reason.type === "credentials-missing" ? undefined : reason)} />
      {issuers.data?.issuers.map((issuer) => (
        <button type="button" class="primary" key={issuer.issuer} onClick={() => leaveFor(issuer)}>
          Sign in with {new URL(issuer.issuer).host}
        </button>
      ))}
      <Field label="Token" help="It is forgotten when this tab is closed.">
        <input
          type="password"
          name="token"
          value={token}
          onInput={(event) => setToken(event.currentTarget.value)}
          autocomplete="off"
          required
        />
      </Field>
      <button type="submit" class="primary">
        Sign in
      </button>
      <details>
        <summary>Where do I get a token?</summary>
        <p>
          On the machine of the node, <code>kvs ui</code> opens this page already signed in, and{" "}
          <code>kvs token create --root</code> prints a token.
        </p>
        <p>
          Elsewhere, ask an administrator for one: <code>kvs token create --user NAME</code>.
        </p>
      </details>
    </form>
  );
}

/** In front of the page, for a token that has expired or was revoked meanwhile. */
export function SignInAgain(props: Props) {
  const dialog = useRef<HTMLDialogElement>(null);
  const show = () => dialog.current?.showModal();
  useEffect(() => show(), []);
  return (
    // Escape closes dialogs, but behind this one nothing works.
    <dialog ref={dialog} class="again" aria-label="Sign in" onClose={show}>
      <SignIn {...props} />
    </dialog>
  );
}
