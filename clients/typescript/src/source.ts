import { type BindOptions, Bound } from "./bound.js";
import type { Origin } from "./follower.js";
import { Live, type LiveOptions } from "./live.js";
import type { InputOf, OutputOf, Schema } from "./schema.js";

/** Where an application gets its configuration: a `Client`, or a `FakeStore` in unit tests. */
export abstract class Source {
  readonly #origin: Origin;

  /** @internal */
  constructor(origin: Origin) {
    this.#origin = origin;
  }

  /** Binds a key and all keys below it to a Standard Schema, such as one of zod, until the binding is closed. */
  bind<S extends Schema>(
    key: string,
    schema: S,
    options?: BindOptions<OutputOf<S>, InputOf<S>>,
  ): Promise<Bound<OutputOf<S>>>;
  /** Without a schema, the value is the plain document, whose type is not checked. */
  bind<T = unknown>(key: string, options?: BindOptions<T>): Promise<Bound<T>>;
  bind(key: string, schemaOrOptions?: Schema | BindOptions, options?: BindOptions): Promise<Bound> {
    return Bound.start(this.#origin, key, schemaOrOptions, options);
  }

  /** Loads the values below a prefix, and keeps them current until the copy is closed. */
  live(prefix: string, options: LiveOptions = {}): Promise<Live> {
    return new Live(this.#origin, prefix, options).start();
  }
}
