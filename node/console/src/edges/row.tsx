// An edge may be stolen, so its texts are never formatted as commands or links.
import type { Edge } from "../api/types";
import { Name, Time } from "../ui/parts";
import { Events } from "./events";
import { BADGES } from "./states";

export const HEAD = [
  "Edge",
  "State",
  "Version",
  "Last contact",
  "Current as of",
  "Pending writes",
  "Pulls",
  "Pushes",
  "Hub addresses",
  "Error and events",
];

const Unknown = () => <span class="soft">unknown</span>;

export const Row = ({ edge }: { edge: Edge }) => (
  <tr>
    <td>
      <Name>{edge.name}</Name>
      {edge.machine && (
        <div class="soft">
          <Name>{edge.machine}</Name>
        </div>
      )}
    </td>
    <td data-label="State">
      <span class={`badge ${BADGES[edge.state] ?? ""}`}>{edge.state}</span>
      {edge.is_outdated && <small class="remark">outdated</small>}
    </td>
    <td data-label="Version">{edge.version ? <Name>{edge.version}</Name> : <Unknown />}</td>
    <td data-label="Last contact">
      <Time at={edge.last_contact} />
    </td>
    <td data-label="Current as of">{edge.current_at ? <Time at={edge.current_at} /> : <Unknown />}</td>
    <td data-label="Pending writes">{edge.pending_writes.toLocaleString("en")}</td>
    <td data-label="Pulls">
      <Prefixes edge={edge} direction="pull" />
    </td>
    <td data-label="Pushes">
      <Prefixes edge={edge} direction="push" />
    </td>
    <td data-label="Hub addresses">
      {edge.hub?.length ? (
        <ul>
          {[...new Set(edge.hub)].map((address) => (
            <li key={address}>
              <Name>{address}</Name>
            </li>
          ))}
        </ul>
      ) : (
        <Unknown />
      )}
    </td>
    <td class="report">
      {edge.error && <Name>{edge.error}</Name>}
      <Events events={edge.events} />
    </td>
  </tr>
);

/** The mirrored and the assigned prefixes, with a remark on each that is not both. */
function Prefixes({ edge, direction }: { edge: Edge; direction: "pull" | "push" }) {
  const assigned = edge[direction];
  const mirrored = edge.mirrored?.[direction] ?? [];
  const all = [...new Set([...mirrored, ...assigned])];
  if (all.length === 0) return null;
  const missing = edge.mirrored ? "assigned, not mirrored" : "assigned, unconfirmed";
  return (
    <ul>
      {all.map((prefix) => (
        <li key={prefix}>
          <Name>{prefix}</Name>
          {!mirrored.includes(prefix) && <small class="remark">{missing}</small>}
          {!assigned.includes(prefix) && <small class="remark">mirrored, not assigned</small>}
        </li>
      ))}
    </ul>
  );
}
