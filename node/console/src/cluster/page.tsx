// "Is my cluster well, and if not, what do I do?"

import { useMemo } from "preact/hooks";
import type { ApiError } from "../api/client";
import type { Health } from "../api/types";
import { usePage } from "../ui/context";
import { Failure, Loading, Time } from "../ui/parts";
import { useRefresh, useResource } from "../ui/resource";
import { Actions } from "./actions";
import { AuditList } from "./audit";
import { BackupList } from "./backups";
import { Charts } from "./charts";
import { type Snapshot, snapshots } from "./data";
import { Machine } from "./machine";
import { NodeTable } from "./node_table";
import { nodesOf } from "./nodes";
import { PurgeStatus } from "./purge_status";
import { Sites } from "./sites";
import { ProblemList, Summary } from "./summary";
import "./cluster.css";

const REFRESH = 5_000;

export function ClusterPage() {
  const { identity } = usePage();
  const load = useMemo(() => snapshots(identity), [identity]);
  const resource = useResource("cluster", load);
  const { data: snapshot, error, reload } = resource;
  useRefresh(resource, REFRESH);
  return (
    <div class="page cluster">
      {snapshot === undefined && error === undefined && (
        <>
          <h1>Cluster</h1>
          <Loading />
        </>
      )}
      {error !== undefined && <Unknown error={error} last={snapshot?.at} />}
      {snapshot !== undefined && error === undefined && <Summary snapshot={snapshot} />}
      {snapshot !== undefined && <Details snapshot={snapshot} reload={reload} />}
    </div>
  );
}

/** `last` is when the rest of the page was read. */
function Unknown({ error, last }: { error: ApiError; last: number | undefined }) {
  // A node whose disk or replication hangs still reports its problems.
  const { api } = usePage().identity;
  const health = useResource("health", (signal) => api.json<Health>("health", { signal }));
  useRefresh(health, REFRESH);
  return (
    <section class="card summary critical" aria-label="Summary">
      <h1>The state of the cluster is unknown.</h1>
      <Failure error={error} />
      {health.error === undefined && <ProblemList problems={health.data?.problems ?? []} />}
      {last !== undefined && (
        <p>
          The rest of this page is from <Time at={last} />. Another node shows the same page.
        </p>
      )}
    </section>
  );
}

function Details({ snapshot, reload }: { snapshot: Snapshot; reload: () => void }) {
  return (
    <>
      <Charts snapshot={snapshot} />
      <Sites snapshot={snapshot} />
      <NodeTable snapshot={snapshot} />
      <Actions snapshot={snapshot} reload={reload} />
      <div class="columns">
        <PurgeStatus snapshot={snapshot} />
        {snapshot.metrics !== null && <Machine metrics={snapshot.metrics} snapshot={snapshot} />}
      </div>
      {snapshot.backups !== null && <BackupList status={snapshot.backups} reload={reload} />}
      {snapshot.audit !== null && <AuditList log={snapshot.audit} nodes={nodesOf(snapshot)} />}
    </>
  );
}
