// The dialog of every action on this page, and the commands beside it.
import type { ComponentChildren } from "preact";
import { usePage } from "../ui/context";
import { Dialog } from "../ui/dialog";
import { Command } from "../ui/parts";
import { useAction } from "../ui/resource";
import { commandLines, type Operation, send } from "./operations";

export function OperationCommand({ operation }: { operation: Operation }) {
  const { identity } = usePage();
  return <Command lines={() => commandLines(identity, operation)} />;
}

interface Props<T> {
  title: string;
  submit: string;
  operation: Operation;
  /** Shown for some seconds once it is done. */
  message?: string;
  /** Whether something is missing that the operation needs. */
  disabled?: boolean;
  onDone: (result: T) => void;
  onClose: () => void;
  danger?: boolean;
  children?: ComponentChildren;
}

/** Asks before an operation, or for what it needs. Stays open with the node's reason if it fails. */
export function OperationDialog<T = void>({
  operation,
  message,
  onDone,
  onClose,
  disabled = false,
  children,
  ...dialog
}: Props<T>) {
  const { identity, notify } = usePage();
  const action = useAction(async () => {
    const result = await send<T>(identity.api, operation);
    if (message !== undefined) notify(message);
    onClose();
    onDone(result);
  });
  return (
    <Dialog {...dialog} disabled={disabled} action={action} onClose={onClose}>
      {children}
      {!disabled && <OperationCommand operation={operation} />}
    </Dialog>
  );
}
