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
export declare function cachedToken(request: () => Promise<Response>, { user, onLogout }: {
    user: string | number;
    onLogout: () => void;
}): (skipCache?: boolean) => Promise<string>;
