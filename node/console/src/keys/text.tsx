// The editor as a component. It is loaded when it is first needed.
import { useEffect, useRef, useState } from "preact/hooks";
import type { TextOptions } from "./editor";

/** Also called before there is a text, so that the first one opens at once, and even if the node is gone by then. */
export const load = () => import("./editor");

export const loadYaml = async () => (await load()).loadYaml();

/** Shows a text. It is replaced if `version` changes, and not with each edit. */
export function TextView({ version, ...options }: TextOptions & { version: string }) {
  return <Editor key={version} show={(editor, parent) => editor.showText(parent, options)} fallback={options.text} />;
}

/** Shows two texts side by side. */
export function DifferenceView({ old, now }: { old: TextOptions; now: TextOptions }) {
  return <Editor show={(editor, parent) => editor.showDifference(parent, old, now)} fallback="" />;
}

interface EditorProps {
  show: (editor: typeof import("./editor"), parent: HTMLElement) => () => void;
  /** Shown until the editor is there. */
  fallback: string;
}

const FALLBACK = 10_000;

function Editor({ show, fallback }: EditorProps) {
  const place = useRef<HTMLDivElement>(null);
  const [failed, setFailed] = useState(false);
  const shown = useRef(show);
  useEffect(() => {
    let remove = () => {};
    let removed = false;
    load().then(
      (editor) => {
        if (!removed && place.current !== null) remove = shown.current(editor, place.current);
      },
      () => setFailed(true),
    );
    return () => {
      removed = true;
      remove();
    };
  }, []);
  return (
    <div class="text" ref={place}>
      <pre>{fallback.slice(0, FALLBACK)}</pre>
      {failed && <p class="failure">The editor could not be loaded. Is the node running?</p>}
    </div>
  );
}
