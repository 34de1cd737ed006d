/** `{"alg":"HS256","typ":"JWT"}` in base64url. */
export declare const TOKEN_HEADER = "eyJhbGciOiJIUzI1NiIsInR5cCI6IkpXVCJ9";
export type Grants = Record<string, string | readonly string[] | ReadonlySet<string>>;
export type TokenOptions = {
    /**
     * The ID of the user's login session, which `Api.revokeSession`
     * logs out. Generate a random value at each login. Never pass the session cookie's secret, because the page can read
     * the token.
     */
    session?: string | number | bigint | null;
    /**
     * The number of seconds from `issuedAt` until the token expires. Default: 600.
     */
    lifetimeSeconds?: number;
    /**
     * The permissions for each topic, by its exact name: `{ "doc:12": ["join"] }`. A name that
     * contains `*` or `{sub}` causes an error.
     */
    topics?: Grants;
    /**
     * The permissions for each pattern: `{ "doc:12:*": ["join"] }`. Never build a pattern
     * from user input.
     */
    patterns?: Grants;
    /**
     * The data that other users see in presence lists.
     */
    info?: object;
    /**
     * Additional claims, such as `aud` or any claims used in the server's
     * `--allow` patterns.
     */
    claims?: Record<string, unknown>;
    /**
     * The signing time. Default: now. Record this time before you look up the user's
     * permissions, so that a revocation during the lookup also covers this token.
     */
    issuedAt?: Date;
};
/** @typedef {Record<string, string | readonly string[] | ReadonlySet<string>>} Grants lists of permissions */
/**
 * The options of `signToken`.
 * @typedef {object} TokenOptions
 * @property {string | number | bigint | null} [session] The ID of the user's login session, which `Api.revokeSession`
 *   logs out. Generate a random value at each login. Never pass the session cookie's secret, because the page can read
 *   the token.
 * @property {number} [lifetimeSeconds] The number of seconds from `issuedAt` until the token expires. Default: 600.
 * @property {Grants} [topics] The permissions for each topic, by its exact name: `{ "doc:12": ["join"] }`. A name that
 *   contains `*` or `{sub}` causes an error.
 * @property {Grants} [patterns] The permissions for each pattern: `{ "doc:12:*": ["join"] }`. Never build a pattern
 *   from user input.
 * @property {object} [info] The data that other users see in presence lists.
 * @property {Record<string, unknown>} [claims] Additional claims, such as `aud` or any claims used in the server's
 *   `--allow` patterns.
 * @property {Date} [issuedAt] The signing time. Default: now. Record this time before you look up the user's
 *   permissions, so that a revocation during the lookup also covers this token.
 */
/** Returns the key that signs tokens. @param {string | Uint8Array} given */
export declare function tokenSecret(given: string | Uint8Array): string | Uint8Array<ArrayBufferLike>;
/** Returns a token's claims as JSON. @param {unknown} user @param {TokenOptions} [options] */
export declare function tokenClaims(user: unknown, options?: TokenOptions): string;
