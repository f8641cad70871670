// The twelve permissions of a mode, as boxes show them.

export const ACTIONS = ["create", "delete", "write", "read"] as const;
export const CLASSES = ["owner", "group", "others"] as const;

export type Action = (typeof ACTIONS)[number];
export type Class = (typeof CLASSES)[number];

/** The bit of a permission: those of the owner are the highest, and `create` is the first of each. */
export const bit = (of: Class, action: Action) => 1 << (11 - 4 * CLASSES.indexOf(of) - ACTIONS.indexOf(action));

export const allows = (bits: number, of: Class, action: Action) => (bits & bit(of, action)) !== 0;

/** As the command line writes it, such as `cdwr--wr---r`. */
export const modeText = (bits: number) =>
  CLASSES.flatMap((of) => ACTIONS.map((action) => (allows(bits, of, action) ? action.charAt(0) : "-"))).join("");
