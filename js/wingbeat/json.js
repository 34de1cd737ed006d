// Checks and copies payloads. The checks reject values, such as a Map, whose content would be lost silently if they were
// encoded as JSON or as a URL query.

/** Classes without enumerable properties. `JSON.stringify` writes their objects as `{}`. */
const OPAQUE = /^((Shared)?ArrayBuffer|DataView|Blob|File|FormData|URLSearchParams|Headers|ReadableStream|RegExp|Map|Set|Promise)$/;

/**
 * The name of a value's built-in class. Unlike `instanceof`, this also works for values from an iframe or from outside
 * of Jest's sandbox.
 * @param {unknown} value
 */
export const classOf = (value) => Object.prototype.toString.call(value).slice(8, -1);

/**
 * Whether a value is a promise. `instanceof` would fail: zone.js and polyfills replace `Promise`, and libraries have
 * their own classes.
 * @param {any} value
 */
export const isThenable = (value) => typeof value?.then === "function";

/**
 * Returns the value, or throws if JSON or a URL query would lose its content.
 * @template T
 * @param {T} value
 */
export function sendable(value) {
  if (typeof value !== "object") return value;
  const name = isThenable(value) ? "Promise" : classOf(value);
  if (OPAQUE.test(name)) throw new TypeError(`expected a JSON value, found ${name}`);
  return value;
}

/** As `JSON.stringify`, but throws if a part is not `sendable`. @param {unknown} value */
export const stringify = (value) => JSON.stringify(value, (_, part) => sendable(part));

/**
 * A deep copy of a received payload. Objects of other classes, from an application's `decode`, are not copied.
 * @param {any} value
 * @returns {any}
 * @internal
 */
export function copyOf(value) {
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map(copyOf);
  if (classOf(value) === "ArrayBuffer") return value.slice(0);
  // Test the length of the prototype chain, because each realm has its own `Object.prototype`.
  const isPlain = !Object.getPrototypeOf(Object.getPrototypeOf(value) ?? Object.prototype);
  if (!isPlain) return value;
  // The spread makes `__proto__` a normal property, so the assignment below cannot change the prototype.
  const copy = { ...value };
  for (const key of Object.keys(copy)) {
    if (typeof copy[key] === "object") copy[key] = copyOf(copy[key]);
  }
  return copy;
}
