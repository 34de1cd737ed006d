// The token for a topic that the socket's own token doesn't allow, such as that of a shared chat.

/**
 * A topic token, or a function that returns one. The function is called for each join and before the token expires. It
 * receives `true` if it must skip its cache.
 * @typedef {import("../wingbeat/params.js").Given<string | null | undefined>} TopicToken
 */

/** @param {unknown} token */
export function checkToken(token) {
  if (token === undefined || token === null || typeof token === "string" || typeof token === "function") return;
  throw new TypeError(`expected a string or a function as token, got ${typeof token}`);
}
