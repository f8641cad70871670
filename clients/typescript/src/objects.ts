// Trees of objects and arrays. Nothing here compares with built-in classes, since Jest runs a test with classes of its
// own. Objects are built with `Object.fromEntries`, which treats `__proto__` as an ordinary name.
import { Bytes } from "./bytes.js";

export type Members = Record<string, unknown>;

/** The built-in kind of a value, such as "Object", "Map" or "Uint8Array". */
export function kindOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice("[object ".length, -1);
}

export function isUint8Array(value: unknown): value is Uint8Array {
  return kindOf(value) === "Uint8Array";
}

/** Whether a value is an object that belongs to no class. */
export function isPlainObject(value: unknown): value is Members {
  if (kindOf(value) !== "Object") return false;
  const prototype = Object.getPrototypeOf(value);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}

/** The members of an object, or the entries of a `Map`. */
export function entriesOf(values: object): [string, unknown][] {
  return kindOf(values) === "Map" ? [...(values as Map<string, unknown>)] : Object.entries(values);
}

/** Copies plain objects and arrays at any depth, and replaces all other values. */
export function mapLeaves(value: unknown, replace: (leaf: unknown) => unknown): unknown {
  if (Array.isArray(value)) return value.map((item) => mapLeaves(item, replace));
  if (!isPlainObject(value)) return replace(value);
  return Object.fromEntries(Object.entries(value).map(([name, member]) => [name, mapLeaves(member, replace)]));
}

/** Copies all that the store can hold. Instances of other classes stay shared. */
export function clone(value: unknown): unknown {
  return mapLeaves(value, (leaf) => {
    if (leaf instanceof Bytes) return new Bytes(new Uint8Array(leaf.data), leaf.contentType);
    return isUint8Array(leaf) ? Uint8Array.prototype.slice.call(leaf) : leaf;
  });
}

/** Merges two objects deeply into a new one. Any other value replaces the base, which may be an instance of a class. */
export function merge(base: unknown, value: unknown): unknown {
  if (kindOf(base) !== "Object" || base instanceof Bytes || !isPlainObject(value)) return value;
  const members = new Map(Object.entries(base as Members));
  for (const [name, member] of Object.entries(value)) members.set(name, merge(members.get(name), member));
  return Object.fromEntries(members);
}

/** Compares plain objects, arrays and bytes by their content, and other values by their identity. */
export function isEqual(a: unknown, b: unknown): boolean {
  if (isUint8Array(a) && isUint8Array(b)) return a.length === b.length && a.every((byte, index) => byte === b[index]);
  if (Array.isArray(a) && Array.isArray(b)) return a.length === b.length && a.every((item, at) => isEqual(item, b[at]));
  if (!isPlainObject(a) || !isPlainObject(b)) return Object.is(a, b);
  const names = Object.keys(a);
  return names.length === Object.keys(b).length && names.every((it) => Object.hasOwn(b, it) && isEqual(a[it], b[it]));
}

/**
 * Whether two results of a schema are certain to be alike. Instances of the application's classes may have private
 * fields, and so are compared by their identity, as functions are.
 */
export function isUnchanged(a: unknown, b: unknown, ancestors: unknown[] = []): boolean {
  if (Object.is(a, b)) return true;
  if (!a || !b || ancestors.includes(a) || Object.getPrototypeOf(a) !== Object.getPrototypeOf(b)) return false;
  if (isUint8Array(a)) return isEqual(a, b);
  const [before, after, path] = [partsOf(a), partsOf(b), [...ancestors, a]];
  if (!before || before.length !== after?.length) return false;
  return before.every((part, at) => isUnchanged(part, after[at], path));
}

/** All state of a plain object or of a common built-in one, and `undefined` for any other value. */
function partsOf(value: object): unknown[] | undefined {
  const kind = kindOf(value);
  if (isPlainObject(value)) return propertiesOf(value);
  if (value.constructor?.name !== kind) return undefined;
  if (kind === "Array") return propertiesOf(value);
  if (kind === "Date") return [Number(value), ...propertiesOf(value)];
  if (kind === "Map" || kind === "Set") return [[...(value as Iterable<unknown>)], ...propertiesOf(value)];
  return kind === "URL" || kind === "RegExp" ? [String(value), ...propertiesOf(value)] : undefined;
}

/** Includes symbols and what is not enumerable, and calls no getter. */
function propertiesOf(object: object): unknown[] {
  return Reflect.ownKeys(object).flatMap((name) => {
    const property = Object.getOwnPropertyDescriptor(object, name);
    return [name, property?.value, property?.get];
  });
}

/**
 * Freezes copies of the plain objects and arrays in a value, since a schema can return objects of the application.
 * Instances of classes stay as they are.
 */
export function frozenCopy<T>(value: T, copies = new Map<unknown, unknown>()): T {
  // The prototype of an array is an array, unless it is that of a subclass.
  const isPlainArray = Array.isArray(value) && Array.isArray(Object.getPrototypeOf(value));
  if (!isPlainArray && !isPlainObject(value)) return value;
  if (copies.has(value)) return copies.get(value) as T;
  const copy = isPlainArray ? [] : Object.create(Object.getPrototypeOf(value));
  copies.set(value, copy);
  for (const name of Reflect.ownKeys(value as object)) {
    const property = Object.getOwnPropertyDescriptor(value, name) as PropertyDescriptor;
    if ("value" in property) property.value = frozenCopy(property.value, copies);
    Object.defineProperty(copy, name, property);
  }
  return Object.freeze(copy);
}

/** A path as a program would write it, such as `db.hosts[0]`. */
export function formatPath(path: readonly PropertyKey[]): string {
  const steps = path.map((step) => (typeof step === "number" ? `[${step}]` : `.${String(step)}`));
  return steps.join("").replace(/^\./, "");
}
