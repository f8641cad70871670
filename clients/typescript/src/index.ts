export type { Operation, Result } from "./batch.js";
export { Client } from "./client.js";
export {
  ConditionFailedError,
  ForbiddenError,
  KvsError,
  NotFoundError,
  OutcomeUnknownError,
  UnacknowledgedError,
  UnauthenticatedError,
  UnavailableError,
} from "./errors.js";
export type { Live, LiveOptions } from "./live.js";
export type { CallOptions, Copies, PutOptions, WriteOptions } from "./request.js";
export type { Settings } from "./settings.js";
export { Bytes, type Change, type Child, type Entry, type Revision, type Version } from "./values.js";
