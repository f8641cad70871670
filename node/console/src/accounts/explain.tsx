// Why a user may or may not do something with a key. The question is in the address, so it can be sent to others.
import { useState } from "preact/hooks";
import type { Explanation } from "../api/types";
import { may } from "../identity";
import { go, type Place, placeLink } from "../router";
import { useApi, usePage } from "../ui/context";
import { Field } from "../ui/dialog";
import { Failure, Loading, Name } from "../ui/parts";
import { useResource } from "../ui/resource";
import { AccountField, AccountName } from "./members";
import { OperationCommand } from "./operation_parts";
import { explain, send } from "./operations";

const ACTIONS: Record<string, string> = {
  read: "read the key",
  create: "create the key",
  write: "change the value",
  delete: "delete the key",
  shorten: "set or shorten the lifetime",
  restore: "restore an old version",
  metadata: "change mode, group or default lifetime",
  owner: "change the owner",
};

interface Question {
  key: string;
  action: string;
  /** Empty for the caller. */
  user: string;
}

export function ExplainPage({ query }: { query: Place["query"] }) {
  const { identity } = usePage();
  const asked: Question = {
    key: query.get("key") ?? "",
    action: query.get("action") ?? "read",
    user: query.get("user") ?? "",
  };
  const [question, setQuestion] = useState(asked);
  const { key, action, user } = question;
  // The same question may have another answer by now.
  const [turn, setTurn] = useState(0);
  const submit = (event: Event) => {
    event.preventDefault();
    setTurn(turn + 1);
    go(placeLink("accounts", "explain", { key, action, ...(user === "" ? {} : { user }) }));
  };
  return (
    <>
      <h1>Explain access</h1>
      <form class="card explain" onSubmit={submit}>
        {may(identity, "admin:users:read") && (
          <AccountField kind="user" name={user} onChange={(user) => setQuestion({ ...question, user })} optional />
        )}
        <Field label="Action">
          <select value={action} onChange={(event) => setQuestion({ ...question, action: event.currentTarget.value })}>
            {Object.entries(ACTIONS).map(([name, label]) => (
              <option key={name} value={name}>
                {label}
              </option>
            ))}
          </select>
        </Field>
        <Field label="Key">
          <input
            class="key"
            value={key}
            onInput={(event) => setQuestion({ ...question, key: event.currentTarget.value })}
            placeholder="home/room/socks"
            autocomplete="off"
            required
          />
        </Field>
        <button type="submit" class="primary">
          Explain
        </button>
      </form>
      {asked.key !== "" && <Answer key={turn} question={asked} />}
    </>
  );
}

function Answer({ question }: { question: Question }) {
  const api = useApi();
  const operation = explain(question.key, question.action, question.user === "" ? null : question.user);
  const { data, error } = useResource(JSON.stringify(question), (signal) => send<Explanation>(api, operation, signal));
  return (
    <section class="card" aria-live="polite" aria-label="Answer">
      <Failure error={error} />
      {data === undefined && error === undefined && <Loading />}
      {data !== undefined && <Decision question={question} answer={data} />}
      <OperationCommand operation={operation} />
    </section>
  );
}

function Decision({ question, answer }: { question: Question; answer: Explanation }) {
  const { allowed, user, key, reason, missing_scope: missing } = answer;
  const { identity } = usePage();
  const name = user ?? "The owner of the node";
  const denial = answer.undecided ? ["warn", "Undecided", "needs a group to"] : ["bad", "Denied", "may not"];
  const [style, word, verb] = allowed ? ["good", "Allowed", "may"] : denial;
  return (
    <>
      <p class="account-name">
        <span class={`badge ${style}`}>{word}</span> <Name>{name}</Name> {verb}{" "}
        {ACTIONS[question.action] ?? question.action}{" "}
        <span class="key">
          <Name>{key}</Name>
        </span>
        .
      </p>
      <p class="account-name">
        Reason: <Name>{reason}</Name>.
      </p>
      {typeof missing === "string" && typeof user === "string" && may(identity, "admin:users:update") && (
        <p class="account-name">
          To permit it, change the scopes of <AccountName kind="user" name={user} /> or of a group.
        </p>
      )}
    </>
  );
}
