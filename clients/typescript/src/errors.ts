import { brand } from "./brand.js";
import type { Reply } from "./settings.js";

const PREFIX = "urn:kvs:problem:";
/** The most characters of a response that an error repeats. */
const MAX_QUOTE = 200;

/** The base of all errors of the library. */
export class KvsError extends Error {
  static {
    brand(KvsError, "KvsError");
  }
  override name = "KvsError";
  /** The last part of the problem's type, such as "key-absent". It is empty unless a node has reported the error. */
  readonly code: string;
  /** The HTTP status, or 0 without a response. */
  readonly status: number;
  readonly requestId: string;
  /** The seconds that the node has asked to wait. */
  readonly retryAfter: number;

  constructor(message: string, details: Partial<KvsError> = {}) {
    super(message, details);
    this.code = details.code ?? "";
    this.status = details.status ?? 0;
    this.requestId = details.requestId ?? "";
    this.retryAfter = details.retryAfter ?? 0;
  }
}

/** The key or version does not exist. */
export class NotFoundError extends KvsError {
  static {
    brand(NotFoundError, "NotFoundError");
  }
  override name = "NotFoundError";
}

/** The condition of a write is not met. */
export class ConditionFailedError extends KvsError {
  static {
    brand(ConditionFailedError, "ConditionFailedError");
  }
  override name = "ConditionFailedError";
}

/** The credentials are missing or invalid. */
export class UnauthenticatedError extends KvsError {
  static {
    brand(UnauthenticatedError, "UnauthenticatedError");
  }
  override name = "UnauthenticatedError";
}

/** The request is not allowed. */
export class ForbiddenError extends KvsError {
  static {
    brand(ForbiddenError, "ForbiddenError");
  }
  override name = "ForbiddenError";
}

/** No node could serve the request in time. Nothing was written. */
export class UnavailableError extends KvsError {
  static {
    brand(UnavailableError, "UnavailableError");
  }
  override name = "UnavailableError";
}

/** The write may have been applied, or may still be applied later. */
export class OutcomeUnknownError extends KvsError {
  static {
    brand(OutcomeUnknownError, "OutcomeUnknownError");
  }
  override name = "OutcomeUnknownError";
}

/** The write was applied, but too few nodes or sites confirmed it. */
export class UnacknowledgedError extends KvsError {
  static {
    brand(UnacknowledgedError, "UnacknowledgedError");
  }
  override name = "UnacknowledgedError";
}

/** The content of the store does not fit the schema. The message contains no stored value, and no key of a map below `secrets`. */
export class InvalidConfigError extends KvsError {
  static {
    brand(InvalidConfigError, "InvalidConfigError");
  }
  override name = "InvalidConfigError";
  /** @internal The first invalid field, as a key. */
  declare path?: string;
}

const CLASSES = new Map<string | number, typeof KvsError>([
  ["key-absent", NotFoundError],
  ["revision-absent", NotFoundError],
  ["condition-failed", ConditionFailedError],
  [401, UnauthenticatedError],
  [403, ForbiddenError],
]);

export interface Problem {
  type: string;
  status: number;
  detail: string;
  request_id?: string;
}

export function fromProblem({ type, status, detail, request_id }: Problem, retryAfter = 0): KvsError {
  const code = type.split(PREFIX)[1] ?? "";
  const Class = CLASSES.get(code) ?? CLASSES.get(status) ?? KvsError;
  const message = `${status} ${code || "unexpected response"}: ${detail}`;
  return new Class(message, { code, status, requestId: request_id, retryAfter });
}

export function fromResponse(response: Reply, body: string): KvsError {
  const { status, headers } = response;
  const retryAfter = Number(headers.get("retry-after")) || 0;
  try {
    return fromProblem({ ...JSON.parse(body), status }, retryAfter);
  } catch {
    return fromProblem({ type: "", status, detail: describeForeign(response, body) }, retryAfter);
  }
}

export function isWebPage({ headers }: Reply, body: string): boolean {
  return /^text\/html/i.test(headers.get("content-type") ?? "") || /^\s*</.test(body);
}

/** Describes a response that is not from a node. */
function describeForeign(response: Reply, body: string): string {
  const location = response.status >= 300 && response.status < 400 && response.headers.get("location");
  if (location) return `a redirect to ${location.replace(/\/\/[^/?#]*@/g, "//").slice(0, MAX_QUOTE)}`;
  return isWebPage(response, body) ? "a web page" : JSON.stringify(body.slice(0, MAX_QUOTE));
}

/** `fetch` wraps the error that has the reason. */
export function fromNetwork(url: string, error: unknown): KvsError {
  if (error instanceof KvsError) return error;
  const cause = Object(error).cause || error;
  // A host with several addresses fails with an `AggregateError`, which has no message.
  return new KvsError(`no valid response from ${url}: ${Object(cause).errors ?? cause}`, { cause });
}
