// Filters the data for a socket's logger. Logs are often sent elsewhere, so they must not contain credentials.

import { bytesOf } from "./serializer.js";

/** The names of values that are hidden in any payload. */
const SECRET = /token|passw|passphrase|secret|jwt|api.?key|authoriz|credential|cookie/i;

/**
 * A copy of a payload, with "[FILTERED]" for each secret. Undefined if the payload has no JSON form.
 * @param {string} event all values of a join or a `reauth` are hidden, because they carry credentials under any name
 * @param {unknown} payload
 */
export function filtered(event, payload) {
  const isLogin = event === "phx_join" || event === "reauth";
  if (!isLogin && bytesOf(payload)) return payload;
  /** @type {(key: string, value: unknown) => unknown} */
  const hide = (key, value) => {
    // `JSON.stringify` first passes the payload itself, with an empty key. Keep that object, so that its keys are logged.
    const isOuterObject = !key && typeof value === "object";
    return SECRET.test(key) || (isLogin && !isOuterObject) ? "[FILTERED]" : value;
  };
  try {
    return JSON.parse(JSON.stringify(payload, hide));
  } catch {
    return undefined;
  }
}

/**
 * An address without its user, password and query.
 * @param {string} address
 */
export function publicAddress(address) {
  return address.replace(/\/\/[^/]*@/, "//").replace(/\?.*/, "");
}

/**
 * The kind of an error, or the status of a long-poll request. The log must not get the error itself: an error event
 * or an error's message may contain the URL of the connection, with its credentials.
 * @param {any} cause
 */
export function kindOf(cause) {
  return typeof cause === "number" ? cause : (cause?.name ?? cause?.type);
}
