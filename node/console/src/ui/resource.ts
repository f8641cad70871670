// Data from the node, and actions there, as the state of a component.
import { useCallback, useContext, useEffect, useRef, useState } from "preact/hooks";
import { ApiError } from "../api/client";
import { PageContext } from "./context";

export interface Resource<T> {
  /** The last data, also while newer data is loaded. */
  data: T | undefined;
  error: ApiError | undefined;
  loading: boolean;
  reload: () => void;
}

const asApiError = (error: unknown) =>
  error instanceof ApiError ? error : ApiError.own("This page failed", String(error));

/** How long after a temporary error a request is sent again, in milliseconds. */
export const RETRY_AFTER = 2_000;

/** Says that the page goes on by itself, unlike after an action that has failed. */
const asRetried = (error: ApiError) =>
  error.isTemporary
    ? new ApiError(error.status, {
        ...error.problem,
        detail: `${error.message.replace(/\.$/, "")}. This page keeps trying.`,
      })
    : error;

/** Loads data when the component appears, whenever `key` changes, and after signing in again. */
export function useResource<T>(key: string, load: (signal: AbortSignal) => Promise<T>): Resource<T> {
  const [state, setState] = useState<{ key: string; data?: T; error?: ApiError; loading: boolean }>({
    key,
    loading: true,
  });
  const [turn, setTurn] = useState(0);
  const identity = useContext(PageContext)?.identity;
  const latest = useRef(load);
  latest.current = load;
  useEffect(() => {
    const abort = new AbortController();
    setState((old) => (old.key === key ? { ...old, loading: true } : { key, loading: true }));
    latest.current(abort.signal).then(
      (data) => abort.signal.aborted || setState({ key, data, loading: false }),
      (error) =>
        abort.signal.aborted ||
        setState((old) => ({
          ...(old.data === undefined ? {} : { data: old.data }),
          key,
          error: asRetried(asApiError(error)),
          loading: false,
        })),
    );
    return () => abort.abort();
  }, [key, turn, identity]);
  const reload = useCallback(() => setTurn((turn) => turn + 1), []);
  const mustRetry = !state.loading && state.error?.isTemporary === true;
  useEffect(() => {
    if (!mustRetry) return;
    const timer = setTimeout(reload, RETRY_AFTER);
    return () => clearTimeout(timer);
  }, [mustRetry, reload]);
  const current = state.key === key;
  return {
    data: current ? state.data : undefined,
    error: current ? state.error : undefined,
    loading: !current || state.loading,
    reload,
  };
}

/** Loads again every so many milliseconds while the page is visible. */
export function useRefresh(resource: Resource<unknown>, every: number) {
  const latest = useRef(resource);
  latest.current = resource;
  useEffect(() => {
    const refresh = () => {
      const { loading, error, reload } = latest.current;
      // Loading again aborts what is under way, so a slow node would never finish. Errors are retried or final.
      if (!document.hidden && !loading && error === undefined) reload();
    };
    const timer = setInterval(refresh, every);
    return () => clearInterval(timer);
  }, [every]);
}

export interface Action {
  run: () => void;
  running: boolean;
  error: ApiError | undefined;
}

/** Something that the user starts. It does not run twice at a time. */
export function useAction(act: () => Promise<void>): Action {
  const [state, setState] = useState<{ running: boolean; error?: ApiError }>({ running: false });
  const latest = useRef(act);
  latest.current = act;
  const running = useRef(false);
  const run = useCallback(() => {
    if (running.current) return;
    running.current = true;
    setState({ running: true });
    latest
      .current()
      .then(
        () => setState({ running: false }),
        (error) => setState({ running: false, error: asApiError(error) }),
      )
      .finally(() => {
        running.current = false;
      });
  }, []);
  return { run, running: state.running, error: state.error };
}
