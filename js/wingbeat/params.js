// The params of a connection or a join, and the URL of a connection.

import { isThenable, sendable } from "./json.js";
import { bytesOf } from "./serializer.js";

/** @typedef {Record<string, any>} Params */

/**
 * A value, or a function that is called for a new value each time. The function may return a promise of any library.
 * It gets `true` if a cached token will not do, for example after a refusal, and otherwise no argument.
 * @template T
 * @typedef {T | (() => T | PromiseLike<T>) | ((skipCache?: boolean) => T | PromiseLike<T>)} Given
 */

/** The functions that `callable` has made of objects. */
const wrapped = new WeakSet();

/** Whether the application has given a function, which may return a new token. @param {unknown} given @internal */
export function isFunction(given) {
  return typeof given === "function" && !wrapped.has(given);
}

/**
 * Returns params as a function, as phoenix.js keeps them. The function for an object also has that object's
 * properties, so both `params().token` and `params.token` read and write the object.
 * @param {any} params
 * @returns {any}
 */
export function callable(params) {
  if (typeof params === "function") return params;
  const object = Object(params);
  const read = () => params;
  const proxy = new Proxy(read, {
    get(_, key) {
      if (key in object) return object[key];
      // Provide a `toJSON` that returns the params, because `JSON.stringify` would otherwise skip this function.
      if (key === "toJSON") return read;
      // Keep the methods of a function, because compilers turn `params?.()` into `params.call(..)`.
      return key === "call" || key === "apply" || key === "bind" ? read[key] : undefined;
    },
    set: (_, key, value) => Reflect.set(object, key, value),
    has: (_, key) => key in object,
    deleteProperty: (_, key) => Reflect.deleteProperty(object, key),
    ownKeys: () => Reflect.ownKeys(object),
    getOwnPropertyDescriptor(_, key) {
      const descriptor = Reflect.getOwnPropertyDescriptor(object, key);
      // Report each property as configurable, even if the params are frozen. The Proxy's target is a function that
      // lacks these properties, and a Proxy throws if it reports such a property as not configurable.
      return descriptor && { ...descriptor, configurable: true };
    },
  });
  wrapped.add(proxy);
  return proxy;
}

/**
 * Passes `given`, or its result if it is a function, to `then`: synchronously, unless that value is a promise.
 * @template T
 * @param {Given<T>} given
 * @param {(value: T) => void} then
 * @param {(error: unknown) => void} fail called if the function or `then` throws, or the promise is rejected
 * @param {boolean} [skipCache] passed to the function only if it is true, because phoenix.js passes no argument
 * @returns whether the value is a promise
 */
export function whenGiven(given, then, fail, skipCache) {
  const args = skipCache ? [true] : [];
  try {
    const value = typeof given === "function" ? /** @type {Function} */ (given)(...args) : given;
    if (isThenable(value)) Promise.resolve(value).then(then).catch(fail);
    else then(value);
    return isThenable(value);
  } catch (error) {
    fail(error);
    return false;
  }
}

/**
 * A text that is equal for two payloads of a join if they have the same values, apart from their `token`.
 * @param {any} payload
 * @internal
 */
export function identityOf(payload) {
  const bytes = bytesOf(payload);
  if (bytes) return `bytes ${bytes}`;
  const value = JSON.parse(JSON.stringify(payload ?? {}));
  if (isRecord(value)) delete value.token;
  const sortKeys = (/** @type {string} */ _, /** @type {any} */ part) =>
    isRecord(part) ? Object.fromEntries(Object.entries(part).sort(([a], [b]) => (a < b ? -1 : 1))) : part;
  return JSON.stringify(value, sortKeys);
}

/** @param {unknown} value */
function isRecord(value) {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/**
 * The pairs of a query, with brackets for nested values: `{o: {x: [1]}}` becomes `o[x][0]=1`. Null and undefined are
 * left out. A `Date` or a `URL` is sent as in JSON.
 * @param {object} params
 * @param {(key: string) => string} [nameOf]
 * @returns {string[]}
 */
function pairs(params, nameOf = (key) => key) {
  return Object.entries(params).flatMap(([key, given]) => {
    const name = nameOf(key);
    const value = sendable(given?.toJSON?.() ?? given);
    if (typeof value === "object") return pairs(value ?? {}, (key) => `${name}[${key}]`);
    return value === undefined ? [] : [[name, value].map(encodeURIComponent).join("=")];
  });
}

/** @param {Params} params */
export function queryOf(params) {
  return pairs(params).join("&");
}

/**
 * The URL of a connection.
 * @param {string} endPoint a path on this page's host, or a complete ws, wss, http or https URL; `/websocket` is
 *   added if it is missing
 * @param {Params} params
 */
export function endPointURL(endPoint, params) {
  const address = `${endPoint.replace(/\/(websocket)?$/, "")}/websocket?${queryOf(params)}`;
  // A path is relative to the page. http becomes ws, and https becomes wss.
  const whole = address.startsWith("/") ? new URL(address, location.href).href : address;
  return whole.replace(/^http/, "ws");
}
