// Checks and encodes what the application passes in. An error names the type of a value and never its content, because
// a secret may have been passed in the wrong place.

import { classOf, sendable } from "../wingbeat/json.js";

/** @param {string} expected @param {unknown} value */
export function wrongType(expected, value) {
  const found = value === null || value === undefined ? value : classOf(value);
  return new TypeError(`expected ${expected}, found ${found}`);
}

/** @param {string} what such as "a topic" @param {unknown} value */
export function text(what, value) {
  if (typeof value !== "string") throw wrongType(`${what} as a string`, value);
  return value;
}

/** @param {unknown} topic */
export const topicName = (topic) => text("a topic", topic);

/** Returns a user's id as a string. @param {unknown} user */
export function userId(user) {
  if (typeof user === "string" || typeof user === "bigint" || Number.isSafeInteger(user)) return String(user);
  // A larger number may have been rounded to the id of another user.
  throw wrongType("a user's id as a string, or as a whole number below 2^53", user);
}

/**
 * Reads one value, an array or a set. Other iterables count as one value: the bytes of an id are not a list of ids.
 * @param {unknown} values
 * @param {(value: unknown) => string} read
 */
export function oneOrMany(values, read) {
  const isList = Array.isArray(values) || classOf(values) === "Set";
  return isList ? Array.from(/** @type {Iterable<unknown>} */ (values), read) : [read(values)];
}

/** Reads a secret or an API key. @param {string} what @param {unknown} value */
export function singleSecret(what, value) {
  const secret = text(what, value);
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

/** As `JSON.stringify`, but throws where it would write `null` for NaN, or `{}` for a Map. @param {unknown} value */
export function toJson(value) {
  return JSON.stringify(value, (_, part) => {
    if (typeof part === "number" && !Number.isFinite(part)) throw new TypeError(`expected a JSON value, found ${part}`);
    return sendable(part);
  });
}
