// Rejects the values that `JSON.stringify` would lose or change without notice. The check is a walk of its own, because
// a replacer makes `JSON.stringify` several times slower. This file does no IO.

import { wrongType } from "./arguments.js";
import { classOf, isThenable } from "../wingbeat/json.js";

/** The server's limit for a payload. */
const MAX_DEPTH = 100;

/**
 * Throws unless the value becomes a JSON object with all its content.
 * @param {string} what such as "payload"
 * @param {any} value
 * @param {(why: string) => Error} tooDeep makes the error for too many levels of nesting
 */
export function checkJsonObject(what, value, tooDeep) {
  const json = typeof value?.toJSON === "function" ? value.toJSON(what) : value;
  const isObject = typeof json === "object" && json !== null && !Array.isArray(json) && !isBoxed(json);
  if (!isObject) throw wrongType(`${what} as an object`, value);
  if (objectFits(json, what, MAX_DEPTH)) return;
  // This throws for a cycle, and names the properties that form it.
  JSON.stringify(value);
  throw tooDeep(`${what}: expected at most ${MAX_DEPTH} levels of nesting, found more`);
}

/**
 * Returns whether the value has at most this many levels of nesting, and throws if JSON cannot hold it.
 * @param {any} given
 * @param {string} key the property that has the value
 * @param {number} levels
 * @returns {boolean}
 */
function fits(given, key, levels) {
  if (typeof given === "string") return true;
  let value = given;
  if (typeof value?.toJSON === "function") {
    if (classOf(value) === "Date" && Number.isNaN(value.getTime())) throw notJson("an invalid Date", key);
    if (value.toJSON === Date.prototype.toJSON) return true;
    value = value.toJSON(key);
  }
  if (typeof value === "number" && !Number.isFinite(value)) throw notJson(`${value}`, key);
  if (typeof value === "bigint") throw notJson("BigInt", key, "convert it to a string");
  return typeof value !== "object" || value === null || objectFits(value, key, levels);
}

/** @param {any} object @param {string} key @param {number} levels */
function objectFits(object, key, levels) {
  if (Array.isArray(object)) {
    if (levels === 0) return false;
    for (const item of object) if (!fits(item, key, levels - 1)) return false;
    return true;
  }
  if (isThenable(object)) throw notJson("Promise", key, "await it");
  const names = Object.keys(object);
  if (!isPlain(object)) {
    if (isBoxed(object)) return fits(object.valueOf(), key, levels);
    checkClass(object, names, key);
  }
  if (levels === 0) return false;
  for (const name of names) if (!fits(object[name], name, levels - 1)) return false;
  return true;
}

/** @param {any} object @param {string[]} names its enumerable properties @param {string} key */
function checkClass(object, names, key) {
  const name = classOf(object);
  if (name === "Error" || name === "DOMException") throw notJson("Error", key, "pass its message");
  if (ArrayBuffer.isView(object)) throw notJson(name, key, "convert it to an array or to base64");
  // A Map, a Response or an iterator keeps its content out of sight, and would become `{}`.
  const isOpaque = names.length === 0 && (name !== "Object" || Symbol.iterator in object);
  if (isOpaque || /^(Map|Set|Blob|File)$/.test(name)) throw notJson(name, key);
}

/** @param {object} object */
const isPlain = (object) => Object.getPrototypeOf(object) === Object.prototype;

/** @param {object} object */
const isBoxed = (object) => !isPlain(object) && /^(String|Number|Boolean|BigInt)$/.test(classOf(object));

/** @param {string} found @param {string} key @param {string} [advice] */
function notJson(found, key, advice) {
  return new TypeError(`expected a JSON value, found ${found} in ${JSON.stringify(key)}${advice ? `; ${advice}` : ""}`);
}
