// Selects edges by the same rules as `kvs edge list`.
import type { Edge } from "../api/types";
import { kvs, type Option } from "../commands";

/** An empty field selects all edges. */
export interface Filter {
  name: string;
  states: string[];
  version: string;
  prefix: string;
  /** The command has no option for this. */
  error: string;
  isOutdated: boolean;
}

export const NO_FILTER: Filter = { name: "", states: [], version: "", prefix: "", error: "", isOutdated: false };

/** Text without `*` is a part of a name, so that edges are found while the user types. */
const patternOf = (name: string) => (name.includes("*") ? name.trim() : `*${name.trim()}*`);

/** Not a regular expression, which could backtrack for a long time on a name that an edge has chosen. */
function matches(pattern: string, name: string): boolean {
  const [first = "", ...middle] = pattern.split("*");
  const last = middle.pop() ?? "";
  let end = first.length;
  for (const part of middle) {
    const start = name.indexOf(part, end);
    if (start < 0) return false;
    end = start + part.length;
  }
  return name.startsWith(first) && name.slice(end).endsWith(last);
}

const overlap = (one: string, other: string) => `${one}/`.startsWith(`${other}/`) || `${other}/`.startsWith(`${one}/`);

const prefixesOf = ({ pull, push, mirrored }: Edge) => [pull, push, mirrored?.pull ?? [], mirrored?.push ?? []].flat();

export function select(edges: Edge[], filter: Filter): Edge[] {
  const pattern = patternOf(filter.name);
  const version = filter.version.trim();
  const prefix = filter.prefix.replace(/^\/+|\/+$/g, "");
  const error = filter.error.trim().toLowerCase();
  return edges.filter(
    (edge) =>
      [edge.name, edge.machine ?? edge.name].some((name) => matches(pattern, name)) &&
      (filter.states.length === 0 || filter.states.includes(edge.state)) &&
      (version === "" || (edge.version && `${edge.version}.`.startsWith(`${version}.`))) &&
      (filter.prefix === "" || prefixesOf(edge).some((other) => overlap(prefix, other))) &&
      (edge.error ?? "").toLowerCase().includes(error) &&
      (edge.is_outdated || !filter.isOutdated),
  );
}

export function listCommand(server: string, { name, states, version, prefix, isOutdated }: Filter): string {
  const values = { "--state": states.join(), "--release": version.trim(), "--prefix": prefix };
  const options: Option[] = Object.entries(values).filter(([, value]) => value !== "");
  if (isOutdated) options.push(["--outdated"]);
  return kvs(server, "edge list", name.trim() === "" ? [] : [patternOf(name)], options);
}
