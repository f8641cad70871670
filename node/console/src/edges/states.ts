/** The badge of each state, in the order of the list. */
export const BADGES: Record<string, string> = {
  failing: "bad",
  silent: "warn",
  updating: "warn",
  invited: "",
  ok: "good",
  disabled: "",
  revoked: "",
};

export const STATES = Object.keys(BADGES);
