// The declarations need these types, whatever the target of the application is.
/// <reference lib="es2020" preserve="true" />
export type { Operation, Result, WriteOperation } from "./batch.js";
export type { BindOptions, Bound, Defaults } from "./bound.js";
export { Bytes } from "./bytes.js";
export { Client } from "./client.js";
export {
  ConditionFailedError,
  ForbiddenError,
  InvalidConfigError,
  KvsError,
  NotFoundError,
  OutcomeUnknownError,
  UnacknowledgedError,
  UnauthenticatedError,
  UnavailableError,
} from "./errors.js";
export { FakeStore } from "./fake.js";
export type { Live, LiveOptions } from "./live.js";
export type { CallOptions, Copies, PutOptions, WriteOptions } from "./request.js";
export { decode, type Schema } from "./schema.js";
export type { Settings } from "./settings.js";
export type { Source } from "./source.js";
export type { Change, Child, Entry, Revision, Version } from "./values.js";
