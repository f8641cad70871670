// What the node knows about itself and its cluster, read at one time so that all parts of the page agree.
import { ApiError } from "../api/client";
import type {
  AuditEntry,
  AuditHead,
  AuditPage,
  BackupStatus,
  ClusterStatus,
  Health,
  Member,
  Members,
} from "../api/types";
import { type Identity, may } from "../identity";
import { type Metrics, parseMetrics } from "./metrics";

export interface Snapshot {
  /** When this page read it, in Unix milliseconds. */
  at: number;
  health: Health;
  /** `null` for a node with `clustering_enabled: false`. */
  cluster: ClusterStatus | null;
  members: Member[];
  /** These are `null` if the caller may not read them, or if they are turned off. */
  metrics: Metrics | null;
  backups: BackupStatus | null;
  audit: AuditLog | null;
}

export interface AuditLog {
  head: AuditHead;
  /** The newest ones, oldest first. */
  entries: AuditEntry[];
}

/** Entries of the audit log that are shown. */
const NEWEST = 50;

/** The log counts from 0, and lists begin with the oldest entry. */
export const auditPath = ({ size }: AuditHead) => `api/audit?from=${Math.max(0, size - NEWEST)}`;

/** A node that takes longer than this has a problem that the page must show. */
const TIMEOUT = 10_000;

/** Returns a function that reads the current state. */
export function snapshots(identity: Identity) {
  const { api } = identity;
  // The audit log records refused requests, so what was refused once is not requested again.
  const refused = new Set<string>();

  return async (signal: AbortSignal): Promise<Snapshot> => {
    const call = { signal: AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT)]) };
    const optional = async (path: string): Promise<Response | null> => {
      if (refused.has(path)) return null;
      try {
        return await api.send(path, call);
      } catch (error) {
        if (!(error instanceof ApiError) || error.status === 0) throw error;
        if (error.status === 403 || error.status === 404) refused.add(path);
        return null;
      }
    };
    const optionalJson = async <T>(path: string) => ((await (await optional(path))?.json()) ?? null) as T | null;
    const newestAudit = async (): Promise<AuditLog | null> => {
      const head = await optionalJson<AuditHead>("api/audit/head");
      const page = head && (await optionalJson<AuditPage>(auditPath(head)));
      return page && { head, entries: page.entries };
    };
    const [health, cluster, members, metrics, backups, audit] = await Promise.all([
      api.json<Health>("health", call),
      api.json<ClusterStatus>("cluster", call).catch(nullIfSwitchedOff),
      optionalJson<Members>("members/"),
      optional("metrics"),
      may(identity, "admin:backups:read") ? optionalJson<BackupStatus>("api/backup/status") : null,
      may(identity, "admin:audit:read") ? newestAudit() : null,
    ]);
    return {
      at: Date.now(),
      health,
      cluster,
      members: members?.members ?? [],
      metrics: metrics && parseMetrics(await metrics.text()),
      backups,
      audit,
    };
  };
}

function nullIfSwitchedOff(error: unknown): null {
  if (error instanceof ApiError && error.type === "switched-off") return null;
  throw error;
}

/**
 * Whether the caller may use a route for administrators. Without authentication, that depends on the machine that they
 * are on, and the node's answer about backups tells.
 */
export const mayAdminister = (identity: Identity, right: string, snapshot: Snapshot) =>
  may(identity, right) && (identity.who !== null || snapshot.backups !== null);
