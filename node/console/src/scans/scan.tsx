// Goes through keys until a page of results is full or the user stops it, and says how far it has come.
import type { ComponentChildren } from "preact";
import { useRef, useState } from "preact/hooks";
import { HiddenAdvice } from "../keys/hidden";
import { hasHidden } from "../keys/subtree";
import { useApi } from "../ui/context";
import { count, Failure } from "../ui/parts";
import { pause } from "../ui/pause";
import { useResource } from "../ui/resource";
import "./scans.css";

/** What became of one key. */
export interface Step<Position, Result> {
  position: Position;
  result?: Result | undefined;
  /** Whether its value was left out, since it is not text. */
  isSkipped?: boolean;
}

interface Source<Position, Result> {
  start: Position;
  /** Examines the next key. Returns `undefined` at the end. */
  step: (position: Position, signal: AbortSignal) => Promise<Step<Position, Result> | undefined>;
}

/** Results that are shown at first, and that each click adds. */
const PAGE = 50;
/** After how many milliseconds of work the browser may draw the progress and handle clicks. */
const SLICE = 100;

function useScan<Position, Result>({ start, step }: Source<Position, Result>) {
  const state = useRef({ position: start, results: [] as Result[], read: 0, skipped: 0, isDone: false }).current;
  const [wanted, setWanted] = useState(PAGE);
  const [, redraw] = useState(0);
  const { error, loading, reload } = useResource(String(wanted), async (signal) => {
    let drawnAt = performance.now();
    while (state.results.length < wanted) {
      const next = await step(state.position, signal);
      signal.throwIfAborted();
      state.isDone = next === undefined;
      if (next === undefined) return;
      state.position = next.position;
      state.read += 1;
      if (next.isSkipped) state.skipped += 1;
      if (next.result !== undefined) state.results.push(next.result);
      if (performance.now() - drawnAt < SLICE) continue;
      redraw(state.read);
      await pause(0, signal);
      drawnAt = performance.now();
    }
  });
  const isRunning = loading || error?.isTemporary === true;
  const toggle = () => {
    setWanted(isRunning ? 0 : state.results.length + PAGE);
    reload();
  };
  return { ...state, error, isRunning, toggle };
}

interface Props<Position, Result> extends Source<Position, Result> {
  prefixes: string[];
  verb: "searched" | "compared";
  /** What one result is, and what several are. */
  nouns: [one: string, many: string];
  /** Returns a list item. */
  row: (result: Result) => ComponentChildren;
}

/** Give it another `key` to begin again. */
export function Scan<Position, Result>({ prefixes, verb, nouns, row, ...source }: Props<Position, Result>) {
  const { results, read, skipped, isDone, error, isRunning, toggle } = useScan(source);
  return (
    <div class="scan">
      <div class="row">
        <p role="status">
          {!isDone && <strong>{isRunning ? "Reading… " : "Incomplete: "}</strong>}
          {count(results.length, ...nouns)} among the {!isDone && "first "}
          {count(read, "key")} that you may read.
          {skipped > 0 && ` Not ${verb}: ${count(skipped, "binary value")}.`}
        </p>
        {!isDone && (
          <button type="button" onClick={toggle}>
            {isRunning ? "Stop" : "Continue"}
          </button>
        )}
      </div>
      <Failure error={error} />
      {prefixes.map((prefix) => (
        <Unreadable key={prefix} prefix={prefix} verb={verb} />
      ))}
      <ul>{results.map(row)}</ul>
    </div>
  );
}

function Unreadable({ prefix, verb }: { prefix: string; verb: string }) {
  const api = useApi();
  const { data, loading } = useResource(prefix, (signal) => hasHidden(api, prefix, signal));
  return loading ? null : <HiddenAdvice folder={prefix || "The store"} exist={data} effect={`are not ${verb}`} />;
}
