export type TopicToken = import("../wingbeat/params.js").Given<string | null | undefined>;
/**
 * A topic token, or a function that returns one. The function is called for each join and before the token expires. It
 * receives `true` if it must skip its cache.
 * @typedef {import("../wingbeat/params.js").Given<string | null | undefined>} TopicToken
 */
/** @param {unknown} token */
export declare function checkToken(token: unknown): void;
