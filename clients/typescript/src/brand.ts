/**
 * Makes `instanceof` accept the instances of the same class in another copy of the library. An application has two
 * copies if it both imports and requires the package.
 */
export function brand(Class: abstract new (...parts: never[]) => object, name: string): void {
  const mark = Symbol.for(`kalzu-kvs.${name}`);
  Object.defineProperty(Class.prototype, mark, { value: true });
  Object.defineProperty(Class, Symbol.hasInstance, {
    value(this: unknown, value: unknown): boolean {
      // A subclass of the application inherits this method, but has no mark of its own.
      return this === Class ? mark in Object(value) : Function.prototype[Symbol.hasInstance].call(this, value);
    },
  });
}
