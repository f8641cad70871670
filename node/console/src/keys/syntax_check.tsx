// Whether a text that is being typed is well-formed.
import { useEffect, useMemo, useState } from "preact/hooks";
import { Name } from "../ui/parts";
import { TYPING } from "../ui/pause";
import { loadYaml } from "./text";
import { jsonFault, type Syntax } from "./value";

export interface SyntaxCheck {
  /** The last error that was found. It stays during the next check, so that it does not flicker. */
  fault: string | undefined;
  /** Whether the check of the present text has ended, and allows saving it. */
  isPassed: boolean;
}

/** Nodes store any text as YAML. If the `original` is malformed too, as templates are, errors do not prevent saving. */
export function useSyntaxCheck(syntax: Syntax, text: string, original = ""): SyntaxCheck {
  const [yaml, setYaml] = useState<SyntaxCheck & { text: string }>();
  const json = useMemo(() => (syntax === "json" ? jsonFault(text) : undefined), [syntax, text]);
  useEffect(() => {
    if (syntax !== "yaml") return;
    const check = async () => {
      const { yamlFault } = await loadYaml();
      const fault = yamlFault(text)?.message;
      setYaml({ text, fault, isPassed: fault === undefined || yamlFault(original) !== undefined });
    };
    const unchecked = () => setYaml({ text, fault: undefined, isPassed: true });
    const timer = setTimeout(() => check().catch(unchecked), TYPING);
    return () => clearTimeout(timer);
  }, [syntax, text, original]);
  if (syntax !== "yaml") return { fault: json, isPassed: json === undefined };
  return { fault: yaml?.fault, isPassed: yaml?.text === text && yaml.isPassed };
}

export const SyntaxFault = ({ syntax, fault }: { syntax: Syntax; fault: string | undefined }) => (
  <span class="soft" role="status">
    {fault !== undefined && (
      <>
        <span class="badge bad">No valid {syntax.toUpperCase()}</span> <Name>{fault}</Name>
      </>
    )}
  </span>
);
