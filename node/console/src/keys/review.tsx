// The last look at an edit before it is saved.
import type { ComponentChildren } from "preact";
import { useMemo } from "preact/hooks";
import { FieldList } from "../differences/field_list";
import { Dialog } from "../ui/dialog";
import type { Action } from "../ui/resource";
import type { Draft } from "./editing";
import { DifferenceView } from "./text";

interface Props {
  path: string;
  draft: Draft;
  save: Action;
  disabled: boolean;
  onClose: () => void;
  /** Warnings and the results of checks. */
  children: ComponentChildren;
}

export function Review({ path, draft: { base, form, text }, save, disabled, onClose, children }: Props) {
  const edited = useMemo(() => ({ ...base, uuid: "draft", bytes: new TextEncoder().encode(text) }), [base, text]);
  const { syntax } = form;
  return (
    <Dialog title="Save these changes?" onClose={onClose} submit="Save" action={save} disabled={disabled} wide>
      {children}
      {syntax !== "plain" && <FieldList path={path} old={base} now={edited} isOpen />}
      <div class="sides soft">
        <span>Stored</span>
        <span>Your text</span>
      </div>
      <DifferenceView
        old={{ text: form.text, syntax, label: "Stored value" }}
        now={{ text, syntax, label: "Your value" }}
      />
    </Dialog>
  );
}
