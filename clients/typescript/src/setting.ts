// One setting of a connection in Node.js, which follows its file, and the Secret that provides omitted ones.
import { existsSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { env } from "node:process";
import { KvsError } from "./errors.js";

const VARIABLES = { url: "KVS_SECRET_URL", token: "KVS_SECRET_TOKEN", "ca.crt": "KVS_SECRET_CA" };

/** A file of the Secret, and the variable that stands for it until it appears. */
interface Entry {
  file: string;
  variable: string | undefined;
}

/** Returns the entries of the Secret of a KvsUser. */
export function findSecret(): (name: keyof typeof VARIABLES) => Entry {
  const folder = env.KVS_SECRET_DIR || "/var/run/kvs";
  // Variables keep what the Secret had when the container started. So none is used beside a mounted file: it could
  // bring back an authority that was removed.
  const isMounted = Object.keys(VARIABLES).some((name) => existsSync(join(folder, name)));
  return (name) => ({ file: join(folder, name), variable: isMounted ? undefined : VARIABLES[name] });
}

/** The last valid value of a file or of an entry of the Secret. Creating it fails if that is invalid. */
export class Setting<T> {
  value: T | undefined;
  isFromVariable = false;
  #file: string | undefined;
  /** The last valid text of the file. Texts are compared, since the time of a file can stay the same after a change. */
  #text: string | undefined;
  #isFailing = false;

  constructor(
    readonly name: string,
    readonly parse: (text: string, source: string) => T,
    origin: string | Entry | undefined,
  ) {
    if (typeof origin === "string") {
      this.#read(origin);
      // A pipe, such as that of `<(command)` in a shell, can be read only once.
      if (statSync(origin).isFile()) this.#file = origin;
    } else if (origin) {
      const { file, variable = "" } = origin;
      const text = env[variable];
      if (text) [this.value, this.isFromVariable] = [parse(trimmed(text), variable), true];
      this.#file = file;
      this.#load();
    }
  }

  /** Returns whether the value has changed. While the file is missing or invalid, the last value stays. */
  reload(warn: (message: string) => void): boolean {
    const last = this.#text;
    try {
      this.#load();
      this.#isFailing = false;
    } catch (error) {
      if (!this.#isFailing) warn(`using the last ${this.name}: ${error}`);
      this.#isFailing = true;
    }
    return this.#text !== last;
  }

  #load(): void {
    // A file of the Secret that has never been there is not missing.
    if (this.#file && (this.#text !== undefined || existsSync(this.#file))) this.#read(this.#file);
  }

  #read(file: string): void {
    const text = read(file);
    if (text === this.#text) return;
    this.value = this.parse(text, `the file ${file}`);
    [this.#text, this.isFromVariable] = [text, false];
  }
}

function read(file: string): string {
  try {
    return trimmed(readFileSync(file, "utf8"));
  } catch (cause) {
    throw new KvsError(`cannot read ${file}: ${cause}`, { cause });
  }
}

/** Omits the white space and the byte order marks that editors add. Joined files have a mark before each part. */
function trimmed(text: string): string {
  return text.replaceAll("\ufeff", "").trim();
}
