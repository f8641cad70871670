// The tree of keys. Only the rows in view are in the page, so it is as quick with 100,000 keys as with ten.
import { useEffect, useMemo, useReducer, useRef, useState } from "preact/hooks";
import { go, placeLink } from "../router";
import { useApi } from "../ui/context";
import { Name } from "../ui/parts";
import { RETRY_AFTER } from "../ui/resource";
import { Folders, type Row } from "./folders";

/** The height of a row in pixels, as in keys.css. */
const HEIGHT = 28;
/** Rows above and below those in view. */
const MARGIN = 10;

export function useFolders(): Folders {
  const api = useApi();
  const [, changed] = useReducer((turn: number, _: undefined) => turn + 1, 0);
  const folders = useMemo(() => new Folders(api, () => changed(undefined)), [api]);
  useEffect(() => folders.open(""), [folders]);
  return folders;
}

export function Tree({ folders, selected }: { folders: Folders; selected: string }) {
  const list = useRef<HTMLDivElement>(null);
  const [view, setView] = useState({ top: 0, height: 800 });
  const [active, setActive] = useState("");
  const rows = folders.rows();
  const first = Math.max(0, Math.floor(view.top / HEIGHT) - MARGIN);
  const last = Math.min(rows.length, Math.ceil((view.top + view.height) / HEIGHT) + MARGIN);
  const shown = rows.slice(first, last);
  const at = rows.findIndex((row) => row.id === active);

  useEffect(() => {
    if (selected !== "") folders.reveal(selected);
    setActive(`key:${selected}`);
  }, [folders, selected]);
  useEffect(() => {
    const element = list.current;
    if (element === null) return;
    const measure = () => setView({ top: element.scrollTop, height: element.clientHeight });
    const observer = new ResizeObserver(measure);
    observer.observe(element);
    element.addEventListener("scroll", measure, { passive: true });
    return () => observer.disconnect();
  }, []);
  // Keeps the active row in view, also when rows above it were loaded.
  useEffect(() => {
    const element = list.current;
    if (element === null || at < 0) return;
    const top = at * HEIGHT;
    if (top < element.scrollTop) element.scrollTop = top;
    else if (top + HEIGHT > element.scrollTop + element.clientHeight)
      element.scrollTop = top + HEIGHT - element.clientHeight;
  }, [at]);
  const waiting = shown.find((row) => row.kind === "more" && row.error === undefined);
  useEffect(() => {
    if (waiting?.kind === "more") folders.load(waiting.prefix, waiting.next);
  });
  const failed = shown.find((row) => row.kind === "more" && row.error?.isTemporary);
  useEffect(() => {
    if (failed?.kind !== "more") return;
    const timer = setTimeout(() => folders.load(failed.prefix, failed.next), RETRY_AFTER);
    return () => clearTimeout(timer);
  });

  const onKeyDown = (event: KeyboardEvent) => {
    const row = rows[at];
    const move = (to: number) => setActive(rows[Math.min(Math.max(to, 0), rows.length - 1)]?.id ?? "");
    const actions: Record<string, () => void> = {
      ArrowDown: () => move(at + 1),
      ArrowUp: () => move(at - 1),
      PageDown: () => move(at + Math.floor(view.height / HEIGHT)),
      PageUp: () => move(at - Math.floor(view.height / HEIGHT)),
      Home: () => move(0),
      End: () => move(rows.length - 1),
      ArrowRight: () => {
        if (row?.kind === "key" && row.isOpen) move(at + 1);
        else if (row?.kind === "key" && row.item.children) folders.open(row.item.key);
      },
      ArrowLeft: () => {
        if (row?.kind === "key" && row.isOpen) folders.close(row.item.key);
        else move(rows.findLastIndex((above, index) => index < at && above.level < (row?.level ?? 0)));
      },
      Enter: () => row !== undefined && choose(row),
    };
    const action = actions[event.key];
    if (action === undefined || event.ctrlKey || event.altKey || event.metaKey) return;
    event.preventDefault();
    action();
  };
  const choose = (row: Row) => {
    if (row.kind === "more") folders.load(row.prefix, row.next);
    else go(placeLink("keys", row.item.key));
  };

  return (
    <div
      class="tree"
      ref={list}
      role="tree"
      aria-label="Keys"
      tabIndex={0}
      aria-activedescendant={shown.some((row) => row.id === active) ? active : undefined}
      onKeyDown={onKeyDown}
    >
      <div role="presentation" style={{ height: `${rows.length * HEIGHT}px` }}>
        {shown.map((row, index) => (
          <TreeRow
            key={row.id}
            row={row}
            top={(first + index) * HEIGHT}
            isActive={row.id === active}
            isSelected={row.kind === "key" && row.item.key === selected}
            toggle={() => row.kind === "key" && (row.isOpen ? folders.close(row.item.key) : folders.open(row.item.key))}
            choose={() => choose(row)}
          />
        ))}
      </div>
    </div>
  );
}

interface RowProps {
  row: Row;
  top: number;
  isActive: boolean;
  isSelected: boolean;
  toggle: () => void;
  choose: () => void;
}

function TreeRow({ row, top, isActive, isSelected, toggle, choose }: RowProps) {
  const style = { top: `${top}px`, paddingInlineStart: `${(row.level - 1) * 16 + 4}px` };
  const state = [isActive && "active", isSelected && "selected"].filter(Boolean).join(" ");
  if (row.kind === "more") {
    return (
      <div id={row.id} role="treeitem" aria-level={row.level} class={`more ${state}`} style={style} onClick={choose}>
        {row.error === undefined ? "Loading…" : `${row.error.title}: try again`}
      </div>
    );
  }
  const { item, isOpen } = row;
  const onToggle = (event: Event) => {
    event.stopPropagation();
    toggle();
  };
  return (
    <div
      id={row.id}
      role="treeitem"
      aria-level={row.level}
      aria-expanded={item.children ? isOpen : undefined}
      aria-selected={isSelected}
      class={state}
      style={style}
      onClick={choose}
    >
      {item.children ? (
        <span class={isOpen ? "arrow open" : "arrow"} onClick={onToggle} />
      ) : (
        <span class="arrow none" />
      )}
      <span class={item.value ? "name" : "name folder"}>
        <Name>{item.name}</Name>
      </span>
    </div>
  );
}
