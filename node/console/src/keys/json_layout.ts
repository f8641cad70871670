// Line breaks and spaces between the tokens of a JSON text. The tokens stay byte for byte, such as `1.10` or `\u00e4`:
// parsing and writing the value would change them.
import { createScanner, SyntaxKind } from "jsonc-parser";

/** `pretty` has a line for each member; the others are on one line, and `spaced` is what Python's `json.dumps` writes. */
export type Layout = "pretty" | "compact" | "spaced";

const INDENT = "  ";
const isOpening = (kind: SyntaxKind) => kind === SyntaxKind.OpenBraceToken || kind === SyntaxKind.OpenBracketToken;
const isClosing = (kind: SyntaxKind) => kind === SyntaxKind.CloseBraceToken || kind === SyntaxKind.CloseBracketToken;

export function layOut(text: string, layout: Layout): string {
  const scanner = createScanner(text, true);
  const parts: string[] = [];
  let depth = 0;
  let before = SyntaxKind.Unknown;
  for (let kind = scanner.scan(); kind !== SyntaxKind.EOF; kind = scanner.scan()) {
    if (isClosing(kind)) depth -= 1;
    parts.push(layout === "pretty" ? prettyGap(before, kind, depth) : gap(before, layout));
    parts.push(text.slice(scanner.getTokenOffset(), scanner.getTokenOffset() + scanner.getTokenLength()));
    if (isOpening(kind)) depth += 1;
    before = kind;
  }
  return parts.join("");
}

function gap(before: SyntaxKind, layout: Layout): string {
  const follows = before === SyntaxKind.CommaToken || before === SyntaxKind.ColonToken;
  return follows && layout === "spaced" ? " " : "";
}

function prettyGap(before: SyntaxKind, kind: SyntaxKind, depth: number): string {
  if (before === SyntaxKind.ColonToken) return " ";
  const isEmpty = isOpening(before) && isClosing(kind);
  const breaks = isOpening(before) || before === SyntaxKind.CommaToken || isClosing(kind);
  return breaks && !isEmpty ? `\n${INDENT.repeat(Math.max(depth, 0))}` : "";
}

/** The layout of a text on one line; `undefined` if it has its own, which an editor has to keep. */
export function layoutOf(text: string): "compact" | "spaced" | undefined {
  if (text.includes("\n")) return undefined;
  return (["compact", "spaced"] as const).find((layout) => layOut(text, layout) === text);
}
