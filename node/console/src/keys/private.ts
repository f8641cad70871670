// Values that count as secrets because of their mode.
import { type Api, ApiError, keyRoute } from "../api/client";
import type { Metadata } from "../api/types";
import { useApi } from "../ui/context";
import { useResource } from "../ui/resource";
import { allows } from "./modes";

/** Whether the mode of one of the keys does not let others read, or is not known. Each key takes a request. */
export function usePrivate(keys: string[]): boolean {
  const api = useApi();
  const { data } = useResource(JSON.stringify(keys), (signal) =>
    Promise.all(keys.map((key) => isPublic(api, key, signal))),
  );
  return keys.some((_, at) => !data?.[at]);
}

async function isPublic(api: Api, key: string, signal: AbortSignal): Promise<boolean> {
  try {
    const { governed_by, mode }: Metadata = await api.json(keyRoute(key, "_metadata"), { signal });
    return typeof governed_by !== "string" || allows(mode.bits, "others", "read");
  } catch (error) {
    if (error instanceof ApiError && error.problem.absence) return true;
    throw error;
  }
}
