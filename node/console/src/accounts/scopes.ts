// What scopes permit, and which boxes a form has for them. `docs/reference/permissions.md` describes them.

/** Rights for keys. Their scopes can be limited to a key and everything below it. */
export const KEY_RIGHTS = ["read", "write", "delete"] as const;

export const EVERYTHING = "*";

export const ALL_ADMINISTRATION = "admin:*";

interface Area {
  /** The middle part of the scopes, as in `admin:users:read`. */
  area: string;
  title: string;
  help: string;
  rights: string[];
}

export const AREAS: Area[] = [
  {
    area: "users",
    title: "Users",
    help: "The accounts of people and applications.",
    rights: ["read", "create", "update", "delete"],
  },
  {
    area: "groups",
    title: "Groups",
    help: "Groups, their scopes and their members.",
    rights: ["read", "create", "update", "delete"],
  },
  {
    area: "tokens",
    title: "Tokens",
    help: "Applications that renew their own token need “create”.",
    rights: ["read", "create", "revoke"],
  },
  {
    area: "resources",
    title: "Keys of others",
    help: "Read or change keys whatever their modes permit, and change their owners.",
    rights: ["read", "update"],
  },
  {
    area: "cluster",
    title: "Cluster",
    help: "See the state of the nodes; make them read-only, drain or remove them.",
    rights: ["read", "update"],
  },
  {
    area: "backups",
    title: "Backups",
    help: "Backups contain all keys and accounts.",
    rights: ["read", "create", "download", "delete"],
  },
  { area: "audit", title: "Audit log", help: "Who changed what, and what was denied.", rights: ["read"] },
];

export interface Scope {
  right: string;
  /** The key that the scope is limited to, with everything below it; `null` for all keys. */
  prefix: string | null;
}

export function parseScope(text: string): Scope {
  const limited = /^(read|write|delete|admin:resources:(?:read|update)):(.+)$/s.exec(text);
  return { right: limited?.[1] ?? text, prefix: limited?.[2] ?? null };
}

export const formatScope = ({ right, prefix }: Scope) => (prefix === null ? right : `${right}:${prefix}`);

/** Whether whoever has the scope `held` can do all that `wanted` permits. */
export function covers(held: string, wanted: string): boolean {
  const [outer, inner] = [parseScope(held), parseScope(wanted)];
  if (outer.right === EVERYTHING) return true;
  if (outer.right.endsWith(":*")) return inner.right.startsWith(outer.right.slice(0, -1));
  if (outer.right !== inner.right) return false;
  return outer.prefix === null || inner.prefix === outer.prefix || !!inner.prefix?.startsWith(`${outer.prefix}/`);
}

/** Whether there is a box for this scope in the form. */
export function hasBox(scope: string): boolean {
  if (scope === EVERYTHING || scope === ALL_ADMINISTRATION) return true;
  const { right } = parseScope(scope);
  if ((KEY_RIGHTS as readonly string[]).includes(right)) return true;
  return AREAS.some(({ area, rights }) => [...rights, "*"].some((right) => scope === `admin:${area}:${right}`));
}

/** Part of a description of scopes, such as “Read and write” with the prefix `home`. */
export interface Phrase {
  text: string;
  prefix?: string;
  /** A scope that this page has no words for. */
  scope?: string;
}

const capital = (text: string) => text.charAt(0).toUpperCase() + text.slice(1);

const list = new Intl.ListFormat("en");

/** What scopes permit, in words. Rights for the same keys, or for the same area, are one phrase. */
export function describeScopes(scopes: string[]): Phrase[] {
  if (scopes.includes(EVERYTHING)) return [{ text: "Everything" }];
  const phrases: Phrase[] = [];
  const parsed = scopes.map(parseScope);
  for (const prefix of new Set(parsed.map(({ prefix }) => prefix))) {
    const rights = KEY_RIGHTS.filter((right) =>
      parsed.some((scope) => scope.right === right && scope.prefix === prefix),
    );
    if (rights.length === 0) continue;
    const words = capital(list.format(rights));
    phrases.push(prefix === null ? { text: `${words} all keys` } : { text: words, prefix });
  }
  if (scopes.includes(ALL_ADMINISTRATION)) phrases.push({ text: "All administration" });
  for (const { area, title, rights } of AREAS) {
    const held = rights.filter((right) => scopes.includes(`admin:${area}:${right}`));
    if (scopes.includes(`admin:${area}:*`)) phrases.push({ text: `${title}: everything` });
    else if (held.length > 0) phrases.push({ text: `${title}: ${list.format(held)}` });
  }
  for (const scope of scopes) if (!hasBox(scope)) phrases.push({ text: "Scope", scope });
  return phrases;
}
