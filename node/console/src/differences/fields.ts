// The fields of a document, each with its path.
import { type Node, type ParseError, parse, parseTree } from "jsonc-parser";
import { containsSecret, isSecretKey, isSecretOption } from "../secrets";

/** A parsed document. A scalar is its text, so that numbers such as `1.10` and long ids stay exact. */
export type Tree = string | Tree[] | Map<string, Tree>;

export interface Field {
  text: string;
  isSecret: boolean;
}

/** Returns `undefined` if the text is not JSON. */
export function jsonTree(text: string): Tree | undefined {
  const convert = ({ type, children = [], offset, length }: Node): Tree => {
    if (type === "array") return children.map(convert);
    if (type !== "object") return text.slice(offset, offset + length);
    return new Map(children.map(({ children: [name, value] = [] }) => [name?.value, value ? convert(value) : ""]));
  };
  const errors: ParseError[] = [];
  const root = parseTree(text, errors, { disallowComments: true });
  return root === undefined || errors.length > 0 ? undefined : convert(root);
}

/**
 * Returns the scalars and empty collections by paths such as `.limits[0].size`. The path of a lone scalar is empty.
 * A collection is also secret if it is so in the version that it is `compared` with.
 */
export function fieldsOf(root: Tree | undefined, compared?: Tree): Map<string, Field> {
  const fields = new Map<string, Field>();
  const visit = (tree: Tree, path: string, isInSecret: boolean, other?: Tree) => {
    const isSecret = isInSecret || marksSecret(tree) || (typeof other === "object" && marksSecret(other));
    if (typeof tree === "string") {
      fields.set(path, { text: tree, isSecret });
    } else if (Array.isArray(tree)) {
      if (tree.length === 0) visit("[]", path, false);
      const others = Array.isArray(other) ? other : [];
      for (const [at, item] of tree.entries()) visit(item, `${path}[${at}]`, isSecret, others[at]);
    } else {
      if (tree.size === 0) visit("{}", path, false);
      const others = other instanceof Map ? other : undefined;
      for (const [name, item] of tree) visit(item, path + step(name), isSecret || isSecretKey(name), others?.get(name));
    }
  };
  if (root !== undefined) visit(root, "", false, compared);
  return fields;
}

const step = (name: string) => (/^[\p{L}\d_-]+$/u.test(name) ? `.${name}` : `[${JSON.stringify(name)}]`);

/** Whether its content makes all of a tree secret, as in `[--password, …]` or `{name: DB_PASSWORD, value: …}`. */
function marksSecret(tree: Tree): boolean {
  if (typeof tree === "string") return containsSecret(scalarOf(tree));
  if (Array.isArray(tree)) return tree.some((item) => isSecretOption(scalarOf(item).replace(/^"/, "")));
  return scalarOf(tree.get("kind")) === '"Secret"' || (tree.has("value") && isSecretKey(scalarOf(tree.get("name"))));
}

/** A scalar without needless escapes, such as those in `postgres:\/\/`. It is empty for a collection. */
function scalarOf(tree: Tree | undefined): string {
  if (typeof tree !== "string") return "";
  return tree.startsWith('"') ? JSON.stringify(parse(tree)) : tree;
}
