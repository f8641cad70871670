import { encodePath } from "../api/client";
import type { Backup } from "../api/types";
import { usePage } from "../ui/context";
import { Dialog } from "../ui/dialog";
import { Command, Name, Time } from "../ui/parts";
import { useAction } from "../ui/resource";
import { commandLines } from "./commands";

interface Props {
  backup: Backup;
  onClose: () => void;
  reload: () => void;
}

export function DeleteBackup({ backup, onClose, reload }: Props) {
  const { identity, notify } = usePage();
  const path = `api/backups/${encodePath(backup.name)}`;
  const action = useAction(async () => {
    await identity.api.json(path, { method: "DELETE" });
    notify("The backup was deleted");
    onClose();
    reload();
  });
  return (
    <Dialog title="Delete this backup?" submit="Delete" action={action} danger onClose={onClose}>
      <p>
        <Name>{backup.name}</Name>
        {backup.created && (
          <>
            , created <Time at={backup.created} />
          </>
        )}
        . It cannot be brought back.
      </p>
      <Command lines={() => commandLines(identity, ["backup delete", backup.name], { method: "DELETE", path })} />
    </Dialog>
  );
}
