// The address of what is shown, in the part of the URL that browsers do not send: it needs no route on the node, and keys
// do not get into logs.
import { useEffect, useLayoutEffect, useState } from "preact/hooks";
import { encodePath } from "./api/client";

export interface Place {
  /** The first segment, such as `keys`. */
  page: string;
  /** The rest of the path, such as the key. */
  path: string;
  query: URLSearchParams;
}

export function parsePlace(hash: string): Place {
  const [path = "", query = ""] = hash.replace(/^#\/?/, "").split("?", 2);
  const [page = "", ...rest] = path.split("/").map(decode);
  return {
    page: page || "keys",
    path: rest.filter((segment) => segment !== "").join("/"),
    query: new URLSearchParams(query),
  };
}

/** As people type it, an address may have percent signs that encode nothing. */
function decode(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

export function placeLink(page: string, path = "", query: Record<string, string> = {}): string {
  const search = new URLSearchParams(query).toString();
  return `#/${page}${path === "" ? "" : `/${encodePath(path)}`}${search === "" ? "" : `?${search}`}`;
}

export const go = (link: string) => {
  location.hash = link;
};

/** Whether the user would lose something by leaving. */
let isUnsaved = false;

/** Asks before the user goes to another place or closes the tab. */
export function useLeaveWarning(isOn: boolean) {
  useEffect(() => {
    if (!isOn) return;
    const warn = (event: BeforeUnloadEvent) => event.preventDefault();
    addEventListener("beforeunload", warn);
    isUnsaved = true;
    return () => {
      removeEventListener("beforeunload", warn);
      isUnsaved = false;
    };
  }, [isOn]);
}

export function usePlace(): Place {
  const [place, setPlace] = useState(() => parsePlace(location.hash));
  // At once, since the address can change before the next frame.
  useLayoutEffect(() => {
    const update = (event: HashChangeEvent) => {
      if (isUnsaved && !confirm("Discard your changes?")) history.replaceState(null, "", event.oldURL);
      else setPlace(parsePlace(location.hash));
    };
    addEventListener("hashchange", update);
    return () => removeEventListener("hashchange", update);
  }, []);
  return place;
}
