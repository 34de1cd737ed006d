// Keeps the page's token between connections, and notices when the page's user is no longer logged in.

import { callSafely } from "../callbacks.js";

/**
 * Returns a function for `authToken` or `follow`. It keeps the token until the client asks for a fresh one, so a
 * reconnect needs no request to the backend. Create one for each socket.
 * @param {() => Promise<Response>} request asks the backend, which returns `{token, id}`, or 401 without a session
 * @param {{ user: string | number, onLogout: () => void }} options `user` is the id of the user that the page shows.
 *   After 401 or another `id`, `onLogout` is called once, and the returned function always rejects.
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
      throw new Error(`expected JSON with token and id, or the status 401, got another response with the status ${status}`);
    }
    cached = { token, number };
    return token;
  };
}

/** JavaScript rounds larger numbers, so the ids of two users could be equal, or one id unequal. @param {unknown} id */
function isId(id) {
  return typeof id === "string" || Number.isSafeInteger(id);
}
