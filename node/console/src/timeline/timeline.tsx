// What happened at and below a key: deployments and plain writes, newest first.
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { keyRoute } from "../api/client";
import { curlPages, kvs } from "../commands";
import { type Identity, may } from "../identity";
import type { Rights } from "../keys/rights";
import type { Value } from "../keys/value";
import { usePage } from "../ui/context";
import { Field } from "../ui/dialog";
import { Command, type CommandLines, Empty, Failure, Loading } from "../ui/parts";
import { useResource } from "../ui/resource";
import { DeploymentEntry } from "./deployment_entry";
import { type Opened, OpenedDialog } from "./dialogs";
import { withBursts } from "./entries";
import { entriesIn, type Filter, isComplete, type Loaded, loadTimeline, type Query } from "./load";
import { MomentField } from "./moment_field";
import type { View } from "./parts";
import { WritesEntry } from "./writes_entry";
import "./timeline.css";

export interface TimelineProps {
  path: string;
  initial: Filter;
  /** The current value of the key itself. */
  now: Value | null;
  rights: Rights;
  onChange: (key: string) => void;
}

export function Timeline({ path, initial, now, rights, onChange }: TimelineProps) {
  const { identity } = usePage();
  const [filter, setFilter] = useState(initial);
  const [until, setUntil] = useState<number>();
  const [opened, open] = useState<Opened>();
  const query = useMemo(() => ({ path, filter, until }), [path, filter, until]);
  const { data, error, loading, reload, entries, more } = useEntries(query, now?.uuid);
  const view: View = { path, filter, versions: data?.versions ?? [], own: data?.own, mayRestore: rights.write, open };
  const changed = () => {
    reload();
    onChange(path === "" ? "" : `${path}/`);
  };
  return (
    <div class="timeline">
      <div class="row toolbar">
        <button type="button" onClick={reload}>
          Refresh
        </button>
        {may(identity, "write") && (
          <button type="button" onClick={() => open({ kind: "time", target: {} })}>
            Roll back to a time…
          </button>
        )}
        <Command lines={() => listLines(identity, query)} />
      </div>
      <div class="fields">
        <Field label="Show">
          <select value={filter} onChange={(event) => setFilter(event.currentTarget.value as Filter)}>
            <option value="all">All changes</option>
            <option value="deployments">Only deployments</option>
            {path !== "" && <option value="key">Only the value of this key</option>}
          </select>
        </Field>
        <MomentField label="Up to" at={until} onChange={setUntil} />
      </div>
      <Failure error={error} />
      {data === undefined && error === undefined && <Loading />}
      {data !== undefined && entries.length === 0 && more === undefined && <Empty>{NOTHING[filter]}</Empty>}
      {entries.length > 0 && (
        <ol aria-label="Timeline">
          {entries.map(({ id, deployment, versions }) => (
            <li key={id} class={deployment ? "entry deployment" : "entry"}>
              {deployment ? (
                <DeploymentEntry deployment={deployment} versions={versions} view={view} />
              ) : (
                <WritesEntry versions={versions} isCut={isCutAfter(data, versions.at(-1)?.uuid)} view={view} />
              )}
            </li>
          ))}
        </ol>
      )}
      {more !== undefined && (
        <button type="button" onClick={more} aria-disabled={loading}>
          {loading ? "Loading…" : "Load more"}
        </button>
      )}
      {opened !== undefined && <OpenedDialog opened={opened} path={path} now={now} open={open} onChange={changed} />}
    </div>
  );
}

const NOTHING: Record<Filter, string> = {
  all: "This node has no changes to show here.",
  deployments: "There are no deployments to show here. The command kvs apply makes them.",
  key: "This node has no versions of this key to show.",
};

const isCutAfter = (loaded: Loaded | undefined, uuid: string | undefined) =>
  loaded?.nextVersions !== null && loaded?.versions.at(-1)?.uuid === uuid;

/** Entries that are shown at first, and that each “Load more” adds. */
const STEP = 30;

/** `version` is that of the key's current value. */
function useEntries(query: Query, version: string | undefined) {
  const { identity } = usePage();
  const [wanted, setWanted] = useState(STEP);
  const continued = useRef<Loaded>(undefined);
  const resource = useResource(JSON.stringify(query), (signal) => {
    const from = continued.current;
    continued.current = undefined;
    return loadTimeline(identity, query, { wanted, from }, signal);
  });
  const { data, loading, reload } = resource;
  // The node reads all keys below for each page, so only the timeline of a lone key follows its changes.
  const isLone = query.filter !== "deployments" && data?.versions.every(({ key }) => key === query.path) === true;
  const seen = useRef(version);
  useEffect(() => {
    if (!isLone || loading || seen.current === version) return;
    seen.current = version;
    reload();
  }, [isLone, loading, version, reload]);
  const all = useMemo(() => (data === undefined ? [] : withBursts(entriesIn(data, query))), [data, query]);
  const more = () => {
    if (loading || data === undefined) return;
    setWanted(Math.min(wanted, all.length) + STEP);
    if (all.length >= wanted + STEP || isComplete(data)) return;
    continued.current = data;
    reload();
  };
  const hasMore = data !== undefined && (all.length > wanted || !isComplete(data));
  return { ...resource, entries: all.slice(0, wanted), more: hasMore ? more : undefined };
}

const LISTS: Record<Filter, [command: string, route: string]> = {
  all: ["history -r", "_recent"],
  deployments: ["deployment list", "_deployments"],
  key: ["history", "_history"],
};

function listLines({ server, who }: Identity, { path, filter, until }: Query): CommandLines {
  const [command, route] = LISTS[filter];
  const limit = filter === "all" && until !== undefined ? `?until=${until}` : "";
  return {
    ...(limit === "" && { kvs: kvs(server, command, [path || "/"]) }),
    curl: curlPages({ url: `${server}/${keyRoute(path, route)}${limit}`, authenticated: who !== null }),
  };
}
