import type { LookupAddress, LookupOptions } from "node:dns";
import dns from "node:dns";
import type { LookupFunction } from "node:net";

/** A lookup that takes more milliseconds would use up too much of the next attempt. */
const SLOW = 1000;
/** The milliseconds for which the result of a slow lookup is used. */
const LIFETIME = 60_000;

/**
 * Resolves names for connections. If the first name server is silent, a lookup takes longer than an attempt of a request
 * may. So it goes on when its attempt is given up, and later attempts get its result.
 */
export class Resolver {
  readonly #lookups = new Map<string, { addresses: Promise<LookupAddress[]>; expiresAt: number }>();

  /** The option `lookup` of a socket. */
  readonly lookup: LookupFunction = (host, options, callback) => {
    this.#resolve(host, options).then(
      (all) => (options.all ? callback(null, all) : callback(null, all[0]?.address ?? "", all[0]?.family)),
      (error) => callback(error, []),
    );
  };

  /** Drops a result that may have become wrong. A lookup that is under way stays. */
  forget(host: string): void {
    if (this.#lookups.get(host)?.expiresAt !== Infinity) this.#lookups.delete(host);
  }

  #resolve(host: string, options: LookupOptions): Promise<LookupAddress[]> {
    const [known, began] = [this.#lookups.get(host), performance.now()];
    if (known && began < known.expiresAt) return known.addresses;
    const addresses = new Promise<LookupAddress[]>((resolve, reject) => {
      dns.lookup(host, { ...options, all: true }, (error, found) => (error ? reject(error) : resolve(found)));
    });
    const lookup = { addresses, expiresAt: Infinity };
    const end = (isFound: boolean) => {
      lookup.expiresAt = isFound && performance.now() - began > SLOW ? performance.now() + LIFETIME : 0;
    };
    addresses.then(
      () => end(true),
      () => end(false),
    );
    this.#lookups.set(host, lookup);
    return addresses;
  }
}
