// The page with the keys: the tree beside the key or folder that was chosen.
import { useEffect } from "preact/hooks";
import type { Place } from "../router";
import { placeLink } from "../router";
import { Name } from "../ui/parts";
import { Jump } from "./jump";
import "./keys.css";
import { KeyView } from "./key";
import { load } from "./text";
import { Tree, useFolders } from "./tree";

/** After how many milliseconds the keys are surely shown, and the editor is loaded for later. */
const PRELOAD_AFTER = 1_000;

export function KeysPage({ place }: { place: Place }) {
  const folders = useFolders();
  useEffect(() => {
    const timer = setTimeout(() => load().catch(() => {}), PRELOAD_AFTER);
    return () => clearTimeout(timer);
  }, []);
  return (
    <div class="keys">
      <aside>
        <Jump />
        <Tree folders={folders} selected={place.path} />
      </aside>
      <section aria-label="Selected key">
        <Path path={place.path} />
        <KeyView
          key={place.path}
          path={place.path}
          tab={place.query.get("tab")}
          onChange={(key) => folders.refresh(key)}
        />
      </section>
    </div>
  );
}

/** The folders above a key, as links. */
function Path({ path }: { path: string }) {
  const segments = path === "" ? [] : path.split("/");
  return (
    <nav class="path key" aria-label="Folders">
      {path === "" ? <h1>All keys</h1> : <a href={placeLink("keys")}>All keys</a>}
      {segments.map((segment, at) => {
        const key = segments.slice(0, at + 1).join("/");
        return (
          <>
            <span aria-hidden="true">/</span>
            {at === segments.length - 1 ? (
              <h1 class="key">
                <Name>{segment}</Name>
              </h1>
            ) : (
              <a href={placeLink("keys", key)}>
                <Name>{segment}</Name>
              </a>
            )}
          </>
        );
      })}
    </nav>
  );
}
