// The history of a single key, which has more facts than the list of a prefix.
import { userNames } from "../accounts/user_names";
import { ifThere, keyRoute } from "../api/client";
import type { AuditHead, AuditPage, Revision } from "../api/types";
import { callerOf } from "../cluster/audit_entries";
import { type Identity, may } from "../identity";

export interface OwnVersion extends Revision {
  /** Who wrote it according to the audit log, which also knows writes without a token. */
  caller: string | undefined;
}

const PAGE = 1_000;

/** Returns the versions by their ids, newest first. */
export async function ownVersions(identity: Identity, key: string, signal: AbortSignal) {
  const [history, callers] = await Promise.all([
    ifThere(identity.api.all<Revision>(keyRoute(key, "_history"), { limit: PAGE }, PAGE, signal)),
    may(identity, "admin:audit:read") ? callersOf(identity, key, signal).catch(() => undefined) : undefined,
  ]);
  return new Map<string, OwnVersion>(
    history?.items.map((version) => [version.uuid, { ...version, caller: callers?.get(version.uuid) }]),
  );
}

async function callersOf(identity: Identity, key: string, signal: AbortSignal): Promise<Map<string, string>> {
  const { api } = identity;
  const [names, head] = await Promise.all([
    userNames(identity, signal),
    api.json<AuditHead>("api/audit/head", { signal }),
  ]);
  // The newest entries: older ones are rarely about versions that are still there.
  const query = { key, from: Math.max(0, head.size - 100 * PAGE), limit: PAGE };
  const page: AuditPage = await api.json("api/audit", { query, signal });
  return new Map(page.entries.flatMap(({ uuid, subject }) => (uuid ? [[uuid, callerOf(subject, names)]] : [])));
}
