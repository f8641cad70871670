// The text editor. It is a file of its own that browsers load when a value is opened.
import { defaultKeymap, history, historyKeymap } from "@codemirror/commands";
import { json, jsonParseLinter } from "@codemirror/lang-json";
import {
  bracketMatching,
  codeFolding,
  foldGutter,
  foldKeymap,
  HighlightStyle,
  indentOnInput,
  syntaxHighlighting,
} from "@codemirror/language";
import { linter, lintKeymap } from "@codemirror/lint";
import { MergeView } from "@codemirror/merge";
import { highlightSelectionMatches, search, searchKeymap } from "@codemirror/search";
import { EditorState, type Extension, StateEffect } from "@codemirror/state";
import {
  drawSelection,
  EditorView,
  highlightActiveLine,
  highlightSpecialChars,
  keymap,
  lineNumbers,
} from "@codemirror/view";
import { tags } from "@lezer/highlight";
import type { Syntax } from "./value";

export interface TextOptions {
  text: string;
  syntax: Syntax;
  /** For screen readers. */
  label: string;
  /** Called after each edit. Without it, the text cannot be edited. */
  onChange?: ((text: string) => void) | undefined;
}

const colours = HighlightStyle.define([
  { tag: tags.propertyName, color: "light-dark(#7a3e00, #f0b37e)" },
  { tag: tags.string, color: "light-dark(#17693a, #8fd6a8)" },
  { tag: tags.number, color: "light-dark(#2456c9, #9db9ff)" },
  { tag: [tags.bool, tags.null], color: "light-dark(#8b2ba8, #e0a3f2)" },
  { tag: [tags.labelName, tags.typeName], color: "light-dark(#8b2ba8, #e0a3f2)" },
  { tag: tags.comment, color: "var(--soft)", fontStyle: "italic" },
]);

const theme = EditorView.theme({
  "&": { height: "100%", backgroundColor: "var(--card)", color: "var(--text)", fontSize: "14px" },
  "&.cm-focused": { outline: "2px solid var(--accent)" },
  ".cm-scroller": { fontFamily: 'ui-monospace, Menlo, Consolas, "DejaVu Sans Mono", monospace' },
  ".cm-gutters": { backgroundColor: "var(--code)", color: "var(--soft)", borderColor: "var(--line)" },
  ".cm-activeLine, .cm-activeLineGutter": { backgroundColor: "color-mix(in srgb, var(--accent) 9%, transparent)" },
  ".cm-cursor": { borderColor: "var(--text)" },
  "&.cm-focused > .cm-scroller > .cm-selectionLayer .cm-selectionBackground, .cm-selectionBackground": {
    backgroundColor: "var(--selected)",
  },
  ".cm-panels": { backgroundColor: "var(--code)", color: "var(--text)", borderColor: "var(--line)" },
  ".cm-textfield": { backgroundColor: "var(--card)", borderColor: "var(--soft)", color: "var(--text)" },
  ".cm-button": {
    backgroundImage: "none",
    backgroundColor: "var(--card)",
    borderColor: "var(--line)",
    color: "var(--text)",
  },
  ".cm-tooltip": { backgroundColor: "var(--card)", borderColor: "var(--line)", color: "var(--text)" },
  ".cm-foldPlaceholder": { backgroundColor: "var(--selected)", borderColor: "var(--line)", color: "var(--text)" },
  // The default character is missing in many fonts.
  ".cm-collapsedLines:before, .cm-collapsedLines:after": { content: '"…"' },
  ".cm-specialChar": { color: "var(--danger)" },
});

const extensions = ({ text, syntax, label, onChange }: TextOptions): Extension[] => [
  // Lines keep their ends. Where they differ, single ones are shown as characters.
  EditorState.lineSeparator.of(/\r\n/.test(text) && !/[^\r]\n/.test(text) ? "\r\n" : "\n"),
  EditorState.readOnly.of(onChange === undefined),
  EditorView.contentAttributes.of({ "aria-label": label, tabindex: "0" }),
  EditorView.editable.of(onChange !== undefined),
  EditorView.updateListener.of((update) => update.docChanged && onChange?.(update.state.sliceDoc())),
  EditorView.lineWrapping,
  lineNumbers(),
  highlightSpecialChars(),
  drawSelection(),
  highlightActiveLine(),
  highlightSelectionMatches(),
  search({ top: true }),
  history(),
  keymap.of([...defaultKeymap, ...searchKeymap, ...historyKeymap, ...foldKeymap, ...lintKeymap]),
  theme,
  syntaxHighlighting(colours),
  syntax === "plain" ? [] : [foldGutter(), codeFolding(), bracketMatching(), indentOnInput()],
  syntax === "json" ? [json(), linter(jsonParseLinter(), { delay: 300 })] : [],
];

/** It is loaded from here, so that it shares the editor's code. */
export const loadYaml = () => import("./yaml");

function addYaml(view: EditorView, { syntax }: TextOptions) {
  if (syntax !== "yaml") return;
  loadYaml().then(
    ({ yamlMode }) => view.dispatch({ effects: StateEffect.appendConfig.of(yamlMode()) }),
    // The text can be read and edited without colours.
    () => {},
  );
}

/** A root of its own: styles of the editor are then allowed by the page's Content-Security-Policy. */
function rootIn(parent: HTMLElement) {
  const root = parent.shadowRoot ?? parent.attachShadow({ mode: "open" });
  const place = document.createElement("div");
  place.style.height = "100%";
  root.replaceChildren(place);
  return { root, parent: place };
}

/** Shows a text. Returns what removes it. */
export function showText(parent: HTMLElement, options: TextOptions): () => void {
  const state = EditorState.create({ doc: options.text, extensions: extensions(options) });
  const view = new EditorView({ state, ...rootIn(parent) });
  addYaml(view, options);
  // The button that was pressed to edit it is gone, and with it the focus.
  if (options.onChange !== undefined) view.focus();
  return () => view.destroy();
}

/** Shows two texts side by side. The second can be edited if it has `onChange`. Returns what removes them. */
export function showDifference(parent: HTMLElement, old: TextOptions, now: TextOptions): () => void {
  const side = (options: TextOptions) => ({ doc: options.text, extensions: extensions(options) });
  const view = new MergeView({
    a: side(old),
    b: side(now),
    collapseUnchanged: { margin: 3, minSize: 8 },
    gutter: true,
    ...rootIn(parent),
  });
  addYaml(view.a, old);
  addYaml(view.b, now);
  return () => view.destroy();
}
