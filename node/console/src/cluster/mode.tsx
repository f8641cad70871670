import { usePage } from "../ui/context";
import { Dialog } from "../ui/dialog";
import { useAction } from "../ui/resource";

interface Props {
  mode: "normal" | "read_only";
  onClose: () => void;
  reload: () => void;
}

export function ModeDialog({ mode, onClose, reload }: Props) {
  const { identity, notify } = usePage();
  const isNormal = mode === "normal";
  const action = useAction(async () => {
    await identity.api.json("cluster/mode", { method: "POST", json: { mode } });
    notify(isNormal ? "This node accepts writes" : "This node is read-only");
    onClose();
    reload();
  });
  return (
    <Dialog
      title={isNormal ? "Accept writes again?" : "Make this node read-only?"}
      submit={isNormal ? "Accept writes" : "Make read-only"}
      action={action}
      onClose={onClose}
    >
      <p>
        {isNormal
          ? "Clients can write to this node again. This also ends a drain."
          : "Clients that write to this node get 403, also after a restart, until you accept writes again."}
      </p>
    </Dialog>
  );
}
