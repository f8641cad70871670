import { KvsError } from "./errors.js";

const REASONS = {
  "cut-off": "the node reaches no other member",
  "catching-up": "the node is catching up after it was cut off",
  lagging: "the copy lags behind the node, or may have only a part of a batch",
  stale: "the node is an edge that is not in sync with its hub",
  undecodable: "an event cannot be decoded",
};

/** Why a copy is not current although its node responds. */
export class Lapse extends KvsError {
  constructor(
    readonly kind: keyof typeof REASONS,
    detail?: string,
    options?: Partial<KvsError>,
  ) {
    super(detail ? `${REASONS[kind]}: ${detail}` : REASONS[kind], options);
  }
}
