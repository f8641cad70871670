// One key: its value, its timeline and who may use it; or the keys below it.
import { useEffect, useRef, useState } from "preact/hooks";
import { ifThere, keyRoute } from "../api/client";
import { watch } from "../api/events";
import type { Metadata } from "../api/types";
import { placeLink } from "../router";
import { useApi } from "../ui/context";
import { lazy } from "../ui/lazy";
import { Failure, Loading } from "../ui/parts";
import { useResource } from "../ui/resource";
import { AccessView } from "./access";
import { FolderView } from "./folder";
import { useRights } from "./rights";
import { readAgain, readValue, type Value } from "./value";
import { ValueView } from "./value_view";

const Search = lazy((views) => views.Search);
const Timeline = lazy((views) => views.Timeline);
const Usage = lazy((views) => views.Usage);

export interface Stored {
  value: Value;
  metadata: Metadata;
}

interface Props {
  path: string;
  tab: string | null;
  /** Called after this page has changed a key. */
  onChange: (key: string) => void;
}

export function KeyView({ path, tab, onChange }: Props) {
  const api = useApi();
  const rights = useRights(path);
  const last = useRef<Stored>(undefined);
  const stored = useResource(path, async (signal): Promise<Stored | null> => {
    if (path === "") return null;
    const metadata = api.json<Metadata>(keyRoute(path, "_metadata"), { signal });
    const known = last.current?.value;
    const value = known === undefined ? readValue(api, path, signal) : readAgain(api, path, known, signal);
    const both = await ifThere(Promise.all([value, metadata]));
    return both === null ? null : { value: both[0], metadata: both[1] };
  });
  const { reload } = stored;
  useEffect(() => {
    if (path === "") return;
    const abort = new AbortController();
    watch(api, path, (change) => change.key === path && reload(), abort.signal);
    return () => abort.abort();
  }, [api, path, reload]);
  const changed = (key = path) => {
    reload();
    onChange(key);
  };

  // An edit stays open when somebody else deletes the key.
  const [isEditing, setEditing] = useState(false);
  last.current = stored.data ?? last.current;

  if (stored.data === undefined) return stored.error === undefined ? <Loading /> : <Failure error={stored.error} />;
  const shown = stored.data ?? (isEditing ? last.current : undefined);
  const hasValue = shown !== undefined;
  const tabs = [
    { id: "value", title: "Value", isShown: hasValue },
    { id: "keys", title: "Keys below", isShown: true },
    { id: "search", title: "Search", isShown: true },
    { id: "timeline", title: "Timeline", isShown: true },
    { id: "usage", title: "Usage", isShown: true },
    { id: "access", title: "Access", isShown: path !== "" },
  ].filter((tab) => tab.isShown);
  // `history` is the timeline of the key alone.
  const wanted = tab === "history" ? "timeline" : tab;
  const current = (tabs.find(({ id }) => id === wanted) ?? tabs[0])?.id;
  return (
    <>
      <nav class="tabs" aria-label="About this key">
        {tabs.map(({ id, title }) => (
          <a key={id} href={placeLink("keys", path, { tab: id })} aria-current={id === current ? "page" : undefined}>
            {title}
          </a>
        ))}
      </nav>
      {/* The list of keys has the same error. */}
      {current !== "keys" && <Failure error={stored.error} />}
      {current === "value" && shown !== undefined && (
        <ValueView
          path={path}
          stored={shown}
          isDeleted={stored.data === null}
          rights={rights}
          onChange={changed}
          onEditing={setEditing}
        />
      )}
      {current === "keys" && <FolderView path={path} hasValue={hasValue} rights={rights} onChange={changed} />}
      {current === "search" && <Search path={path} />}
      {current === "timeline" && (
        <Timeline
          key={tab}
          path={path}
          initial={tab === "history" && path !== "" ? "key" : "all"}
          now={stored.data?.value ?? null}
          rights={rights}
          onChange={changed}
        />
      )}
      {current === "usage" && <Usage path={path} />}
      {current === "access" && <AccessView path={path} rights={rights} />}
    </>
  );
}
