// Saves a key with all keys below it as a file.
import { useState } from "preact/hooks";
import { type Api, keyRoute, TOO_LARGE, tooLarge } from "../api/client";
import type { operations } from "../api/schema";
import { curl, curlPages, kvs, type Option, STRICT, shell } from "../commands";
import { usePage } from "../ui/context";
import { Dialog, Field } from "../ui/dialog";
import { Command, count, Name } from "../ui/parts";
import { useAction } from "../ui/resource";
import { save } from "../ui/save";

interface Format {
  /** As `kvs export --as` names it. */
  name: string;
  title: string;
  extension: string;
  /** As the node names it. All values for `kvs import` are read page by page instead, so that there is no limit. */
  as?: string;
}

const LINES: Format = {
  name: "kvs",
  title: "For kvs import: all values, with types and expiries",
  extension: "ndjson",
};
const FORMATS: Format[] = [
  LINES,
  { name: "json", title: "JSON: one document", extension: "json", as: "json" },
  { name: "yaml", title: "YAML: one document", extension: "yaml", as: "yaml" },
  { name: "env", title: ".env: variables such as DB_HOST", extension: "env", as: "env" },
  { name: "consul", title: "For consul kv import", extension: "json", as: "consul" },
  { name: "dir", title: "ZIP: a file for each key", extension: "zip", as: "zip" },
];

type Dialect = NonNullable<NonNullable<operations["export"]["parameters"]["query"]>["dialect"]>;

/** The programs that read .env files. */
const DIALECTS: Record<Dialect, string> = {
  sh: "A shell",
  compose: "Docker Compose",
  python: "python-dotenv",
  node: "dotenv for Node.js",
};

/** Keys that are missing in a file, since its format cannot hold them. */
interface LeftOut {
  count: number;
  /** Of the first ones. */
  reasons: string[];
}

/** All values as JSON lines. They stay text, since numbers would lose digits in JavaScript. */
async function readLines(api: Api, path: string): Promise<Blob> {
  const parts: BlobPart[] = [];
  let after: string | null = null;
  do {
    const query = { after, self: path !== "" };
    const headers = { accept: "application/x-ndjson" };
    const response = await api.send(keyRoute(path, "_tree"), { query, headers });
    const lines = (await response.text()).split("\n").filter((line) => line !== "");
    const last = lines.at(-1) ?? "";
    after = last.startsWith('{"next":') ? (JSON.parse(last) as { next: string }).next : null;
    parts.push((after === null ? lines : lines.slice(0, -1)).map((line) => `${line}\n`).join(""));
  } while (after !== null);
  return new Blob(parts);
}

export function Export({ path, onClose }: { path: string; onClose: () => void }) {
  const { identity, notify } = usePage();
  const [format, setFormat] = useState(LINES);
  const [reader, setReader] = useState("");
  const dialect = (format.as === "env" && reader) || undefined;
  const [leftOut, setLeftOut] = useState<LeftOut>();
  const name = path === "" ? "kvs" : (path.split("/").at(-1) ?? "");
  const download = useAction(async () => {
    const fileName = `${name}.${format.extension}`;
    if (format.as === undefined) save(await readLines(identity.api, path), fileName);
    else {
      const request = identity.api.send(keyRoute(path, "_export"), { query: { as: format.as, dialect } });
      const response = await request.catch((error) => {
        throw tooLarge(error, "This is too much for the console", "The line for kvs below exports any number of keys.");
      });
      save(await response.blob(), fileName);
      const count = Number(response.headers.get("kvs-left-out"));
      const reasons = (response.headers.get("kvs-left-out-reasons") ?? "").split(", ");
      if (count > 0) return setLeftOut({ count, reasons: reasons.map(decodeURIComponent) });
    }
    notify("Exported");
    onClose();
  });
  const choose = (format: Format) => {
    setFormat(format);
    setLeftOut(undefined);
  };
  const lines = () => {
    const options: Option[] = format === LINES ? [] : [["--as", format.name]];
    if (format.name === "dir") options.push(["--output", name]);
    if (dialect !== undefined) options.push(["--dialect", dialect]);
    const query = `as=${format.as}${dialect === undefined ? "" : `&dialect=${dialect}`}`;
    const url = (route: string) => `${identity.server}/${keyRoute(path, route)}`;
    const authenticated = identity.who !== null;
    const pages = { url: `${url("_tree")}?limit=5000${path === "" ? "" : "&self"}`, authenticated };
    const output = format.name === "dir" ? `${name}.zip` : undefined;
    return {
      kvs: kvs(identity.server, "export", path === "" ? [] : [path], options),
      curl:
        format.as === undefined
          ? curlPages({ ...pages, headers: ["accept: application/x-ndjson"] }, shell("sed", '/^{"next":/d; /^$/d'))
          : curl({ url: `${url("_export")}?${query}`, headers: [STRICT], output, authenticated }),
    };
  };
  return (
    <Dialog title="Export" onClose={onClose} submit="Download" action={download}>
      <p class="key">
        <Name>{path === "" ? "All keys" : path}</Name>
      </p>
      {FORMATS.map((each) => (
        <p key={each.name}>
          <label class="choice">
            <input type="radio" name="format" checked={each === format} onChange={() => choose(each)} />
            {each.title}
          </label>
        </p>
      ))}
      {format.as === "env" && (
        <Field label="Dialect" help="Programs need different quotes for values such as it's $5.">
          <select value={reader} onChange={(event) => setReader(event.currentTarget.value)}>
            <option value="">Docker Compose, without values that a shell would run</option>
            {Object.entries(DIALECTS).map(([name, title]) => (
              <option key={name} value={name}>
                {title}
              </option>
            ))}
          </select>
        </Field>
      )}
      {leftOut !== undefined && (
        <div class="advice" role="status">
          <p>The file is saved, without {count(leftOut.count, "key")} that this format cannot hold:</p>
          {leftOut.reasons.map((reason) => (
            <p class="key" key={reason}>
              <Name>{reason}</Name>
            </p>
          ))}
          {leftOut.count > leftOut.reasons.length && <p>…</p>}
        </div>
      )}
      <Command lines={lines} isNeeded={download.error?.status === TOO_LARGE} />
    </Dialog>
  );
}
