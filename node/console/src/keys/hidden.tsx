// The keys that an action on a folder leaves out, because the user may not read them.

import { useApi } from "../ui/context";
import { Name } from "../ui/parts";
import { useResource } from "../ui/resource";
import { hasHidden } from "./subtree";

interface Props {
  folder?: string;
  /** `undefined` if the node cannot rule such keys out. */
  exist: boolean | undefined;
  /** What becomes of them, such as `are not searched`. */
  effect: string;
}

export function HiddenAdvice({ folder = "This folder", exist, effect }: Props) {
  if (exist === false) return null;
  return (
    <p class="advice">
      <Name>{folder}</Name> {exist ? "also has" : "may also have"} keys that you may not read. They {effect}.
    </p>
  );
}

/** What to say about those keys before and after the action. */
export function useHidden(folder: string | undefined, verb: string) {
  const api = useApi();
  const { data, loading } = useResource(`hidden ${folder}`, async (signal) =>
    folder === undefined ? false : hasHidden(api, folder, signal),
  );
  if (loading || data === false) return { loading, notes: [], advice: null };
  return {
    loading,
    notes: [`${data ? "keys" : "any keys"} that you may not read were not ${verb}`],
    advice: <HiddenAdvice exist={data} effect={`will not be ${verb}`} />,
  };
}
