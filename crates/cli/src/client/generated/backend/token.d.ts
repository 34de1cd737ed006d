/** `{"alg":"HS256","typ":"JWT"}` in base64url. */
export declare const TOKEN_HEADER = "eyJhbGciOiJIUzI1NiIsInR5cCI6IkpXVCJ9";
export type Grants = Record<string, string | readonly string[] | ReadonlySet<string>>;
export type TokenOptions = {
    /**
     * how long after `issuedAt` the token expires; default 600
     */
    lifetimeSeconds?: number;
    /**
     * permissions by the exact name of a topic: `{ "doc:12": ["join"] }`
     */
    topics?: Grants;
    /**
     * permissions by pattern: `{ "doc:12:*": ["join"] }`. Never build a pattern from text
     * that users choose.
     */
    patterns?: Grants;
    /**
     * what other users see in presence lists
     */
    info?: object;
    /**
     * further claims, such as `aud`
     */
    claims?: Record<string, unknown>;
    /**
     * by default now. Take this time before you read the user's permissions, so that a
     * revocation in between also applies to this token.
     */
    issuedAt?: Date;
};
/** @typedef {Record<string, string | readonly string[] | ReadonlySet<string>>} Grants lists of permissions */
/**
 * @typedef {object} TokenOptions
 * @property {number} [lifetimeSeconds] how long after `issuedAt` the token expires; default 600
 * @property {Grants} [topics] permissions by the exact name of a topic: `{ "doc:12": ["join"] }`
 * @property {Grants} [patterns] permissions by pattern: `{ "doc:12:*": ["join"] }`. Never build a pattern from text
 *   that users choose.
 * @property {object} [info] what other users see in presence lists
 * @property {Record<string, unknown>} [claims] further claims, such as `aud`
 * @property {Date} [issuedAt] by default now. Take this time before you read the user's permissions, so that a
 *   revocation in between also applies to this token.
 */
/** Returns the key that signs tokens. @param {string | Uint8Array} given */
export declare function tokenSecret(given: string | Uint8Array): string | Uint8Array<ArrayBufferLike>;
/** Returns a token's claims as JSON. @param {unknown} user @param {TokenOptions} [options] */
export declare function tokenClaims(user: unknown, options?: TokenOptions): string;
