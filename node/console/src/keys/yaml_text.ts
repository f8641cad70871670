// Reads YAML. Nothing here writes it: the editor stores the text as it was typed, with its comments.
import { type Document, isAlias, isMap, isScalar, isSeq, parseAllDocuments, visit } from "yaml";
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
  const trees = documents.map(({ contents }) => treeOf(contents));
  return trees.length > 1 ? trees : trees[0];
}

function treeOf(node: unknown): Tree {
  if (isSeq(node)) return node.items.map(treeOf);
  if (isMap(node)) return new Map(node.items.map(({ key, value }) => [String(key), treeOf(value)]));
  if (isAlias(node)) return `*${node.source}`;
  if (!isScalar(node)) return "null";
  // Quotation marks tell the string "1" from the number.
  const text = typeof node.value === "string" ? JSON.stringify(node.value) : node.source || "null";
  return node.tag?.startsWith("!") ? `${node.tag} ${text}` : text;
}
