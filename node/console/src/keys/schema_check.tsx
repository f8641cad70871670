// Whether a text matches the schemas of its key. The node decides, so that the verdict is that of a real write.
import { useEffect } from "preact/hooks";
import { keyRoute } from "../api/client";
import type { Validation } from "../api/types";
import { useApi } from "../ui/context";
import { Name } from "../ui/parts";
import { pause, TYPING } from "../ui/pause";
import { useResource } from "../ui/resource";
import { type Form, textOf } from "./value";

interface Props {
  path: string;
  contentType: string;
  text: string;
  /** Of the value that is edited, whose layout is restored. */
  form?: Form;
}

export function SchemaCheck({ path, contentType, text, form }: Props) {
  const api = useApi();
  const { data, error, reload } = useResource(path, async (signal) => {
    await pause(TYPING, signal);
    const body = form === undefined ? text : textOf(text, form);
    const headers = { "content-type": contentType };
    return api.json<Validation>(keyRoute(path, "_validate"), { method: "POST", headers, body, signal });
  });
  const hasNoSchema = data?.schemas.length === 0;
  // The last verdict stays until the next one arrives, so that it does not flicker.
  useEffect(() => {
    if (!hasNoSchema) reload();
  }, [text, contentType, hasNoSchema, reload]);
  if (hasNoSchema) return null;
  return (
    <p class="schema-check" role="status">
      {error === undefined ? (
        data && <Verdict {...data} />
      ) : (
        <>
          The value could not be checked: <Name>{error.message}</Name>
        </>
      )}
    </p>
  );
}

function Verdict({ schemas, violation }: Validation) {
  if (!violation) {
    return (
      <>
        <span class="badge good">Valid</span> The value matches the schema of{" "}
        <code>
          <Name>{schemas.map((pattern) => pattern || "/").join(", ")}</Name>
        </code>
        .
      </>
    );
  }
  const { pattern, place, reason } = violation;
  return (
    <>
      <span class="badge bad">Invalid</span> The value violates the schema of{" "}
      <code>
        <Name>{pattern || "/"}</Name>
      </code>
      {place !== "" && (
        <>
          {" "}
          at{" "}
          <code>
            <Name>{place}</Name>
          </code>
        </>
      )}
      : <Name>{reason}</Name>
    </>
  );
}
