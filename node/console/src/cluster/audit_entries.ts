// Entries of the audit log, in words.
import type { AuditEntry } from "../api/types";
import { count } from "../ui/parts";

/** Entries in a row that differ only in time and in what they are about. */
export interface Group {
  newest: AuditEntry;
  count: number;
}

/** From entries with the oldest first to groups with the newest first. */
export function groupsOf(entries: AuditEntry[]): Group[] {
  const groups: Group[] = [];
  for (const entry of entries.toReversed()) {
    const last = groups.at(-1);
    if (last !== undefined && sameKind(last.newest) === sameKind(entry)) last.count += 1;
    else groups.push({ newest: entry, count: 1 });
  }
  return groups;
}

const sameKind = ({ event, right, subject, outcome, account, change }: AuditEntry) =>
  JSON.stringify([event, right, subject, outcome, account, change]);

/** Rights are code, between backticks. */
export function eventOf({ event, right, count: failures, uuid, account, change }: AuditEntry): string {
  if (account && change) return `${account.charAt(0).toUpperCase()}${account.slice(1)}: ${change}`;
  switch (event) {
    case "write":
      return "Wrote a key or an account";
    case "delete":
      return "Deleted a key or an account";
    case "metadata":
      return "Changed the owner, mode or lifetime of a key";
    case "denial":
      return `Was denied \`${right}\``;
    case "admin":
      return `Administration with \`${right}\``;
    case "token-use":
      return "Used a token with administrative rights";
    case "login-failures":
      return `${count(failures ?? 1, "request")} with missing or invalid credentials`;
    case "account-applied":
      return "An account was changed on another node";
    case "started":
      return "The node started";
    case "peer-rewrote":
      return `The audit log of node ${uuid} was altered`;
    default:
      return event;
  }
}

/** `names` has users by their id. */
export function callerOf(subject: string, names: Map<string, string>): string {
  const [kind = "", id = ""] = subject.split(/:(.*)/s, 2);
  switch (kind) {
    case "user":
      return names.get(id) ?? `user ${id}`;
    case "peer":
      return names.get(id) ?? `node ${id}`;
    case "address":
      return id === "::" ? "several addresses" : id;
    case "node":
      return "the node itself";
    default:
      return subject;
  }
}
