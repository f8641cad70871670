// Where an import puts the keys of an export, which begin with the folder that they came from.
import { isWithin } from "../api/client";

/** The options `--under` and `--rename` of `kvs import`, with one rule a line. */
export interface Placement {
  under: string;
  renames: string;
}

export const ORIGINAL_KEYS: Placement = { under: "", renames: "" };

/** The other formats that the console exports have names below the exported folder. */
export const hasWholeKeys = (format: string) => format === "kvs" || format === "consul";

/** Keeps all keys within the open folder, without repeating the path that they already have. */
export function placementOf(folder: string, fileName: string, keys: string[]): Placement {
  if (keys.length > 0 && keys.every((key) => isWithin(key, folder))) return ORIGINAL_KEYS;
  const source = exportedFolder(fileName, keys);
  // A rule cannot have an equals sign in its first half.
  return { under: folder, renames: source === undefined || source.includes("=") ? "" : `/${source}=` };
}

/** An export is named after the last segment of its folder. Browsers number repeated downloads. */
function exportedFolder(fileName: string, keys: string[]): string | undefined {
  const segments = keys[0]?.split("/") ?? [];
  const at = segments.indexOf(fileName.replace(/( ?\(\d+\))?\.\w+$/, ""));
  const source = segments.slice(0, at + 1).join("/");
  return at >= 0 && keys.every((key) => isWithin(key, source)) ? source : undefined;
}
