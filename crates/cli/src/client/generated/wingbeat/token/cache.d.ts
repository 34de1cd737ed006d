/**
 * Returns a function for `authToken` or `follow`. It keeps the token until the client asks for a fresh one, so a
 * reconnect needs no request to the backend. Create one for each socket.
 * @param {() => Promise<Response>} request asks the backend, which returns `{token, id}`, or 401 without a session
 * @param {{ user: string | number, onLogout: () => void }} options `user` is the id of the user that the page shows.
 *   After 401 or another `id`, `onLogout` is called once, and the returned function always rejects.
 * @returns {(skipCache?: boolean) => Promise<string>}
 */
export declare function cachedToken(request: () => Promise<Response>, { user, onLogout }: {
    user: string | number;
    onLogout: () => void;
}): (skipCache?: boolean) => Promise<string>;
