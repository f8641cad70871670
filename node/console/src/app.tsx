// The frame of all pages: who is signed in, and where to go.

import type { ComponentType } from "preact";
import { useCallback, useEffect, useRef, useState } from "preact/hooks";
import type { ApiError } from "./api/client";
import { CutOffBanner } from "./cut_off";
import { type Identity, identify, may, storedToken, storeToken } from "./identity";
import { KeysPage } from "./keys/page";
import { type Place, placeLink, usePlace } from "./router";
import { SignIn, SignInAgain } from "./sign_in";
import { StoreName, useStore } from "./store";
import { PageContext } from "./ui/context";
import { lazy } from "./ui/lazy";
import { Failure, Loading, Name } from "./ui/parts";
import { RETRY_AFTER } from "./ui/resource";

interface Section {
  page: string;
  title: string;
  view: ComponentType<{ place: Place }>;
  isShown: (identity: Identity) => boolean;
}

const SECTIONS: Section[] = [
  { page: "keys", title: "Keys", view: KeysPage, isShown: () => true },
  {
    page: "deployments",
    title: "Deployments",
    view: lazy((views) => views.DeploymentsPage),
    isShown: (identity) => may(identity, "read"),
  },
  {
    page: "conflicts",
    title: "Conflicts",
    view: lazy((views) => views.ConflictsPage),
    isShown: (identity) => may(identity, "read"),
  },
  {
    page: "accounts",
    title: "Access",
    view: lazy((views) => views.AccountsPage),
    isShown: (identity) => identity.who !== null,
  },
  {
    page: "cluster",
    title: "Cluster",
    view: lazy((views) => views.ClusterPage),
    isShown: (identity) => may(identity, "admin:cluster:read"),
  },
  {
    page: "edges",
    title: "Edges",
    view: lazy((views) => views.EdgesPage),
    isShown: (identity) => may(identity, "admin:cluster:read"),
  },
];

const MESSAGE_FOR = 4_000;

export function App() {
  const [identity, setIdentity] = useState<Identity>();
  const [error, setError] = useState<ApiError>();
  // Why the person who has just signed in may lack rights.
  const [notice, setNotice] = useState<string>();
  const signIn = useCallback(async (token: string | null, ofSignIn?: string) => {
    const onSignedOut = (reason: ApiError) => {
      // Requests with an earlier token may still be under way.
      if (storedToken() !== token) return;
      storeToken(null);
      setError(reason);
    };
    try {
      const found = await identify(token, onSignedOut);
      storeToken(token);
      setError(undefined);
      setNotice(ofSignIn);
      setIdentity(found);
    } catch (reason) {
      setError(reason as ApiError);
    }
  }, []);
  useEffect(() => {
    signIn(storedToken());
  }, [signIn]);
  const signOut = () => {
    storeToken(null);
    setIdentity(undefined);
    signIn(null);
  };
  useEffect(() => {
    if (identity !== undefined || !error?.isTemporary) return;
    const timer = setTimeout(() => signIn(storedToken()), RETRY_AFTER);
    return () => clearTimeout(timer);
  }, [identity, error, signIn]);
  if (identity !== undefined) {
    return (
      <>
        {/* What somebody was typing stays when their token expires, but not for another user. */}
        <Frame key={identity.who?.id} identity={identity} notice={notice} signOut={signOut} />
        {error !== undefined && <SignInAgain reason={error} signIn={signIn} />}
      </>
    );
  }
  if (error === undefined) return <Loading />;
  if (error.status === 401) {
    return (
      <main class="center">
        <SignIn reason={error} signIn={signIn} />
      </main>
    );
  }
  return (
    <main class="center">
      <Failure error={error}>
        <button type="button" onClick={() => signIn(storedToken())}>
          Try again
        </button>
      </Failure>
    </main>
  );
}

function Frame({ identity, notice, signOut }: { identity: Identity; notice: string | undefined; signOut: () => void }) {
  const place = usePlace();
  const [message, setMessage] = useState("");
  const timer = useRef<ReturnType<typeof setTimeout>>(undefined);
  const notify = useCallback((text: string) => {
    clearTimeout(timer.current);
    setMessage(text);
    timer.current = setTimeout(() => setMessage(""), MESSAGE_FOR);
  }, []);
  const sections = SECTIONS.filter((section) => section.isShown(identity));
  const section = sections.find((section) => section.page === place.page) ?? sections[0];
  const View = section?.view;
  const store = useStore(identity.api);
  useEffect(() => {
    // The store comes first, since narrow tabs show only the beginning.
    document.title = [store?.name, place.path || section?.title, "KVS"].filter(Boolean).join(" – ");
  }, [store, place.path, section]);
  return (
    <PageContext.Provider value={{ identity, store, notify }}>
      <header class="frame">
        <a class="brand" href={placeLink("keys")}>
          <img src="./icon.svg" alt="" width="22" height="22" /> KVS
        </a>
        {store !== undefined && <StoreName store={store} server={identity.server} />}
        <nav aria-label="Pages">
          {sections.map(({ page, title }) => (
            <a key={page} href={placeLink(page)} aria-current={page === section?.page ? "page" : undefined}>
              {title}
            </a>
          ))}
        </nav>
        <Caller identity={identity} signOut={signOut} />
        <CutOffBanner />
        {notice !== undefined && (
          <p class="sign-in-notice" role="alert">
            You are signed in, but {notice}.
          </p>
        )}
      </header>
      <main>{View !== undefined && <View place={place} />}</main>
      <div class="message" role="status" aria-live="polite">
        {message}
      </div>
    </PageContext.Provider>
  );
}

function Caller({ identity, signOut }: { identity: Identity; signOut: () => void }) {
  const { who, hasToken } = identity;
  if (who === null) {
    return (
      <p class="caller" title="auth_enabled is false: anyone who reaches this node can read and write">
        No sign-in
      </p>
    );
  }
  return (
    <p class="caller">
      {typeof who.user === "string" ? <Name>{who.user}</Name> : "Owner of the node"}
      {hasToken && (
        <button type="button" class="quiet" onClick={signOut}>
          Sign out
        </button>
      )}
    </p>
  );
}
