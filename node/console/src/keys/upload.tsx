// Replaces a value by the content of a file.
import { useState } from "preact/hooks";
import { usePage } from "../ui/context";
import { Dialog, Field } from "../ui/dialog";
import { Command } from "../ui/parts";
import { useAction } from "../ui/resource";
import type { Stored } from "./key";
import { ManagedWarning } from "./managed";
import { putLines } from "./put_lines";
import { ttlUntil, writeValue } from "./value";

interface Props {
  path: string;
  stored: Stored;
  onClose: () => void;
  onDone: () => void;
}

export function Upload({ path, stored, onClose, onDone }: Props) {
  const { identity, notify } = usePage();
  const [file, setFile] = useState<File>();
  const [type, setType] = useState(stored.value.contentType);
  const choose = (chosen: File | undefined) => {
    setFile(chosen);
    setType(chosen?.type || stored.value.contentType);
  };
  const upload = useAction(async () => {
    if (file === undefined) return;
    const write = { contentType: type, body: file, replaces: stored.value.uuid, expires: stored.metadata.expires };
    await writeValue(identity.api, path, write);
    notify("Uploaded");
    onDone();
  });
  const lines = () =>
    putLines(identity, path, {
      content: { input: file?.name ?? "FILE" },
      contentType: type,
      replaces: stored.value.uuid,
      ttl: ttlUntil(stored.metadata.expires),
    });
  return (
    <Dialog
      title="Replace the value by a file"
      onClose={onClose}
      submit="Upload"
      action={upload}
      disabled={file === undefined || type === ""}
    >
      <Field label="File">
        <input type="file" onChange={(event) => choose(event.currentTarget.files?.[0])} />
      </Field>
      <Field label="Content type" help="application/json is checked; any other type is stored as it is.">
        <input value={type} onInput={(event) => setType(event.currentTarget.value.trim())} autocomplete="off" />
      </Field>
      <ManagedWarning keys={[path]} />
      <Command lines={lines} />
    </Dialog>
  );
}
