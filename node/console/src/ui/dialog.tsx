// A question or form in front of the page. The browser keeps the focus within it, and Escape closes it.
import type { ComponentChildren } from "preact";
import { useEffect, useId, useLayoutEffect, useRef } from "preact/hooks";
import { StoreName } from "../store";
import { usePage } from "./context";
import { Failure } from "./parts";
import type { Action } from "./resource";

interface Props {
  title: string;
  onClose: () => void;
  /** What the button does, such as `Delete`; without one, there is only a button to close. */
  submit?: string;
  action?: Action;
  disabled?: boolean;
  danger?: boolean;
  wide?: boolean;
  children: ComponentChildren;
}

export function Dialog({ title, onClose, submit, action, disabled, danger, wide, children }: Props) {
  const dialog = useRef<HTMLDialogElement>(null);
  const id = useId();
  const { identity, store } = usePage();
  useEffect(() => dialog.current?.showModal(), []);
  // The cleanup of `useEffect` runs a frame late, and would take the focus from a field that has got it meanwhile.
  useLayoutEffect(() => {
    const shown = dialog.current;
    const before = document.activeElement;
    return () => {
      shown?.close();
      if (before instanceof HTMLElement) before.focus();
    };
  }, []);
  const onSubmit = (event: Event) => {
    event.preventDefault();
    if (!disabled) action?.run();
  };
  const cancel = (event: Event) => {
    event.preventDefault();
    onClose();
  };
  return (
    <dialog ref={dialog} aria-labelledby={id} class={wide ? "wide" : undefined} onCancel={cancel}>
      <form onSubmit={onSubmit}>
        <h2 id={id}>{title}</h2>
        <div class="content">{children}</div>
        <Failure error={action?.error} />
        <footer>
          {submit !== undefined && <StoreName store={store} server={identity.server} />}
          <button type="button" onClick={onClose}>
            {submit === undefined ? "Close" : "Cancel"}
          </button>
          {submit !== undefined && (
            <button type="submit" class={danger ? "danger" : "primary"} disabled={disabled || action?.running}>
              {action?.running ? "Working…" : submit}
            </button>
          )}
        </footer>
      </form>
    </dialog>
  );
}

/** A field of a form, with its label and a sentence of help. */
export function Field({
  label,
  help,
  children,
}: {
  label: string;
  help?: ComponentChildren;
  children: ComponentChildren;
}) {
  return (
    <label class="field">
      <span>{label}</span>
      {children}
      {help !== undefined && <small>{help}</small>}
    </label>
  );
}
