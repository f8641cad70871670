// Reads YAML. Nothing here writes it: the editor stores the text as it was typed, with its comments.
import { type Document, isAlias, isMap, isNode, isScalar, isSeq, parseAllDocuments, visit } from "yaml";
import type { Tree } from "../differences/fields";

export interface Fault {
  /** The position in the text. */
  offset: number;
  message: string;
}

/** The library's own search for repeated keys takes quadratic time. */
const parse = (text: string) => parseAllDocuments(text, { uniqueKeys: false, prettyErrors: false });

/** Returns the first error, with its line in the message; `undefined` if the text is YAML. */
export function yamlFault(text: string): Fault | undefined {
  const [fault] = parse(text).flatMap(faultsOf);
  if (fault === undefined) return undefined;
  const line = text.slice(0, Math.min(fault.offset, text.trimEnd().length)).split("\n").length;
  return { offset: Math.min(fault.offset, text.length), message: `Line ${line}: ${fault.message}` };
}

function faultsOf(document: Document): Fault[] {
  const faults = document.errors.map(({ pos: [offset], message }) => ({ offset, message }));
  if (faults.length > 0) return faults;
  const anchors = new Set<string>();
  visit(document, {
    Node(_, node) {
      if (!isAlias(node)) {
        if (node.anchor !== undefined) anchors.add(node.anchor);
      } else if (!anchors.has(node.source)) {
        faults.push({ offset: node.range?.[0] ?? 0, message: `There is no anchor &${node.source} before this alias` });
      }
      const names = new Set<unknown>();
      for (const { key } of isMap(node) ? node.items : []) {
        if (!isScalar(key) || key.source === "<<") continue;
        if (names.has(key.value)) faults.push({ offset: key.range?.[0] ?? 0, message: `${key.source} is repeated` });
        names.add(key.value);
      }
    },
  });
  return faults;
}

/** Returns `undefined` if the text is not YAML. Several documents become a list, and aliases are not expanded. */
export function yamlTree(text: string): Tree | undefined {
  const documents = parse(text);
  if (documents.some((document) => faultsOf(document).length > 0)) return undefined;
  const trees = documents.map(({ contents }) => treeOf(contents, "", new Map()));
  return trees.length > 1 ? trees : trees[0];
}

/** `anchors` collects the path of each anchor. An alias shows it, since moving the anchor changes its value. */
function treeOf(node: unknown, path: string, anchors: Map<string, string>): Tree {
  if (isAlias(node)) return `*${node.source} (${anchors.get(node.source) ?? "a key"})`;
  if (isNode(node) && node.anchor !== undefined) anchors.set(node.anchor, path);
  const below = (child: unknown, step: string) => treeOf(child, path + step, anchors);
  if (isSeq(node)) return node.items.map((item, at) => below(item, `[${at}]`));
  if (isMap(node)) return new Map(node.items.map(({ key, value }) => [String(key), below(value, `.${key}`)]));
  if (!isScalar(node)) return "null";
  // Quotation marks tell the string "1" from the number.
  const text = typeof node.value === "string" ? JSON.stringify(node.value) : node.source || "null";
  return node.tag?.startsWith("!") ? `${node.tag} ${text}` : text;
}
