// The page from which people copy the issuer's code into `kvs login`.
import { useState } from "preact/hooks";
import { takeAnswer } from "./openid";
import { Copy } from "./ui/parts";

export function LoginCode() {
  const [{ code, refusal }] = useState(takeAnswer);
  return (
    <main class="center">
      <div class="sign-in">
        <h1>
          <img src="./icon.svg" alt="" width="32" height="32" /> KVS
        </h1>
        {code === null ? (
          <p role="alert">Signing in did not work. The issuer says: {refusal || "nothing"}</p>
        ) : (
          <>
            <p>
              Paste this code into your terminal now. <Copy text={code} />
            </p>
            <p>
              <code class="login-code">{code}</code>
            </p>
            <p>
              <strong>
                Paste it only into a <code>kvs login</code> that you have started yourself.
              </strong>{" "}
              If somebody sent you the link to sign in, close this page: with this code, they could act as you.
            </p>
          </>
        )}
      </div>
    </main>
  );
}
