// Lists that the node returns in pages.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import type { Page } from "../api/types";
import { useApi } from "./context";
import { Failure, Loading } from "./parts";
import { type Resource, useResource } from "./resource";
import { Table } from "./table";

/** Items that are shown at first, and that each “Load more” adds. */
export const PAGE = 100;

export interface Pages<T> extends Resource<Page<T>> {
  more: () => void;
}

/** Loads a list from its beginning up to where the user wants it, so that loading again also finds what is new. */
export function usePages<T>({ path, query = {} }: { path: string; query?: Record<string, string> }): Pages<T> {
  const api = useApi();
  const [most, setMost] = useState(PAGE);
  const key = `${path}?${new URLSearchParams(query)}`;
  const resource = useResource(key, (signal) =>
    api.all<T>(path, { ...query, limit: Math.min(most, 1_000) }, most, signal),
  );
  const more = () => {
    setMost(most + PAGE);
    resource.reload();
  };
  return { ...resource, more };
}

/** The table of a list with what belongs below it. `empty` replaces a list without items. */
export function PagedTable<T>(props: {
  pages: Pages<T>;
  head: string[];
  row: (item: T) => ComponentChildren;
  empty: ComponentChildren;
  label: string;
}) {
  const { pages, head, row, empty, label } = props;
  const { data, error, loading, more } = pages;
  if (data === undefined) return error === undefined ? <Loading /> : <Failure error={error} />;
  return (
    <>
      <Failure error={error} />
      {data.items.length === 0 && data.next === null ? (
        empty
      ) : (
        // What scrolls must be reachable by keyboard.
        <section class="scroll" aria-label={label} tabIndex={0}>
          <Table class="stack" head={head}>
            {data.items.map(row)}
          </Table>
        </section>
      )}
      {data.next !== null && (
        <button type="button" onClick={more} disabled={loading}>
          {loading ? "Loading…" : "Load more"}
        </button>
      )}
    </>
  );
}
