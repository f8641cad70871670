// Below a segment "secrets", even the key of a map may be a secret, such as a token that is mapped to its user.
import { isPlainObject } from "./objects.js";

const SECRETS = "secrets";
export const HIDDEN_NAME = "*";
/** A getter in a recursive schema can return new schemas without end. */
const MAX_SCHEMAS = 10_000;

/** Returns a key in which "*" stands for all that is below a segment "secrets". */
export function withoutSecretNames(key: string): string {
  return key.replace(/(^|\/)secrets\/.*/s, `$1${SECRETS}/${HIDDEN_NAME}`);
}

/** Decides which names in the document of a key a message may show. */
export class SecretNames {
  readonly #isSecretKey: boolean;
  #declared: Set<string> | undefined;

  constructor(
    key: string,
    readonly document: unknown,
    readonly schema: object,
  ) {
    this.#isSecretKey = key.split("/").includes(SECRETS);
  }

  /** The names that the document has below a segment "secrets", and that the schema does not declare. */
  all(value = this.document, isSecret = this.#isSecretKey): string[] {
    if (Array.isArray(value)) return value.flatMap((item) => this.all(item ?? null, isSecret));
    if (!isPlainObject(value)) return [];
    return Object.entries(value).flatMap(([name, member]) => [
      ...(isSecret && !this.#declares(name) ? [name] : []),
      ...this.all(member ?? null, isSecret || name === SECRETS),
    ]);
  }

  /** Returns a path without such names. One that the document lacks can only come from the application. */
  hideIn(path: readonly PropertyKey[]): PropertyKey[] {
    let [member, isSecret, isMissing] = [this.document, this.#isSecretKey, false];
    return path.map((step) => {
      // A name below a string is not missing, since the schema may have parsed that string.
      isMissing ||= isPlainObject(member) && !Object.hasOwn(member, step);
      const isIndex = Array.isArray(member) && typeof step === "number";
      const isShown = !isSecret || isMissing || isIndex || this.#declares(String(step));
      [member, isSecret] = [Object(member)[step], isSecret || step === SECRETS];
      return isShown ? step : HIDDEN_NAME;
    });
  }

  #declares(name: string): boolean {
    this.#declared ??= fieldsOf(this.schema);
    return this.#declared.has(name);
  }
}

/**
 * The names of the fields at any depth. Standard Schema does not reveal them, so this knows where zod (`shape`) and
 * Valibot (`entries`) keep them. What it misses is merely hidden.
 */
function fieldsOf(root: object): Set<string> {
  const [names, schemas] = [new Set<string>(), new Set([root])];
  for (const schema of schemas) {
    if (schemas.size > MAX_SCHEMAS) break;
    const { _def: definition = schema, shape, entries } = Object(schema);
    const fields = Object(shape ?? entries);
    for (const name of Object.keys(fields)) names.add(name);
    // The getters of a definition are left alone, since they compute defaults with code of the application.
    const parts = Object.values(Object.getOwnPropertyDescriptors(definition)).flatMap(({ value }) => value);
    for (const part of [...Object.values(fields), ...parts]) if ("~standard" in Object(part)) schemas.add(part);
  }
  return names;
}
