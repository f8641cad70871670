// The name and colour of the store, which keep people from taking production for a test.
import type { Api } from "./api/client";
import { useResource } from "./ui/resource";

export interface Store {
  name: string;
  /** A colour keyword of CSS. */
  colour: string;
}

// People remember these names, so the lists must stay as they are.
const COLOURS = "blue brown coral crimson cyan gold green indigo lime magenta olive orange pink silver teal violet";
const ANIMALS = "badger bison camel crane falcon fox gecko heron koala lynx moose otter panda seal tiger whale";

/** Turns the first two hexadecimal digits into words, and keeps the next four. */
export function storeOf(fingerprint: string): Store {
  const word = (list: string, at: number) => list.split(" ")[Number.parseInt(fingerprint.charAt(at), 16)] ?? "";
  const colour = word(COLOURS, 0);
  return { name: `${colour}-${word(ANIMALS, 1)}-${fingerprint.slice(2, 6)}`, colour };
}

/** It is read again after each sign-in, since a forwarded port may lead to another store by then. */
export function useStore(api: Api): Store | undefined {
  return useResource(`store for ${api.token}`, async (signal) => {
    const found = await api.json<{ fingerprint: string; store_name?: string | null }>("console/store.json", { signal });
    const generated = storeOf(found.fingerprint);
    return { ...generated, name: found.store_name ?? generated.name };
  }).data;
}

export const StoreName = ({ store, server }: { store: Store | undefined; server: string }) => (
  <span class="store" style={{ "--store": store?.colour }} title={`The store at ${server}`}>
    Store <strong>{store?.name ?? server}</strong>
  </span>
);
