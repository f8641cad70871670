// The differences between two prefixes, such as test and production.

import { useId, useState } from "preact/hooks";
import type { Deployment } from "../api/types";
import { kvs } from "../commands";
import { DeploymentTable } from "../deployments/table";
import { FieldList } from "../differences/field_list";
import { usePrivate } from "../keys/private";
import { go, placeLink } from "../router";
import { isSecretKey } from "../secrets";
import { KeyLink } from "../timeline/parts";
import { usePage } from "../ui/context";
import { Field } from "../ui/dialog";
import { Command, Name } from "../ui/parts";
import { compareNext, type Pair, type Readers } from "./pairs";
import { readerOf } from "./reader";
import { Scan } from "./scan";

interface Prefixes {
  from: string;
  to: string;
}

export function Comparison({ query, deployments }: { query: URLSearchParams; deployments: Deployment[] }) {
  const prefixIn = (name: string) => (query.get(name) ?? "").split("/").filter(Boolean).join("/");
  const [from, to] = [prefixIn("from"), prefixIn("to")];
  const [typed, setTyped] = useState<Prefixes>({ from, to });
  const [turn, setTurn] = useState(0);
  const list = useId();
  const submit = (event: Event) => {
    event.preventDefault();
    setTurn(turn + 1);
    go(placeLink("deployments", "", { tab: "compare", ...typed }));
  };
  const field = (side: keyof Prefixes, label: string) => (
    <Field label={label}>
      <input
        list={list}
        value={typed[side]}
        onInput={(event) => setTyped({ ...typed, [side]: event.currentTarget.value })}
        spellcheck={false}
        required
      />
    </Field>
  );
  const deployed = deployments.filter(({ prefix }) => prefix === from || prefix === to);
  return (
    <>
      <form class="row query" onSubmit={submit}>
        {field("from", "From prefix")}
        {field("to", "To prefix")}
        <datalist id={list}>
          {deployments.map(({ prefix }) => (
            <option key={prefix} value={prefix} />
          ))}
        </datalist>
        <button type="submit" class="primary">
          Compare
        </button>
      </form>
      {deployed.length > 0 && <DeploymentTable deployments={deployed} />}
      {from !== "" && to !== "" && <Differences key={turn} from={from} to={to} />}
    </>
  );
}

function Differences({ from, to }: Prefixes) {
  const { api, server } = usePage().identity;
  return (
    <div>
      <Scan<Readers, Pair>
        prefixes={[...new Set([from, to])]}
        verb="compared"
        nouns={["differing key", "differing keys"]}
        start={[readerOf(from), readerOf(to)]}
        step={(readers, signal) => compareNext(api, readers, signal)}
        row={(pair) => <Row {...pair} prefixes={{ from, to }} />}
      />
      <Command lines={() => ({ kvs: kvs(server, "diff -r", [from, to]) })} />
    </div>
  );
}

function Row({ from, to, prefixes }: Pair & { prefixes: Prefixes }) {
  const keys = [from, to].flatMap((entry) => entry?.key ?? []);
  // If one of the keys is named like a secret, both values are masked.
  const path = keys.find(isSecretKey) ?? keys[0] ?? "";
  const isPrivate = usePrivate(keys);
  return (
    <li>
      {from && <KeyLink path={from.key} tab="value" />}
      {from && to && " → "}
      {to && <KeyLink path={to.key} tab="value" />}
      {keys.length === 1 && <Name>{` not found in ${from ? prefixes.to : prefixes.from}`}</Name>}
      <FieldList path={path} old={from?.value ?? null} now={to?.value ?? null} isPrivate={isPrivate} />
    </li>
  );
}
