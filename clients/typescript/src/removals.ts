import { withoutSecretNames } from "./secrets.js";
import type { Update } from "./stream.js";
import type { Entry } from "./values.js";

/** Finds the keys whose absence the application could overlook. */
export class Removals {
  /** The keys whose last change since the previous publication was a delete or an expiry. */
  readonly #deleted = new Set<string>();

  /** `warnsOfDeletes` is whether a default could silently take the place of a deleted key. */
  constructor(
    readonly prefix: string,
    readonly warnsOfDeletes: boolean,
  ) {}

  note(update: Update): void {
    if (update.op === "delete" || update.op === "expire") this.#deleted.add(update.key);
    else if (update.op === "put") this.#deleted.delete(update.key);
  }

  /** Takes the entries that a publication has removed, and returns the warning about them, if one is due. */
  warningFor(removed: Entry[]): string | undefined {
    const lost = removed.filter(({ key, expires }) => !this.#deleted.has(key) || (this.warnsOfDeletes && !expires));
    this.#deleted.clear();
    const [first, ...others] = lost.map(({ key }) => key).sort();
    if (first === undefined) return undefined;
    const fact = `the key "${withoutSecretNames(first)}" has disappeared from "${this.prefix}"`;
    return `${fact}${others.length ? ` with ${others.length} more` : ""}; it was deleted, or this user may no longer read it`;
  }
}
