// What the caller may do with a key. Scopes and modes decide together, so the node is asked.

import type { Explanation } from "../api/types";
import { type Identity, includes } from "../identity";
import { usePage } from "../ui/context";
import { useResource } from "../ui/resource";

export interface Rights {
  write: boolean;
  /** Keys below. */
  create: boolean;
  delete: boolean;
  metadata: boolean;
}

const ALL: Rights = { write: true, create: true, delete: true, metadata: true };
const NONE: Rights = { write: false, create: false, delete: false, metadata: false };

async function rightsOf({ api, who }: Identity, key: string, signal: AbortSignal): Promise<Rights> {
  if (who === null) return ALL;
  if (key === "") return { ...NONE, create: includes(who.scopes, "write") };
  const ask = async (action: keyof Rights) => {
    const query = { key, action };
    const explanation: Explanation = await api.json("api/explain", { query, signal });
    return explanation.allowed;
  };
  const [write, create, remove, metadata] = await Promise.all([
    ask("write"),
    ask("create"),
    ask("delete"),
    ask("metadata"),
  ]);
  return { write, create, delete: remove, metadata };
}

/** Nothing is offered until the node has answered. */
export function useRights(key: string): Rights {
  const { identity } = usePage();
  return useResource(`rights of ${key}`, (signal) => rightsOf(identity, key, signal)).data ?? NONE;
}
