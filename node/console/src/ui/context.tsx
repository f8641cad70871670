// What every part of the page may need: who uses it, and a place for short messages.
import { createContext } from "preact";
import { useContext } from "preact/hooks";
import type { Identity } from "../identity";
import type { Store } from "../store";

export interface Page {
  identity: Identity;
  /** It is unknown until the node has answered. */
  store: Store | undefined;
  /** Shows a sentence for some seconds, and has screen readers say it. */
  notify: (message: string) => void;
}

export const PageContext = createContext<Page | null>(null);

export function usePage(): Page {
  const page = useContext(PageContext);
  if (page === null) throw new Error("there is no page around this");
  return page;
}

export const useApi = () => usePage().identity.api;
