// A field for a point in time.
import { useState } from "preact/hooks";
import { Field } from "../ui/dialog";
import { formatMoment, parseMoment } from "./moment";

interface Props {
  label: string;
  /** Unix milliseconds; `undefined` while the text is not a time. */
  at: number | undefined;
  onChange: (at: number | undefined) => void;
}

export function MomentField({ label, at, onChange }: Props) {
  const [text, setText] = useState(at === undefined ? "" : formatMoment(at));
  const help =
    at === undefined
      ? "Type a time such as 10m ago or 2026-03-01 14:30."
      : `That is ${new Date(at).toLocaleString("en-GB", { dateStyle: "full", timeStyle: "long" })}.`;
  return (
    <Field label={label} help={help}>
      <input
        value={text}
        onInput={({ currentTarget: { value } }) => {
          setText(value);
          onChange(parseMoment(value, Date.now()));
        }}
        // People end a time with Enter, which must not confirm a preview that they have not read.
        onKeyDown={(event) => event.key === "Enter" && event.preventDefault()}
        aria-invalid={text !== "" && at === undefined}
        spellcheck={false}
        autocomplete="off"
      />
    </Field>
  );
}
