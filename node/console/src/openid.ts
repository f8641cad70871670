// The way to an issuer of OpenID Connect and back: the authorization code flow with PKCE (RFC 7636).
import { type Api, ApiError } from "./api/client";

export interface Issuer {
  issuer: string;
  authorization_endpoint: string;
  client_id: string;
  scopes: string;
}

/** Kept by the browser while it is at the issuer. */
const LEFT = "kvs-sign-in";

interface Left {
  issuer: string;
  state: string;
  verifier: string;
  /** What was shown before. */
  hash: string;
}

/** This page without what follows `?` and `#`, as it is registered at the issuer. */
const redirectUri = () => new URL(".", location.href).href;

const text = (bytes: Uint8Array) =>
  btoa(String.fromCharCode(...bytes))
    .replaceAll("+", "-")
    .replaceAll("/", "_")
    .replaceAll("=", "");

const random = () => text(crypto.getRandomValues(new Uint8Array(32)));

export async function leaveFor(issuer: Issuer) {
  const left: Left = { issuer: issuer.issuer, state: random(), verifier: random(), hash: location.hash };
  sessionStorage.setItem(LEFT, JSON.stringify(left));
  const hash = new Uint8Array(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(left.verifier)));
  const url = new URL(issuer.authorization_endpoint);
  const query = {
    response_type: "code",
    client_id: issuer.client_id,
    redirect_uri: redirectUri(),
    scope: issuer.scopes,
    state: left.state,
    code_challenge: text(hash),
    code_challenge_method: "S256",
  };
  for (const [name, value] of Object.entries(query)) url.searchParams.set(name, value);
  location.assign(url);
}

const returned = () => new URLSearchParams(location.search);

/** Whether an issuer has sent the browser back. */
export const isReturning = () => returned().has("state") && sessionStorage.getItem(LEFT) !== null;

/** Whether an issuer has sent the browser back for `kvs login`, which alone can use the code. */
export const isForCommand = () => returned().get("state")?.startsWith("cli.") === true;

/** The issuer's code or its refusal. They are removed from the address, which the browser would remember. */
export function takeAnswer(): { code: string | null; refusal: string } {
  const query = returned();
  history.replaceState(null, "", redirectUri());
  return { code: query.get("code"), refusal: refusalIn(query) };
}

const refusalIn = (query: URLSearchParams) =>
  ["error", "error_description"].flatMap((name) => query.get(name) ?? []).join(": ");

/** Changes the issuer's code into a token, and restores the address. */
export async function comeBack(api: Api): Promise<{ token: string; notice?: string }> {
  const left = JSON.parse(sessionStorage.getItem(LEFT) ?? "{}") as Partial<Left>;
  const query = returned();
  sessionStorage.removeItem(LEFT);
  history.replaceState(null, "", redirectUri() + (left.hash ?? ""));
  const code = query.get("code");
  if (query.get("state") !== left.state || code === null) {
    const refusal = refusalIn(query);
    const reason = refusal === "" ? "The issuer's answer was for another tab." : `The issuer says: ${refusal}`;
    throw ApiError.own("Signing in did not work", reason);
  }
  const json = { issuer: left.issuer, code, code_verifier: left.verifier, redirect_uri: redirectUri() };
  return api.json("api/sign-in", { method: "POST", json });
}
