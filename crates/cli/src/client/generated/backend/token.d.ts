export type TokenOptions = {
    /**
     * how long after `issuedAt` the token expires; default 600
     */
    lifetimeSeconds?: number;
    /**
     * permissions by pattern: `{ "doc:12": ["join"] }`
     */
    topics?: Record<string, string | readonly string[]>;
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
/**
 * @typedef {object} TokenOptions
 * @property {number} [lifetimeSeconds] how long after `issuedAt` the token expires; default 600
 * @property {Record<string, string | readonly string[]>} [topics] permissions by pattern: `{ "doc:12": ["join"] }`
 * @property {object} [info] what other users see in presence lists
 * @property {Record<string, unknown>} [claims] further claims, such as `aud`
 * @property {Date} [issuedAt] by default now. Take this time before you read the user's permissions, so that a
 *   revocation in between also applies to this token.
 */
/**
 * Returns a token for a user.
 * @param {string | Uint8Array} secret the server's `--jwt-secret`, or the decoded bytes of `--jwt-secret-base64`
 * @param {string | number | bigint} user
 * @param {TokenOptions} [options]
 * @returns {Promise<string>}
 */
export declare function signToken(secret: string | Uint8Array, user: string | number | bigint, options?: TokenOptions): Promise<string>;
