import type { Edge } from "../api/types";
import type { Filter } from "./filter";
import { BADGES, STATES } from "./states";

const FIELDS = [
  ["name", "Name or machine", "shop-*"],
  ["version", "Version", "0.3"],
  ["prefix", "Prefix", "catalog"],
  ["error", "Error", "not copied"],
] as const;

interface Props {
  edges: Edge[];
  filter: Filter;
  onChange: (change: Partial<Filter>) => void;
}

export function FilterFields({ edges, filter, onChange }: Props) {
  const { states, isOutdated } = filter;
  const total = (isCounted: (edge: Edge) => unknown) => edges.filter(isCounted).length.toLocaleString("en");
  const toggle = (state: string) =>
    onChange({ states: states.includes(state) ? states.filter((other) => other !== state) : [...states, state] });
  return (
    <search aria-label="Filter edges">
      <div class="fields">
        {FIELDS.map(([field, label, example]) => (
          <label key={field} class="field">
            <span>{label}</span>
            <input
              type="search"
              autocapitalize="off"
              placeholder={`e.g. ${example}`}
              value={filter[field]}
              onInput={(event) => onChange({ [field]: event.currentTarget.value })}
            />
          </label>
        ))}
      </div>
      <div class="row">
        {STATES.map((state) => (
          <label key={state}>
            <input type="checkbox" checked={states.includes(state)} onChange={() => toggle(state)} />{" "}
            <span class={`badge ${BADGES[state]}`}>
              {total((edge) => edge.state === state)} {state}
            </span>
          </label>
        ))}
        <label>
          <input type="checkbox" checked={isOutdated} onChange={() => onChange({ isOutdated: !isOutdated })} /> Only
          outdated ({total((edge) => edge.is_outdated)})
        </label>
      </div>
    </search>
  );
}
