// Finds a key by typing: the names that contain what was typed, at all levels below the folder that was typed before it.
import { useEffect, useId, useRef, useState } from "preact/hooks";
import { type Api, ApiError, keyRoute } from "../api/client";
import type { ListItem, Page } from "../api/types";
import { curlPages, kvs } from "../commands";
import type { Identity } from "../identity";
import { go, placeLink } from "../router";
import { usePage } from "../ui/context";
import { Command, type CommandLines, Name } from "../ui/parts";

const MOST = 50;
/** How long typing must pause before the node is asked. */
const PAUSE = 120;

interface Found {
  typed: string;
  items: ListItem[];
  /** What is said below them. */
  note: string;
}

/** The folder to search, and the part of a name. */
function parse(typed: string): { folder: string; match: string } {
  const end = typed.lastIndexOf("/");
  return { folder: typed.slice(0, Math.max(end, 0)).replace(/^\/+/, ""), match: typed.slice(end + 1) };
}

/** Keys that fit what was typed, as far as they are found: first those directly in the folder, then those below. */
async function* find(api: Api, typed: string, signal: AbortSignal): AsyncGenerator<Found> {
  const { folder, match } = parse(typed);
  const route = keyRoute(folder, "_ls");
  const here = await api.all<ListItem>(route, { limit: MOST, match }, MOST, signal);
  const items = here.items;
  const known = new Set(items.map(({ key }) => key));
  let next: string | null | undefined = match === "" ? here.next : undefined;
  while (next !== null && items.length < MOST) {
    yield { typed, items: [...items], note: "Searching…" };
    const query = { limit: MOST, match, recurse: true, after: next };
    const page: Page<ListItem> = await api.json(route, { query, signal });
    items.push(...page.items.filter(({ key }) => !known.has(key)));
    next = page.next;
  }
  const none = folder === "" ? "No key has this in its name" : `No key below ${folder} has this in its name`;
  yield { typed, items, note: next !== null ? "There are more: type on" : items.length === 0 ? none : "" };
}

function commandLines({ server, who }: Identity, typed: string): CommandLines {
  const { folder, match } = parse(typed);
  const query = match === "" ? "" : `?match=${encodeURIComponent(match)}&recurse`;
  const line = curlPages({ url: `${server}/${keyRoute(folder, "_ls")}${query}`, authenticated: who !== null });
  // `kvs` lists folders, but does not search them.
  return match === "" ? { kvs: kvs(server, "ls", folder === "" ? [] : [folder]), curl: line } : { curl: line };
}

export function Jump() {
  const { identity } = usePage();
  const { api } = identity;
  const id = useId();
  const [typed, setTyped] = useState("");
  const [found, setFound] = useState<Found>();
  const [at, setAt] = useState(-1);
  const input = useRef<HTMLInputElement>(null);
  useEffect(() => {
    setAt(-1);
    if (typed.trim() === "") return setFound(undefined);
    const abort = new AbortController();
    const search = async () => {
      try {
        for await (const found of find(api, typed, abort.signal)) if (!abort.signal.aborted) setFound(found);
      } catch (error) {
        const note = error instanceof ApiError ? error.title : String(error);
        if (!abort.signal.aborted) setFound({ typed, items: [], note });
      }
    };
    const timer = setTimeout(search, PAUSE);
    return () => {
      clearTimeout(timer);
      abort.abort();
    };
  }, [api, typed]);

  const items = found?.items ?? [];
  const open = (key: string) => {
    setTyped("");
    input.current?.blur();
    go(placeLink("keys", key));
  };
  /** What Enter opens if nothing is chosen: the key that was typed, or else the first that fits. */
  const best = () => {
    const path = typed.replace(/^\/+|\/+$/g, "");
    if (found?.typed !== typed || parse(typed).match === "") return path;
    return (items.find(({ key }) => key === path) ?? items[0])?.key ?? path;
  };
  const onLeave = (event: FocusEvent) => {
    const isWithin = event.relatedTarget instanceof Node && (event.currentTarget as Node).contains(event.relatedTarget);
    if (!isWithin) setTyped("");
  };
  const onKeyDown = (event: KeyboardEvent) => {
    const chosen = items[at];
    if (event.key === "ArrowDown") setAt(Math.min(at + 1, items.length - 1));
    else if (event.key === "ArrowUp") setAt(Math.max(at - 1, -1));
    else if (event.key === "Escape") setTyped("");
    else if (event.key === "Enter") open(chosen?.key ?? best());
    // Continues in the folder that is chosen.
    else if (event.key === "Tab" && chosen?.children) setTyped(`${chosen.key}/`);
    else return;
    event.preventDefault();
  };
  // Global, as in other consoles.
  useEffect(() => {
    const focus = (event: KeyboardEvent) => {
      const inText = event
        .composedPath()
        .some(
          (element) =>
            element instanceof HTMLElement &&
            (element.isContentEditable || /^(INPUT|TEXTAREA|SELECT)$/.test(element.tagName)),
        );
      if (event.key !== "/" || inText) return;
      event.preventDefault();
      input.current?.focus();
    };
    addEventListener("keydown", focus);
    return () => removeEventListener("keydown", focus);
  }, []);

  return (
    <div class="jump" onFocusOut={onLeave}>
      <input
        ref={input}
        type="text"
        role="combobox"
        aria-label="Find a key"
        aria-expanded={found !== undefined}
        aria-controls={id}
        aria-activedescendant={at < 0 ? undefined : `${id}-${at}`}
        autocomplete="off"
        spellcheck={false}
        placeholder="Find a key: shop/price ( / )"
        value={typed}
        onInput={(event) => setTyped(event.currentTarget.value)}
        onKeyDown={onKeyDown}
      />
      {found !== undefined && (
        // Can have the focus, so that a click within it does not close it.
        <div class="found" tabIndex={-1} onKeyDown={(event) => event.key === "Escape" && input.current?.focus()}>
          <div id={id} role="listbox" aria-label="Keys">
            {items.map((item, index) => (
              <div
                key={item.key}
                id={`${id}-${index}`}
                role="option"
                aria-selected={index === at}
                // Before the field loses the focus, which closes the list.
                onMouseDown={(event) => {
                  event.preventDefault();
                  open(item.key);
                }}
              >
                <Name>{item.key}</Name>
                {item.children && "/"}
              </div>
            ))}
            {found.note !== "" && (
              <div role="option" aria-selected={false} aria-disabled>
                {found.note}
              </div>
            )}
          </div>
          <Command lines={() => commandLines(identity, typed)} />
        </div>
      )}
    </div>
  );
}
