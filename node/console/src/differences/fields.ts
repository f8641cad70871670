// The fields of a document, each with its path.
import { type Node, type ParseError, parseTree } from "jsonc-parser";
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

/** Returns the scalars and empty collections by paths such as `.limits[0].size`. The path of a lone scalar is empty. */
export function fieldsOf(root: Tree): Map<string, Field> {
  const fields = new Map<string, Field>();
  const visit = (tree: Tree, path: string, isSecret: boolean) => {
    if (typeof tree === "string") {
      fields.set(path, { text: tree, isSecret: isSecret || containsSecret(tree) });
    } else if (Array.isArray(tree)) {
      if (tree.length === 0) visit("[]", path, false);
      const hasOption = tree.some((item) => typeof item === "string" && isSecretOption(item.replace(/^"/, "")));
      for (const [at, item] of tree.entries()) visit(item, `${path}[${at}]`, isSecret || hasOption);
    } else {
      if (tree.size === 0) visit("{}", path, false);
      for (const [name, item] of tree) visit(item, path + step(name), isSecret || isSecretKey(nameIn(tree, name)));
    }
  };
  visit(root, "", false);
  return fields;
}

const step = (name: string) => (/^[\p{L}\d_-]+$/u.test(name) ? `.${name}` : `[${JSON.stringify(name)}]`);

/** In `{name: DB_PASSWORD, value: …}`, the value is named by the field beside it, as are those of `kind: Secret`. */
function nameIn(fields: Map<string, Tree>, name: string): string {
  if (/^"?Secret"?$/.test(String(fields.get("kind")))) return "Secret";
  const given = name === "value" ? fields.get("name") : undefined;
  return typeof given === "string" ? given : name;
}
