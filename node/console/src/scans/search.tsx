// Searches the values at and below a key by reading them.
import { useState } from "preact/hooks";
import type { Api } from "../api/client";
import { kvs } from "../commands";
import { documentOf } from "../differences/field_list";
import { usePrivate } from "../keys/private";
import { decode } from "../keys/value";
import { isSecretKey } from "../secrets";
import { KeyLink, ShortList } from "../timeline/parts";
import { usePage } from "../ui/context";
import { Field } from "../ui/dialog";
import { Command, Name } from "../ui/parts";
import { Masked } from "../ui/secret";
import { type Match, matchesIn, mayMatch, patternOf } from "./matches";
import { advance, fill, type Reader, readerOf } from "./reader";
import { Scan, type Step } from "./scan";

interface Query {
  text: string;
  ignoresCase: boolean;
  /** Counts the searches, so that the same text can be searched again. */
  turn: number;
}

interface Found {
  key: string;
  matches: Match[];
}

export function Search({ path }: { path: string }) {
  // The text may be a secret, so it is not in the address. The Back button still returns to it.
  const [query, setQuery] = useState<Query | undefined>(history.state?.search);
  const [text, setText] = useState(query?.text ?? "");
  const [ignoresCase, setIgnoresCase] = useState(query?.ignoresCase ?? false);
  const submit = (event: Event) => {
    event.preventDefault();
    const search = { text, ignoresCase, turn: (query?.turn ?? 0) + 1 };
    history.replaceState({ search }, "");
    setQuery(search);
  };
  return (
    <>
      <form class="row query" onSubmit={submit}>
        <Field label="Text in values">
          <input
            value={text}
            onInput={(event) => setText(event.currentTarget.value)}
            autocomplete="off"
            spellcheck={false}
            required
          />
        </Field>
        <button type="submit" class="primary">
          Search
        </button>
        <label class="choice">
          <input type="checkbox" checked={ignoresCase} onChange={() => setIgnoresCase(!ignoresCase)} /> Ignore case
        </label>
      </form>
      {query !== undefined && <Results key={query.turn} path={path} query={query} />}
    </>
  );
}

function Results({ path, query: { text, ignoresCase } }: { path: string; query: Query }) {
  const { api, server } = usePage().identity;
  const pattern = patternOf(text, ignoresCase);
  const line = kvs(server, "grep", path === "" ? [text] : [text, path], ignoresCase ? [["-i"]] : []);
  return (
    <div>
      <Scan
        prefixes={[path]}
        verb="searched"
        nouns={["matching key", "matching keys"]}
        start={readerOf(path)}
        step={(reader, signal) => searchNext(api, reader, pattern, signal)}
        row={({ key, matches }) => <Row key={key} path={key} matches={matches} />}
      />
      <Command lines={() => ({ kvs: line })} />
    </div>
  );
}

async function searchNext(
  api: Api,
  from: Reader,
  pattern: RegExp,
  signal: AbortSignal,
): Promise<Step<Reader, Found> | undefined> {
  const reader = await fill(api, from, signal);
  const [entry] = reader.entries;
  if (entry === undefined) return undefined;
  const position = advance(reader);
  const text = decode(entry.value.bytes);
  if (text === undefined) return { position, isSkipped: true };
  const document = mayMatch(text, pattern) ? await documentOf(entry.value) : undefined;
  const matches = document === undefined ? [] : matchesIn(document, pattern);
  return { position, result: matches.length > 0 ? { key: entry.key, matches } : undefined };
}

function Row({ path, matches }: { path: string; matches: Match[] }) {
  const masksAll = usePrivate([path]) || isSecretKey(path);
  const line = (match: Match) => (
    <Line key={match.place} path={path} {...match} isSecret={masksAll || match.isSecret} />
  );
  return (
    <li>
      <KeyLink path={path} tab="value" />
      <ShortList items={matches} noun="place" row={line} />
    </li>
  );
}

const Line = ({ path, place, parts: [before, found, after], isSecret }: Match & { path: string }) => (
  <li class="key">
    <span class="soft">{place !== "" && <Name>{`${place}: `}</Name>}</span>
    <Masked of={`${path} ${place}`} isSecret={isSecret}>
      <Name>{before}</Name>
      <mark>
        <Name>{found}</Name>
      </mark>
      <Name>{after}</Name>
    </Masked>
  </li>
);
