// Sentences with code, and links to the documentation.
import type { ComponentChildren } from "preact";
import { Name } from "../ui/parts";

/** Text with code between backticks. Names of nodes in it cannot hide what is around them. */
export function Prose({ children }: { children: string }) {
  return (
    <>
      {children.split("`").map((part, at) => {
        if (part === "") return null;
        return at % 2 === 0 ? <Name key={at}>{part}</Name> : <code key={at}>{part}</code>;
      })}
    </>
  );
}

const DOCS = "https://github.com/kvs-project/kvs/blob/main/docs/";

/** A link to a page below docs/, such as `backup.md#restore`. */
export function DocsLink({ page, children }: { page: string; children: ComponentChildren }) {
  return (
    <a href={DOCS + page} target="_blank" rel="noreferrer">
      {children}
    </a>
  );
}
