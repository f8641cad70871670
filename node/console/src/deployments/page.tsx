// What is deployed where, and how two environments differ.
import { useState } from "preact/hooks";
import { currentDeployments } from "../api/deployments";
import type { Deployment } from "../api/types";
import { type Place, placeLink } from "../router";
import { Comparison } from "../scans/comparison";
import { useApi } from "../ui/context";
import { Field } from "../ui/dialog";
import { count, Empty, Failure, Loading } from "../ui/parts";
import { type Resource, useRefresh, useResource } from "../ui/resource";
import { DeploymentTable, REFRESH } from "./table";

/** Rows that are shown at first, and that each click adds. Each has a request of its own. */
const ROWS = 25;

export function DeploymentsPage({ place: { path, query } }: { place: Place }) {
  const api = useApi();
  const current = useResource("current deployments", async (signal) =>
    (await currentDeployments(api, "", signal)).sort((one, other) => one.prefix.localeCompare(other.prefix)),
  );
  useRefresh(current, REFRESH);
  const compares = query.get("tab") === "compare";
  return (
    <div class="page">
      <h1>Deployments</h1>
      <nav class="tabs" aria-label="About deployments">
        <a href={placeLink("deployments")} aria-current={compares ? undefined : "page"}>
          Prefixes
        </a>
        <a href={placeLink("deployments", "", { tab: "compare" })} aria-current={compares ? "page" : undefined}>
          Compare
        </a>
      </nav>
      <Failure error={current.error} />
      {compares ? (
        <Comparison key={String(query)} query={query} deployments={current.data ?? []} />
      ) : (
        <Prefixes key={path} initial={path} current={current} />
      )}
    </div>
  );
}

function Prefixes({ initial, current }: { initial: string; current: Resource<Deployment[]> }) {
  const [filter, setFilter] = useState(initial);
  const [most, setMost] = useState(ROWS);
  if (current.error !== undefined) return null;
  if (current.data === undefined) return <Loading />;
  const found = current.data.filter(({ prefix, commit }) => prefix.includes(filter) || commit?.startsWith(filter));
  return (
    <>
      <div class="row query">
        <Field label="Prefix or commit">
          <input type="search" value={filter} onInput={(event) => setFilter(event.currentTarget.value)} />
        </Field>
        <button type="button" onClick={current.reload}>
          Refresh
        </button>
      </div>
      {found.length > 0 ? (
        <DeploymentTable deployments={found.slice(0, most)} />
      ) : (
        <Empty>
          No {filter !== "" && "such "}prefix that you may read has a deployment. <code>kvs apply</code> deploys a
          folder.
        </Empty>
      )}
      {found.length > most && (
        <button type="button" onClick={() => setMost(most + ROWS)}>
          Show more ({count(found.length - most, "prefix", "prefixes")} left)
        </button>
      )}
    </>
  );
}
