// Forms that create, copy, rename and delete keys.

import { useState } from "preact/hooks";
import { ApiError, keyRoute } from "../api/client";
import { curl, curlBatch, curlPages, kvs, STRICT, shell } from "../commands";
import type { Identity } from "../identity";
import { go, placeLink } from "../router";
import { usePage } from "../ui/context";
import { Dialog, Field } from "../ui/dialog";
import { Command, count, Failure, Loading, Name, Progress } from "../ui/parts";
import { type Resource, useAction, useResource } from "../ui/resource";
import { useHidden } from "./hidden";
import type { Stored } from "./key";
import { ManagedWarning } from "./managed";
import { putLines } from "./put_lines";
import { SchemaCheck } from "./schema_check";
import { deleteEntries, entries, MOST_KEYS, transfer } from "./subtree";
import { useSyntaxCheck } from "./syntax_check";
import type { Syntax } from "./value";

const cleanKey = (typed: string) => typed.trim().replace(/^\/+|\/+$/g, "");

const hasDots = (key: string) => key.split("/").some((segment) => segment === "." || segment === "..");

const SYNTAXES: Record<Syntax, { title: string; contentType: string; help: string }> = {
  json: { title: "JSON", contentType: "application/json", help: 'Text needs quotation marks: "on"' },
  yaml: { title: "YAML", contentType: "application/yaml", help: "Stored as it is typed, with its comments" },
  plain: { title: "Plain text", contentType: "text/plain", help: "Stored as it is typed" },
};

interface NewKeyProps {
  /** The folder that the new key is suggested for. */
  folder: string;
  onClose: () => void;
  onDone: (key: string) => void;
}

export function NewKey({ folder, onClose, onDone }: NewKeyProps) {
  const { identity, notify } = usePage();
  const [key, setKey] = useState(folder === "" ? "" : `${folder}/`);
  const [text, setText] = useState("");
  const [syntax, setSyntax] = useState<Syntax>("json");
  const [ttl, setTtl] = useState("");
  const { title, contentType, help } = SYNTAXES[syntax];
  const { fault, isPassed } = useSyntaxCheck(syntax, text);
  const isComplete = cleanKey(key) !== "" && isPassed;
  const create = useAction(async () => {
    const path = cleanKey(key);
    // Browsers resolve these in URLs, so the value would arrive at another key.
    if (hasDots(path)) throw ApiError.own("This is no valid key", "A part of a key cannot be . or ..");
    const query = ttl.trim() === "" ? {} : { ttl: ttl.trim() };
    await identity.api
      .json(keyRoute(path), {
        method: "PUT",
        body: text,
        query,
        headers: { "content-type": contentType, "if-none-match": "*" },
      })
      .catch((error) => {
        if (!(error instanceof ApiError) || error.status !== 412) throw error;
        throw new ApiError(412, { title: "This key exists already", detail: "Open it to change its value." });
      });
    notify("Created");
    onDone(path);
    go(placeLink("keys", path));
  });
  const lines = () =>
    putLines(identity, cleanKey(key), {
      content: { body: text },
      contentType,
      replaces: null,
      ttl: ttl.trim() || undefined,
    });
  return (
    <Dialog title="New key" onClose={onClose} submit="Create" action={create} disabled={!isComplete}>
      <Field label="Key" help="Slashes make folders, such as shop/prices/tea.">
        <input
          class="key"
          value={key}
          onInput={(event) => setKey(event.currentTarget.value)}
          spellcheck={false}
          autocomplete="off"
          required
        />
      </Field>
      <Field label="Value" help={fault === undefined || text === "" ? help : `No valid ${title}: ${fault}`}>
        <textarea
          class="key"
          rows={6}
          value={text}
          onInput={(event) => setText(event.currentTarget.value)}
          spellcheck={false}
        />
      </Field>
      {fault === undefined && cleanKey(key) !== "" && !key.endsWith("/") && !hasDots(cleanKey(key)) && (
        <SchemaCheck path={cleanKey(key)} contentType={contentType} text={text} />
      )}
      <div class="row">
        {(Object.keys(SYNTAXES) as Syntax[]).map((choice) => (
          <label key={choice}>
            <input type="radio" name="type" checked={choice === syntax} onChange={() => setSyntax(choice)} />{" "}
            {SYNTAXES[choice].title}
          </label>
        ))}
      </div>
      <Field label="Delete after" help="Such as 90s, 15m, 12h or 30d. Empty: never, or as the folder says.">
        <input value={ttl} onInput={(event) => setTtl(event.currentTarget.value)} autocomplete="off" />
      </Field>
      <ManagedWarning keys={[cleanKey(key)]} />
      {!hasDots(cleanKey(key)) && <Command lines={lines} />}
    </Dialog>
  );
}

interface CopyProps {
  path: string;
  /** The value to copy; without it, the key with everything below. */
  stored?: Stored;
  moves: boolean;
  onClose: () => void;
  onDone: (key: string) => void;
}

export function CopyKey({ path, stored, moves, onClose, onDone }: CopyProps) {
  const { identity, notify } = usePage();
  const [typed, setTyped] = useState(path);
  const [done, setDone] = useState(0);
  const below = useResource(`below ${path}`, (signal) =>
    stored === undefined
      ? entries(identity.api, path, signal)
      : Promise.resolve([{ key: path, uuid: stored.value.uuid }]),
  );
  const verb = moves ? "moved" : "copied";
  const hidden = useHidden(stored === undefined ? path : undefined, verb);
  const to = cleanKey(typed);
  const all = below.data;
  const isWithin = stored === undefined && to.startsWith(`${path}/`);
  const sources = all?.map(({ key }) => key) ?? [path];
  const targets = sources.map((key) => to + key.slice(path.length));
  const route = moves ? "kv/_move" : "kv/_copy";
  const request = { from: path, to, recursive: stored === undefined };
  const copy = useAction(async () => {
    const { keys, notes } = await transfer(identity.api, route, request, setDone);
    notify([`${count(keys, "key")} ${verb}`, ...hidden.notes, ...notes].join("; "));
    if (moves) onDone(path);
    onDone(to);
    go(placeLink("keys", to));
  });
  const lines = () => ({
    kvs: kvs(identity.server, `${moves ? "mv" : "cp"}${request.recursive ? " -r" : ""}`, [path, to]),
    curl: curlPages({
      method: "POST",
      url: `${identity.server}/${route}`,
      body: JSON.stringify(request),
      authenticated: identity.who !== null,
    }),
  });
  return (
    <Dialog
      title={moves ? "Rename" : "Copy"}
      onClose={onClose}
      submit={moves ? "Rename" : "Copy"}
      action={copy}
      disabled={all === undefined || all.length === 0 || hidden.loading || to === "" || to === path || isWithin}
    >
      <p class="key">
        <Name>{path}</Name>
      </p>
      {below.data === undefined && <Uncounted of={below} command={moves ? "mv -r" : "cp -r"} />}
      {all !== undefined && stored === undefined && <p>{count(all.length, "key")} at and below it.</p>}
      {hidden.advice}
      <Field label="New key" help={moves ? "The history stays at the old key." : undefined}>
        <input
          class="key"
          value={typed}
          onInput={(event) => setTyped(event.currentTarget.value)}
          spellcheck={false}
          autocomplete="off"
          required
        />
      </Field>
      <ManagedWarning keys={[...(moves ? sources : []), ...(to === path ? [] : targets)]} />
      {copy.running && <Progress done={done} all={all?.length ?? 0} />}
      <Command lines={lines} />
    </Dialog>
  );
}

interface DeleteProps {
  path: string;
  uuid: string;
  onClose: () => void;
  onDone: () => void;
}

export function DeleteKey({ path, uuid, onClose, onDone }: DeleteProps) {
  const { identity, notify } = usePage();
  const remove = useAction(async () => {
    await identity.api.send(keyRoute(path), { method: "DELETE", headers: { "if-match": `"${uuid}"` } });
    notify("Deleted");
    onDone();
  });
  const lines = () => ({
    kvs: kvs(identity.server, "delete", [path], [["--if-match", uuid]]),
    curl: curl({
      method: "DELETE",
      url: `${identity.server}/${keyRoute(path)}`,
      headers: [`if-match: "${uuid}"`, STRICT],
      authenticated: identity.who !== null,
    }),
  });
  return (
    <Dialog title="Delete this key?" onClose={onClose} submit="Delete" action={remove} danger>
      <p class="key">
        <Name>{path}</Name>
      </p>
      <p>Keys below it stay. The history keeps the value for some time, and can restore it.</p>
      <ManagedWarning keys={[path]} />
      <Command lines={lines} />
    </Dialog>
  );
}

/** Lists the versions at and below a key, and deletes those that nobody has changed. */
function removeFolder({ server, who }: Identity, path: string): string {
  const authenticated = who !== null;
  const url = `${server}/${keyRoute(path, "_tree")}?self&format=bytes`;
  const deletes = shell("jq", "-c", '{items: [.items[] | {op: "delete", key, if_match: (.uuid | tojson)}]}');
  return curlPages({ url, authenticated }, `${deletes} | ${curlBatch(server, authenticated, 404)}`);
}

/** Deletes a folder. Its name has to be typed, so that no click does it by accident. */
export function DeleteFolder({ path, onClose, onDone }: Omit<DeleteProps, "uuid">) {
  const { identity, notify } = usePage();
  const [typed, setTyped] = useState("");
  const [done, setDone] = useState(0);
  const found = useResource(`below ${path}`, (signal) => entries(identity.api, path, signal));
  const all = found.data;
  const hidden = useHidden(path, "deleted");
  const remove = useAction(async () => {
    if (all === undefined) return;
    const kept = await deleteEntries(identity.api, all, setDone);
    if (kept > 0) {
      const reason = "Somebody has changed them meanwhile, or you may not delete them. The others are deleted.";
      throw ApiError.own(`${count(kept, "key")} not deleted`, reason);
    }
    notify([`${count(all.length, "key")} deleted`, ...hidden.notes].join("; "));
    onDone();
  });
  const name = path.split("/").at(-1) ?? "";
  const lines = () => ({
    kvs: kvs(identity.server, "delete -r", [path]),
    curl: removeFolder(identity, path),
  });
  return (
    <Dialog
      title="Delete everything here?"
      onClose={onClose}
      submit={all === undefined ? "Delete" : `Delete ${count(all.length, "key")}`}
      action={remove}
      disabled={all === undefined || all.length === 0 || hidden.loading || typed !== name}
      danger
    >
      <p class="key">
        <Name>{path}</Name>
      </p>
      {all === undefined ? (
        <Uncounted of={found} command="delete -r" />
      ) : (
        <>
          <p>
            <strong>{count(all.length, "key")}</strong> at and below it. Each can be restored from its history for some
            time.
          </p>
          {hidden.advice}
          <Field label={`Type the name of the folder: ${name}`}>
            <input
              class="key"
              value={typed}
              onInput={(event) => setTyped(event.currentTarget.value)}
              spellcheck={false}
              autocomplete="off"
            />
          </Field>
        </>
      )}
      <ManagedWarning keys={[path]} recursive />
      {remove.running && <Progress done={done} all={all?.length ?? 0} />}
      <Command lines={lines} />
    </Dialog>
  );
}

/** In place of the number of keys: it is not known yet, or there are too many for this page. */
function Uncounted({ of: { error, loading }, command }: { of: Resource<unknown>; command: string }) {
  if (error !== undefined) return <Failure error={error} />;
  if (loading) return <Loading />;
  return (
    <p class="advice">
      There are more than {MOST_KEYS.toLocaleString("en")} keys here. Use <code>kvs {command}</code>, which goes on when
      this tab is closed.
    </p>
  );
}
