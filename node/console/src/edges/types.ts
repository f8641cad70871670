export interface EdgeEvent {
  time: number;
  text: string;
}
interface Report {
  name: string;
  last_contact: number | null;
  pending_writes: number;
  error: string | null;
  events: EdgeEvent[];
}
export interface Edge extends Report {
  machine: string | null;
  state: "invited" | "ok" | "failing" | "silent" | "disabled";
  pull: string[];
  push: string[];
}
export interface EdgePrefix {
  prefix: string;
  direction: "pull" | "push";
  state: "occupied" | "copying" | "copied";
  last_compared: number | null;
  error: string | null;
}
export interface EdgeStatus extends Report {
  hub: string[];
  prefixes: EdgePrefix[];
  refused: { key: string; reason: string }[];
}
