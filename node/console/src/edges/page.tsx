// A store can be an edge and the hub of other edges at the same time.
import { ApiError } from "../api/client";
import type { Edge, EdgeStatus } from "../api/types";
import { usePage } from "../ui/context";
import { Empty, Failure, Loading } from "../ui/parts";
import { useRefresh, useResource } from "../ui/resource";
import { EdgeList } from "./list";
import { OwnStatus } from "./status";
import "./edges.css";

const REFRESH_STATUS = 5_000;
/** The list can have megabytes, and edges report only every five minutes. */
const REFRESH_LIST = 30_000;

function nullIfAbsent(error: unknown): null {
  if (error instanceof ApiError && (error.status === 404 || error.type === "switched-off")) return null;
  throw error;
}

export function EdgesPage() {
  const { api } = usePage().identity;
  const own = useResource("edge", (signal) => api.json<EdgeStatus>("api/edge", { signal }).catch(nullIfAbsent));
  // A failing edge can be on any page, so all pages are loaded.
  const list = useResource("edges", (signal) =>
    api.all<Edge>("api/edges", { limit: 1_000 }, Infinity, signal).catch(nullIfAbsent),
  );
  useRefresh(own, REFRESH_STATUS);
  useRefresh(list, REFRESH_LIST);
  const error = own.error ?? list.error;
  const isLoaded = own.data !== undefined && list.data !== undefined;
  const edges = list.data?.items ?? [];
  return (
    <div class="page edges">
      <h1>Edges</h1>
      <Failure error={error} />
      {own.data && <OwnStatus status={own.data} />}
      {edges.length > 0 && <EdgeList edges={edges} />}
      {!isLoaded && error === undefined && <Loading />}
      {isLoaded && own.data === null && edges.length === 0 && (
        <Empty>
          <p>
            An edge is a store that mirrors some prefixes of this one, and keeps working offline. There are none yet. To
            add one, run <code>kvs edge invite NAME --pull PREFIX</code>.
          </p>
        </Empty>
      )}
    </div>
  );
}
