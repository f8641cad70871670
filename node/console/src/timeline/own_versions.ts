// The history of a single key, which has more facts than the list of a prefix.
import { userNames } from "../accounts/user_names";
import { ifThere, keyRoute } from "../api/client";
import type { AuditEntry, AuditPage, Revision } from "../api/types";
import { callerOf } from "../cluster/audit_entries";
import { type Identity, may } from "../identity";

export interface OwnVersion extends Revision {
  /** Who wrote it according to the audit log, which also knows writes without a token. */
  caller: string | undefined;
}

const PAGE = 1_000;
/** The entries that a node looks at for one request, by default. */
const SCANNED = 10_000;
/** The history does not wait longer for the log of a member, in milliseconds. */
const PATIENCE = 3_000;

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
  const [names, { members }] = await Promise.all([
    userNames(identity, signal),
    api.json<AuditPage>("api/audit", { query: { limit: 1 }, signal }),
  ]);
  // Only the member that accepted a write has it in its log. Without its answer, the version shows its stored author.
  const logs = await Promise.allSettled(Object.keys(members ?? {}).map((node) => newest(identity, node, key, signal)));
  const entries = logs.flatMap((log) => (log.status === "fulfilled" ? log.value : []));
  return new Map(entries.flatMap(({ uuid, subject }) => (uuid ? [[uuid, callerOf(subject, names)]] : [])));
}

/** The newest entries about a key in one member's log: older ones are rarely about versions that are still there. */
async function newest({ api }: Identity, node: string, key: string, signal: AbortSignal): Promise<AuditEntry[]> {
  const limited = AbortSignal.any([signal, AbortSignal.timeout(PATIENCE)]);
  const { head } = await api.json<AuditPage>("api/audit", { query: { node, limit: 1 }, signal: limited });
  const query = { node, key, from: Math.max(0, head.size - SCANNED), limit: PAGE };
  return (await api.json<AuditPage>("api/audit", { query, signal: limited })).entries;
}
