// Writes the keys of a file. The node reads it, so that all formats of `kvs import` work.

import { useState } from "preact/hooks";
import { ApiError, TOO_LARGE, tooLarge } from "../api/client";
import type { operations } from "../api/schema";
import type { ImportProblem } from "../api/types";
import { capture, curl, curlBatch, kvs, type Option, shell } from "../commands";
import { usePage } from "../ui/context";
import { Dialog, Field } from "../ui/dialog";
import { Command, count, Failure, Loading, Name, size } from "../ui/parts";
import { useAction, useResource } from "../ui/resource";
import { ManagedWarning } from "./managed";
import { hasWholeKeys, ORIGINAL_KEYS, type Placement, placementOf } from "./placement";

/** What the node has found in a file: requests that write it. */
interface Parsed {
  items: { op: "put"; key: string; content_type: string; data_base64: string; ttl?: string }[];
  format: string;
  /** Entries that cannot be written, with the reason and what would help. */
  problems: ImportProblem[];
  /** Places that other programs would read differently. */
  notices: string[];
  /** Numbers of entries without a meaning here, by kind. */
  left_out: Record<string, number>;
}

type Source = NonNullable<NonNullable<operations["parse_file"]["parameters"]["query"]>["from"]>;

/** Formats that can be named if the node does not recognise one. */
const SOURCES: Record<Source, string> = {
  kvs: "kvs export",
  consul: "Consul",
  etcd: "etcd",
  redis: "Redis",
  couchdb: "CouchDB",
  json: "JSON",
  yaml: "YAML",
  toml: "TOML",
  kubernetes: "Kubernetes: ConfigMaps, Secrets",
  env: ".env",
  properties: ".properties",
  csv: "CSV",
};

const rulesOf = (text: string) => text.split("\n").filter((rule) => rule !== "");

const USE_COMMAND = "The line for kvs below imports files of any size.";
const BATCH = 500;
const SHOWN = 20;

export function Import({ folder, onClose, onDone }: { folder: string; onClose: () => void; onDone: () => void }) {
  const { identity, notify } = usePage();
  const [file, setFile] = useState<File>();
  const [from, setFrom] = useState("");
  const [column, setColumn] = useState("");
  const [decimal, setDecimal] = useState("");
  /** The last file that the node has read as CSV. Its fields stay while it is read again. */
  const [table, setTable] = useState<File>();
  const isTable =
    from === "csv" || (from === "" && file !== undefined && (file === table || /\.[ct]sv$/i.test(file.name)));
  const [chosen, choose] = useState<Placement>();
  /** What suits the file, until the user chooses something else. */
  const [suggested, suggest] = useState<Placement>();
  const { under, renames } = chosen ?? suggested ?? { under: folder, renames: "" };
  const setRenames = (renames: string) => choose({ under, renames });
  const openFile = (file: File | undefined) => {
    setFile(file);
    suggest(undefined);
  };
  const [split, setSplit] = useState(false);
  const [replace, setReplace] = useState(false);
  const [done, setDone] = useState(0);
  const options = {
    under: under || undefined,
    from: from || undefined,
    key: column || undefined,
    decimal: decimal || undefined,
    split: split || undefined,
    rename: renames || undefined,
  };
  const rename = (rule: string) => setRenames([...rulesOf(renames), rule].join("\n"));
  const parsed = useResource(
    `${file?.name} ${file?.size} ${file?.lastModified} ${JSON.stringify(options)}`,
    async (signal): Promise<Parsed | null> => {
      if (file === undefined) return null;
      const query = { name: file.name, ...options };
      const headers = { "content-type": "application/octet-stream" };
      try {
        const read: Parsed = await identity.api.json("api/import", {
          method: "POST",
          body: file,
          query,
          headers,
          signal,
        });
        if (read.format === "csv") setTable(file);
        if (hasWholeKeys(read.format) && folder !== "" && !chosen && !suggested) {
          const keys = read.items.map(({ key }) => key.slice(folder.length + 1));
          suggest(placementOf(folder, file.name, keys));
        }
        return read;
      } catch (error) {
        throw tooLarge(error, "This file is too large for the console", `It has ${size(file.size)}. ${USE_COMMAND}`);
      }
    },
  );
  const found = parsed.data ?? null;
  // The reasons can be out of view, unlike the button.
  const skips = found?.items.length && found.problems.length ? ", skip invalid entries" : "";
  const write = useAction(async () => {
    if (found === null) return;
    let existing = 0;
    for (let at = 0; at < found.items.length; at += BATCH) {
      const items = found.items.slice(at, at + BATCH).map((item) => (replace ? item : { ...item, if_none_match: "*" }));
      const result: { items: { status: number; problem?: { detail?: string } }[] } = await identity.api.json(
        "kv/_batch",
        { method: "POST", json: { items } },
      );
      const failed = result.items.findIndex(({ status }) => status >= 300 && status !== 412);
      if (failed >= 0) {
        const reason = result.items[failed]?.problem?.detail ?? "It was refused.";
        throw ApiError.own(`${items[failed]?.key} could not be written`, `${reason} Other keys may be written.`);
      }
      existing += result.items.filter(({ status }) => status === 412).length;
      setDone(at + items.length);
    }
    notify(`${count(found.items.length - existing, "key")} written${existing > 0 ? `, ${existing} existed` : ""}`);
    onDone();
  });
  const lines = () => {
    const name = file?.name ?? "FILE";
    const { rename, ...others } = options;
    const words = Object.entries(others).flatMap(([option, value]): Option[] =>
      value === undefined ? [] : value === true ? [[`--${option}`]] : [[`--${option}`, value]],
    );
    words.push(...rulesOf(renames).map((rule): Option => ["--rename", rule]));
    if (!replace) words.push(["--if-absent"]);
    const address = identity.api.url("api/import", { name, ...options });
    const authenticated = identity.who !== null;
    const parse = curl({
      method: "POST",
      url: `${identity.server}/api/import${address.search}`,
      input: name,
      authenticated,
    });
    const withParsed = (...words: string[]) => `printf '%s\\n' "$parsed" | ${shell("jq", ...words)}`;
    const condition = replace ? "" : ' | .if_none_match = "*"';
    const batches = `.items | range(0; length; ${BATCH}) as $at | {items: [.[$at:$at + ${BATCH}][]${condition}]}`;
    const write = `printf %s "$batch" | ${curlBatch(identity.server, authenticated, 412)} || exit`;
    const steps = [
      capture("parsed", parse),
      `batches=$(${withParsed("-c", batches)}) || exit`,
      `printf '%s\\n' "$batches" | while read -r batch; do [ "$batch" ] || continue; ${write}; done || exit`,
      withParsed("if .invalid == [] then {left_out} else error(.invalid | tojson) end"),
    ];
    return {
      // A hyphen alone would be standard input.
      kvs: kvs(identity.server, "import", [name === "-" ? "./-" : name], words),
      curl: `(${steps.join("; ")})`,
    };
  };
  return (
    <Dialog
      title="Import"
      onClose={onClose}
      submit={found === null ? "Import" : `Import ${count(found.items.length, "key")}${skips}`}
      action={write}
      disabled={found === null || found.items.length === 0}
    >
      <Field
        label="File"
        help="Exports of kvs, Consul, etcd, Redis and CouchDB; JSON, YAML, TOML; ConfigMaps and Secrets; .env, .properties, CSV"
      >
        <input type="file" onChange={(event) => openFile(event.currentTarget.files?.[0])} />
      </Field>
      <Field label="Format">
        <select value={from} onChange={(event) => setFrom(event.currentTarget.value)}>
          <option value="">By name and content</option>
          {Object.entries(SOURCES).map(([name, title]) => (
            <option key={name} value={name}>
              {title}
            </option>
          ))}
        </select>
      </Field>
      {isTable && (
        <>
          <Field label="Column with the keys" help="Empty: key, id or name">
            <input value={column} onInput={(event) => setColumn(event.currentTarget.value.trim())} autocomplete="off" />
          </Field>
          <Field label="Decimal mark" help="Without one, numbers such as 0,5 and 1,200.5 stay text">
            <select value={decimal} onChange={(event) => setDecimal(event.currentTarget.value)}>
              <option value="">Not given</option>
              <option value="point">Point: 1,200.5</option>
              <option value="comma">Comma: 1.200,5</option>
            </select>
          </Field>
        </>
      )}
      <Field label="Below this key">
        <input
          class="key"
          value={under}
          onInput={(event) => choose({ under: event.currentTarget.value.trim(), renames })}
          autocomplete="off"
          spellcheck={false}
        />
      </Field>
      <Field
        label="Rename parts of the keys"
        help="OLD=NEW, one a line: _internal=internal for a part anywhere, /old/app=app at the beginning"
      >
        <textarea
          class="key"
          rows={2}
          value={renames}
          onInput={(event) => setRenames(event.currentTarget.value)}
          spellcheck={false}
        />
      </Field>
      <p>
        <label class="choice">
          <input type="checkbox" checked={split} onChange={() => setSplit(!split)} /> A key for each member of a
          document
        </label>
      </p>
      <p>
        <label class="choice">
          <input type="checkbox" checked={replace} onChange={() => setReplace(!replace)} /> Replace existing values
        </label>
      </p>
      {file !== undefined && parsed.loading && <Loading />}
      <Failure error={parsed.error} />
      {found !== null && <Preview parsed={found} rename={rename} />}
      {found !== null && hasWholeKeys(found.format) && under !== "" && (
        <p class="advice">
          These keys differ from those in the export.{" "}
          <button type="button" class="quiet" onClick={() => choose(ORIGINAL_KEYS)}>
            Use the original keys
          </button>
        </p>
      )}
      <ManagedWarning keys={found?.items.map(({ key }) => key) ?? [under]} />
      {write.running && (
        <p role="status">
          <progress value={done} max={found?.items.length ?? 1} aria-label="Progress" />
        </p>
      )}
      <Command lines={lines} isNeeded={parsed.error?.status === TOO_LARGE} />
    </Dialog>
  );
}

function Preview({ parsed, rename }: { parsed: Parsed; rename: (rule: string) => void }) {
  const { items, problems, notices, left_out, format } = parsed;
  const advised = new Set(problems.flatMap((problem) => problem.rename ?? []));
  return (
    <div class="preview" role="status">
      <p>
        {count(items.length, "key")} found, read as {format}.
        {Object.entries(left_out).map(([kind, number]) => ` Left out: ${count(number, kind)}.`)}
      </p>
      <ul class="key">
        {items.slice(0, SHOWN).map(({ key }) => (
          <li key={key}>
            <Name>{key}</Name>
          </li>
        ))}
        {items.length > SHOWN && <li>…</li>}
      </ul>
      {problems.slice(0, SHOWN).map(({ reason, decimal }) => (
        <p class="failure" key={reason}>
          <Name>{reason}</Name>
          {decimal && "; choose the decimal mark above"}
        </p>
      ))}
      <div class="row">
        {[...advised].map((rule) => (
          <button type="button" key={rule} onClick={() => rename(rule)}>
            Rename <Name>{rule.replace("=", " to ")}</Name>
          </button>
        ))}
      </div>
      {notices.map((notice) => (
        <p class="advice" key={notice}>
          <Name>{notice}</Name>
        </p>
      ))}
    </div>
  );
}
