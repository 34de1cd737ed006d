// Reads the refusal of a join or of a renewal. The Rust client has the same in `session/refusal.rs`.

/**
 * - `no right`: no token gives the right to join.
 * - `revoked token`: the join lacks the right, because its own token is revoked.
 * - `revoked socket`: the join lacks the right, because the socket's token is revoked for the topic.
 * - `invalid token`: the token of the request is missing, expired or invalid.
 * - `too many channels`: the socket may not join a further topic.
 * - `other user`: the credentials of a renewal are valid, but not those of the connection's user.
 * - `other`: no token would help, as far as the client knows.
 * @typedef {"no right" | "revoked token" | "revoked socket" | "invalid token" | "too many channels"
 *   | "other user" | "other"} RefusalKind
 */

/**
 * @internal
 * @param {any} response of a reply with the status "error"
 * @returns {RefusalKind}
 */
export function refusalKind(response) {
  if (response?.other_user === true) return "other user";
  const stale = response?.stale;
  if (response?.right === "join") {
    if (!stale) return "no right";
    return stale === "socket" ? "revoked socket" : "revoked token";
  }
  if (stale) return "invalid token";
  // This refusal has the same form as in Phoenix, so only its text identifies it.
  return response?.reason === "too many channels joined" ? "too many channels" : "other";
}

/**
 * Whether the server may accept the same renewal later.
 * @internal
 * @param {any} response of a reply with the status "error"
 */
export function isTemporary(response) {
  return typeof response?.retry_after_ms === "number" || /^reauth (timeout|crashed)$/.test(response?.reason);
}
