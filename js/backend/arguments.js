// Checks what the application passes in. An error about a type never shows the value, because a secret may have been
// passed in the wrong place.

import { classOf } from "../wingbeat/json.js";

/** @param {string} expected @param {unknown} value */
export function wrongType(expected, value) {
  const found = value === null || value === undefined ? value : classOf(value);
  return new TypeError(`expected ${expected}, found ${found}`);
}

/** Quotes the start of a name for an error message. @param {string} name */
export const quote = (name) => JSON.stringify(name.length > 24 ? `${name.slice(0, 24)}…` : name);

/** @param {string} what such as "a topic" @param {unknown} value */
export function text(what, value) {
  if (typeof value === "string") return value;
  if (classOf(value) === "String") return String.prototype.valueOf.call(value);
  throw wrongType(`${what} as a string`, value);
}

/** Returns an id as a string. @param {string} what such as "a user's id" @param {unknown} id */
function identifier(what, id) {
  if (typeof id === "string" || typeof id === "bigint" || Number.isSafeInteger(id)) return String(id);
  if (classOf(id) === "String") return text(what, id);
  // A larger number may have been rounded to another id.
  throw wrongType(`${what} as a string, or as a whole number below 2^53`, id);
}

/** @param {unknown} user */
export const userId = (user) => identifier("a user's id", user);

/** @param {unknown} session */
export const sessionId = (session) => identifier("a session's id", session);

/**
 * Reads one value, an array or a set. Other iterables count as one value: the bytes of an id are not a list of ids.
 * @param {unknown} values
 * @param {(value: unknown) => string} read
 */
export function oneOrMany(values, read) {
  if (typeof values === "string") return [read(values)];
  const isList = Array.isArray(values) || classOf(values) === "Set";
  return isList ? Array.from(/** @type {Iterable<unknown>} */ (values), read) : [read(values)];
}

/**
 * Reads a secret or an API key. It may be the text of a file, so this drops what the server drops from such a file: a
 * byte order mark, line endings and blank lines.
 * @param {string} what
 * @param {unknown} value
 */
export function singleSecret(what, value) {
  let secret = text(what, value);
  if (/^\ufeff|[\r\n]/.test(secret)) {
    const lines = secret.replace(/^\ufeff/, "").split(/[\r\n]/).filter((line) => line.trim() !== "");
    if (lines.length > 1) throw new TypeError(`expected ${what} as one line, found ${lines.length} lines`);
    secret = lines[0] ?? "";
  }
  if (secret !== secret.trim()) throw new TypeError(`expected only ${what}, found a space around it`);
  if (secret.includes(",")) {
    throw new TypeError(`expected ${what} without a comma: only the server takes OLD,NEW, so pass one of the two`);
  }
  return secret;
}

/** Throws unless `value` is an ordinary object. @param {string} what @param {unknown} value */
export function checkObject(what, value) {
  if (classOf(value) !== "Object") throw wrongType(`${what} as an object`, value);
}

/**
 * Throws on an unknown option, which would otherwise be ignored silently.
 * @param {object} options
 * @param {string[]} known
 */
export function checkOptions(options, known) {
  checkObject("the options", options);
  const unknown = Object.keys(options).find((name) => !known.includes(name));
  if (unknown !== undefined) throw new TypeError(`expected only the options ${known.join(", ")}, found ${unknown}`);
}
