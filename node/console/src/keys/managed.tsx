// The warning before a change by hand in a prefix that `kvs apply` manages.
import { isWithin } from "../api/client";
import { currentDeployments } from "../api/deployments";
import { placeLink } from "../router";
import { useApi } from "../ui/context";
import { count, Name } from "../ui/parts";
import { useResource } from "../ui/resource";

interface Props {
  /** The keys that are about to change. */
  keys: string[];
  /** Whether all keys below them change, too. */
  recursive?: boolean;
}

const SHOWN = 3;

export function ManagedWarning({ keys, recursive = false }: Props) {
  const api = useApi();
  // One list serves every key that the user types. Without it, the change is still allowed.
  const { data = [] } = useResource("current deployments", (signal) => currentDeployments(api, "", signal));
  const touched = data.filter(({ prefix }) =>
    keys.some((key) => isWithin(key, prefix) || (recursive && isWithin(prefix, key))),
  );
  if (touched.length === 0) return null;
  const isFromGit = touched.every(({ commit }) => commit);
  return (
    <p class="advice managed" role="status">
      {touched.slice(0, SHOWN).map(({ prefix }, at) => (
        <>
          {at > 0 && ", "}
          <a class="key" href={placeLink("keys", prefix, { tab: "timeline" })}>
            <Name>{prefix}</Name>
          </a>
        </>
      ))}
      {touched.length > SHOWN && ` and ${count(touched.length - SHOWN, "other prefix", "other prefixes")}`}{" "}
      {touched.length === 1 ? "is" : "are"} applied from {isFromGit ? "Git" : "a folder"}. The next{" "}
      <code>kvs apply</code> reverts this change, unless you also make it there.
    </p>
  );
}
