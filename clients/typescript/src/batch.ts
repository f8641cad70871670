import { fromProblem, type KvsError, type Problem } from "./errors.js";
import { type Copies, conditions, type PutOptions, type Request } from "./request.js";
import { type Entry, encode, type Fields, toEntry, valueFields } from "./values.js";

export type Operation = { op: "get"; key: string } | WriteOperation;

export type WriteOperation =
  | ({ op: "put"; key: string; value: unknown } & Omit<PutOptions, keyof Copies>)
  | { op: "delete"; key: string; ifMatch?: string };

/** The entry of a get, the version of a put, or an error. */
export interface Result extends Partial<Entry> {
  key: string;
  error?: KvsError;
}

export function batchRequest(operations: readonly Operation[], { acks, sites }: Copies = {}, atomic?: true): Request {
  let effect: Request["effect"];
  const items = operations.map((operation) => {
    const { op, key } = operation;
    if (op === "get") return { op, key };
    const item = { op, key, ...conditions(operation) };
    effect = op === "delete" || item.if_match || item.if_none_match ? "once" : (effect ?? "idempotent");
    return op === "put" ? { ...item, ttl: operation.ttl, ...valueFields(operation.value, "value") } : item;
  });
  return { method: "POST", path: "/kv/_batch", query: { acks, sites }, body: encode({ atomic, items }), effect };
}

export function toResult({ op, key }: Operation, fields: Fields & { problem?: Problem }): Result {
  if (fields.problem) return { key, error: fromProblem(fields.problem) };
  if (op === "get") return toEntry(fields, key);
  return op === "put" ? { key, uuid: fields.uuid, timestamp: fields.timestamp } : { key };
}
