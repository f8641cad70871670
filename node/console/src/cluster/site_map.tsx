// A drawing of the sites on a ring, with a line for each link.
import type { LinkStatus, SiteStatus } from "../api/types";
import { count, duration } from "../ui/parts";

const BOX = { width: 170, height: 76 };
const MARGIN = 4;
/** Longer names are squeezed into their box. */
const NAME_LENGTH = 16;

interface Placed extends SiteStatus {
  x: number;
  y: number;
}

export function SiteMap({ sites, links }: { sites: SiteStatus[]; links: LinkStatus[] }) {
  const placed = onRing(sites);
  const lines = placed
    .flatMap((one, at) => placed.slice(at + 1).map((other) => ({ one, other, state: linkState(one, other, links) })))
    .filter(({ state }) => state !== undefined);
  const [left, width] = extent(
    placed.map(({ x }) => x),
    BOX.width,
  );
  const [top, height] = extent(
    placed.map(({ y }) => y),
    BOX.height,
  );
  const description = [
    ...placed.map((site) => `${site.name}: ${membersOf(site)}, ${connectionOf(site)}.`),
    ...lines.map(({ one, other, state }) => `The link between ${one.name} and ${other.name} is ${state}.`),
  ];
  return (
    <svg
      class="site-map"
      role="img"
      aria-label={description.join(" ")}
      width={width}
      viewBox={`${left} ${top} ${width} ${height}`}
    >
      {lines.map(({ one, other, state }) => (
        <line key={`${one.name} ${other.name}`} class={state} x1={one.x} y1={one.y} x2={other.x} y2={other.y} />
      ))}
      {placed.map((site) => (
        <Box key={site.name} site={site} />
      ))}
    </svg>
  );
}

const Box = ({ site }: { site: Placed }) => (
  <g class={site.connection} transform={`translate(${site.x} ${site.y})`}>
    <rect x={-BOX.width / 2} y={-BOX.height / 2} {...BOX} rx="10" />
    <text
      class="title"
      y="-13"
      lengthAdjust="spacingAndGlyphs"
      textLength={site.name.length > NAME_LENGTH ? BOX.width - 16 : undefined}
    >
      {site.name}
    </text>
    <text y="7">{membersOf(site)}</text>
    <text y="25">{connectionOf(site)}</text>
  </g>
);

/** This site is the first, on the left. */
function onRing(sites: SiteStatus[]): Placed[] {
  // Two sites stand close together, so that their text stays readable on a phone.
  const radius = sites.length === 2 ? 110 : Math.max(170, 40 * sites.length);
  return [...sites]
    .sort((one, other) => Number(other.connection === "local") - Number(one.connection === "local"))
    .map((site, at) => {
      const angle = (2 * Math.PI * at) / sites.length;
      return { ...site, x: Math.round(-radius * Math.cos(angle)), y: Math.round(-0.55 * radius * Math.sin(angle)) };
    });
}

/** Where boxes with these centres begin, and how much room they need. */
function extent(centres: number[], size: number): [number, number] {
  const least = Math.min(...centres);
  return [least - size / 2 - MARGIN, Math.max(...centres) - least + size + 2 * MARGIN];
}

/** A node knows the failed links of its own site only. */
function linkState(one: SiteStatus, other: SiteStatus, links: LinkStatus[]) {
  if (one.connection !== "local") {
    return one.linked_to?.includes(other.name) || other.linked_to?.includes(one.name) ? "up" : undefined;
  }
  if (other.connection === "direct") return "up";
  return links.some((link) => link.site === other.name) ? "down" : undefined;
}

function membersOf({ members, reachable, connection }: SiteStatus): string {
  const nodes = count(members, "node");
  return reachable === members || connection === "none" ? nodes : `${nodes}, ${members - reachable} down`;
}

function connectionOf({ connection, lag }: SiteStatus): string {
  if (connection === "local") return "this site";
  if (connection === "none") return "not connected";
  return typeof lag === "number" ? `${connection}, lag ${duration(lag)}` : connection;
}
