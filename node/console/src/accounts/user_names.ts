// Names of users, for places where the node has only ids.
import type { User } from "../api/types";
import { type Identity, may } from "../identity";

/** More names are not worth the time: others are shown by their id. */
const MOST = 1_000;

/** Names by id. Those who may not list users know at least their own name. */
export async function userNames(identity: Identity, signal: AbortSignal): Promise<Map<string, string>> {
  const { api, who } = identity;
  if (who === null) return new Map();
  const own: [string, string][] = who.id && who.user ? [[who.id, who.user]] : [];
  if (!may(identity, "admin:users:read")) return new Map(own);
  const { items } = await api.all<User>("api/users", { limit: MOST }, MOST, signal);
  return new Map([...items.map((user): [string, string] => [user.id, user.name]), ...own]);
}
