// Scopes as boxes. What the caller cannot grant has no box, or one that cannot be changed.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { includes } from "../identity";
import { usePage } from "../ui/context";
import { Name } from "../ui/parts";
import { ALL_ADMINISTRATION, AREAS, covers, EVERYTHING, formatScope, hasBox, KEY_RIGHTS, parseScope } from "./scopes";

interface Props {
  scopes: string[];
  onChange: (scopes: string[]) => void;
}

export function ScopeEditor({ scopes, onChange }: Props) {
  const held = usePage().identity.who?.scopes ?? [EVERYTHING];
  const [unknown] = useState(() => scopes.filter((scope) => !hasBox(scope)));
  const [hadAdministration] = useState(() => scopes.some((scope) => scope.startsWith("admin:")));
  const canGrant = (scope: string) => held.some((own) => covers(own, scope));
  const isOffered = (scope: string) => canGrant(scope) || scopes.includes(scope);
  /** The box of a scope. A broader scope includes it, so its box is then checked and cannot be changed. */
  const box = (scope: string, label: ComponentChildren, name?: string) => {
    const isIncluded = scopes.some((other) => other !== scope && covers(other, scope));
    const toggle = () =>
      onChange(scopes.includes(scope) ? scopes.filter((other) => other !== scope) : [...scopes, scope]);
    return (
      <label key={scope} class="box">
        <input
          type="checkbox"
          aria-label={name}
          checked={isIncluded || scopes.includes(scope)}
          disabled={isIncluded || !canGrant(scope)}
          onChange={toggle}
        />
        {label}
      </label>
    );
  };
  const areas = AREAS.filter(({ area, rights }) => rights.some((right) => isOffered(`admin:${area}:${right}`)));
  return (
    <div class="scopes">
      {isOffered(EVERYTHING) && box(EVERYTHING, "Everything, also what later releases add")}
      {KEY_RIGHTS.some((right) => includes([...held, ...scopes], right)) && (
        <KeyScopes scopes={scopes} held={held} box={box} />
      )}
      {areas.length > 0 && (
        <details open={hadAdministration}>
          <summary>Administration</summary>
          {isOffered(ALL_ADMINISTRATION) && box(ALL_ADMINISTRATION, "All of it, also what later releases add")}
          {areas.map(({ area, title, help, rights }) => (
            <fieldset key={area} class="area">
              <legend>{title}</legend>
              <small class="soft">{help}</small>
              <div class="row">
                {rights.map((right) => isOffered(`admin:${area}:${right}`) && box(`admin:${area}:${right}`, right))}
                {rights.length > 1 && isOffered(`admin:${area}:*`) && box(`admin:${area}:*`, "all")}
              </div>
            </fieldset>
          ))}
        </details>
      )}
      {unknown.length > 0 && (
        <fieldset>
          <legend>Other scopes</legend>
          {unknown.map((scope) => box(scope, <Name>{scope}</Name>))}
        </fieldset>
      )}
    </div>
  );
}

type Box = (scope: string, label: ComponentChildren, name?: string) => ComponentChildren;

/** A table with a row for all keys and for each prefix. */
function KeyScopes({ scopes, held, box }: { scopes: string[]; held: string[]; box: Box }) {
  // A row stays when its last box is cleared. Callers with limited scopes can only grant below the same prefixes.
  const [prefixes, setPrefixes] = useState(() => [
    ...new Set([...scopes, ...held].filter(hasBox).flatMap((scope) => parseScope(scope).prefix ?? [])),
  ]);
  const offersAll = KEY_RIGHTS.some((right) => [...scopes, ...held].some((scope) => covers(scope, right)));
  const add = (prefix: string) => {
    if (prefix === "" || prefixes.includes(prefix)) return;
    setPrefixes([...prefixes, prefix]);
  };
  return (
    <fieldset>
      <legend>Keys</legend>
      <table>
        <thead>
          <tr>
            <td />
            {KEY_RIGHTS.map((right) => (
              <th key={right} scope="col">
                {right}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {[...(offersAll ? [null] : []), ...prefixes].map((prefix) => (
            <tr key={prefix}>
              <th scope="row">{prefix === null ? "All keys" : <PrefixName prefix={prefix} />}</th>
              {KEY_RIGHTS.map((right) => (
                <td key={right}>{box(formatScope({ right, prefix }), null, `${right} ${prefix ?? "all keys"}`)}</td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
      <NewPrefix add={add} />
    </fieldset>
  );
}

const PrefixName = ({ prefix }: { prefix: string }) => (
  <span class="key">
    <Name>{prefix}</Name>
  </span>
);

function NewPrefix({ add }: { add: (prefix: string) => void }) {
  const [text, setText] = useState("");
  const submit = () => {
    add(text.trim().replace(/^\/+|\/+$/g, ""));
    setText("");
  };
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.key !== "Enter" || text === "") return;
    // It would send the form that this is part of.
    event.preventDefault();
    submit();
  };
  return (
    <div class="row new-prefix">
      <input
        aria-label="Key to limit scopes to, with everything below it"
        placeholder="Such as home/room"
        value={text}
        onInput={(event) => setText(event.currentTarget.value)}
        onKeyDown={onKeyDown}
        // A prefix that was typed but not added would be lost with the form.
        onBlur={submit}
      />
      <button type="button" onClick={submit}>
        Add
      </button>
    </div>
  );
}
