// Holds a roll call of the instances of a prefix, and has the commands that do the same.
import { type Api, ApiError, keyRoute } from "../api/client";
import type { RollCall } from "../api/types";
import { capture, curl, kvs } from "../commands";
import type { Identity } from "../identity";
import type { CommandLines } from "../ui/parts";
import { pause } from "../ui/pause";

/** How many seconds a roll call waits for nodes and instances that do not answer, as `kvs instances` does. */
export const PATIENCE = 8;
/** The pause between requests, in milliseconds. */
const PAUSE = 250;

const routeOf = (prefix: string) => keyRoute(prefix, "_roll-calls");

/** Returns once all have answered, the time is over, or `end` is aborted. */
export async function holdRollCall(api: Api, prefix: string, end: AbortController): Promise<RollCall> {
  const { signal } = end;
  const timer = setTimeout(() => end.abort(), PATIENCE * 1_000);
  try {
    let found: RollCall = await api.json(routeOf(prefix), { method: "POST", json: {}, signal });
    while (!found.complete && !signal.aborted) {
      try {
        await pause(PAUSE, signal);
        found = await api.json(routeOf(prefix), { query: { id: found.id }, signal });
      } catch (error) {
        // Behind a load balancer, another node may not have the roll call yet. The last result names the missing nodes.
        const mayPass = error instanceof ApiError && (error.isTemporary || error.status === 404);
        if (!mayPass && !signal.aborted) throw error;
      }
    }
    return found;
  } catch (error) {
    throw signal.aborted ? ApiError.own("The node does not respond", "The roll call has not begun.") : explained(error);
  } finally {
    clearTimeout(timer);
  }
}

function explained(error: unknown): unknown {
  if (!(error instanceof ApiError) || error.status !== 401) return error;
  return ApiError.own("Asking instances requires a user", "The list names users and machines. Sign in, and ask again.");
}

export function rollCallLines({ server, who }: Identity, prefix: string): CommandLines {
  const request = { url: `${server}/${routeOf(prefix)}`, authenticated: who !== null };
  const start = curl({ ...request, method: "POST", headers: ["content-type: application/json"], body: "{}" });
  const result = `printf '%s\\n' "$call"`;
  const read = `${curl({ ...request, url: `${request.url}?id=` })}"$id"`;
  const isPending = `[ $((n += 1)) -le ${PATIENCE} ] && [ "$(${result} | jq .complete)" = false ]`;
  const steps = [
    capture("call", start),
    `id=$(${result} | jq -r .id) || exit`,
    `n=0; while ${isPending}; do sleep 1; ${capture("call", read)}; done`,
    result,
  ];
  return { kvs: kvs(server, "instances", [prefix]), curl: `(${steps.join("; ")})` };
}
