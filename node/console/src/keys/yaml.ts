// Support for YAML. It is a file of its own that browsers load when they first show such a value.
import { yaml } from "@codemirror/lang-yaml";
import { linter } from "@codemirror/lint";
import { yamlFault } from "./yaml_text";

export { yamlFault, yamlTree } from "./yaml_text";

export const yamlMode = () => [
  yaml(),
  linter(
    ({ state }) => {
      const fault = yamlFault(state.doc.toString());
      return fault ? [{ from: fault.offset, to: fault.offset, severity: "error", message: fault.message }] : [];
    },
    { delay: 300 },
  ),
];
