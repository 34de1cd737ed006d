// Keeps the page's token between connections, and notices when the page's user is no longer logged in.

import { callSafely } from "../callbacks.js";

/**
 * Returns a token function for `authToken` or `follow`, which caches the token from your backend.
 *
 * ```js
 * const authToken = cachedToken(() => fetch("/token", { method: "POST" }), {
 *   user: userId,
 *   onLogout: () => location.assign("/login"),
 * });
 * ```
 *
 * Create one function per socket. The function doesn't track the token's expiry itself. It keeps returning the same
 * token until the client tells it to skip the cache, so a reconnect doesn't need a request to your backend.
 *
 * What happens next depends on your backend's response:
 *
 * - JSON with a `token`, and an `id` that equals `user`: The function caches and returns the token.
 * - 401, or a different `id`: The function clears its cache, calls `onLogout` once, and rejects on this call and all
 *   later ones.
 * - Anything else, including a missing `id` or a failed request: Only this call rejects. The cache is unchanged, and
 *   the client retries.
 *
 * A request that hangs doesn't block later ones. If it completes after a later request has returned a token, its
 * response is ignored.
 * @param {() => Promise<Response>} request Calls your backend, which returns `{token, id}`, or 401 if there is no
 *   session.
 * @param {{ user: string | number, onLogout: () => void }} options `user` is the ID of the page's current user. IDs can
 *   be strings or integers and are compared as strings. An ID of 2^53 or greater must be a string, because JavaScript
 *   would round it.
 * @returns {(skipCache?: boolean) => Promise<string>}
 */
export function cachedToken(request, { user, onLogout }) {
  if (!isId(user)) throw new TypeError(`expected a string or a safe integer as user, got ${typeof user}`);
  let requests = 0;
  /** @type {{token: string, number: number} | undefined} the newest token, and the number of its request */
  let cached;
  /** @type {Error | undefined} */
  let logout;

  return async (skipCache) => {
    if (logout) throw logout;
    if (cached && !skipCache) return cached.token;
    // Calls do not share a request, because one that hangs would block all later calls.
    const number = ++requests;
    const response = await request();
    const { status } = response;
    // Drop a parser's error, because it quotes the body, which may be a token.
    const { token, id } = (response.ok && (await response.json().catch(() => {}))) || {};
    if (logout) throw logout;
    if (cached && cached.number > number) return cached.token;

    if (status === 401 || (isId(id) && `${id}` !== `${user}`)) {
      cached = undefined;
      logout = new Error("the user has logged out");
      callSafely(onLogout);
      throw logout;
    }
    if (!isId(id) || !token || typeof token !== "string") {
      const message = `expected JSON with token and id, or the status 401, got another response with the status ${status}`;
      // A `status` on the error itself would make a `SendQueue` take it for the rejection of its message.
      throw new Error(message, { cause: { status } });
    }
    cached = { token, number };
    return token;
  };
}

/** JavaScript rounds larger numbers, so the ids of two users could be equal, or one id unequal. @param {unknown} id */
function isId(id) {
  return typeof id === "string" || Number.isSafeInteger(id);
}
