// Users, groups, tokens and what they permit. Callers see only the sections that they have rights for.
import type { ComponentChildren } from "preact";
import { type Identity, may } from "../identity";
import { type Place, placeLink } from "../router";
import { usePage } from "../ui/context";
import { GroupPage, UserPage } from "./account";
import "./accounts.css";
import { AccountsList } from "./accounts_list";
import { ExplainPage } from "./explain";
import { OwnAccount } from "./own_account";
import { TokensPage } from "./tokens";

interface Section {
  path: string;
  title: string;
  isShown: (identity: Identity) => boolean;
  view: (query: Place["query"]) => ComponentChildren;
}

const mayAny =
  (...rights: string[]) =>
  (identity: Identity) =>
    rights.some((right) => may(identity, right));

const SECTIONS: Section[] = [
  {
    path: "",
    title: "Users",
    isShown: mayAny("admin:users:read", "admin:users:create"),
    view: (query) => {
      const name = query.get("name");
      return name === null ? <AccountsList kind="user" /> : <UserPage key={name} name={name} />;
    },
  },
  {
    path: "groups",
    title: "Groups",
    isShown: mayAny("admin:groups:read", "admin:groups:create"),
    view: (query) => {
      const name = query.get("name");
      return name === null ? <AccountsList kind="group" /> : <GroupPage key={name} name={name} />;
    },
  },
  {
    path: "tokens",
    title: "Tokens",
    isShown: mayAny("admin:tokens:read"),
    view: (query) => <TokensPage user={query.get("user")} />,
  },
  { path: "me", title: "Your account", isShown: () => true, view: () => <OwnAccount /> },
  {
    path: "explain",
    title: "Explain",
    isShown: () => true,
    view: (query) => <ExplainPage key={query.toString()} query={query} />,
  },
];

export function AccountsPage({ place }: { place: Place }) {
  const { identity } = usePage();
  const sections = SECTIONS.filter((section) => section.isShown(identity));
  const section = sections.find(({ path }) => path === place.path) ?? sections[0];
  return (
    <div class="page accounts">
      <nav class="tabs" aria-label="Accounts">
        {sections.map(({ path, title }) => (
          <a key={path} href={placeLink("accounts", path)} aria-current={path === section?.path ? "page" : undefined}>
            {title}
          </a>
        ))}
      </nav>
      {section?.view(place.query)}
    </div>
  );
}
