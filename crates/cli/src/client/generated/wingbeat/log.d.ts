/**
 * A copy of a payload, with "[FILTERED]" for each secret. Undefined if the payload has no JSON form.
 * @param {string} event all values of a join or a `reauth` are hidden, because they carry credentials under any name
 * @param {unknown} payload
 */
export declare function filtered(event: string, payload: unknown): any;
/**
 * An address without its user, password and query.
 * @param {string} address
 */
export declare function publicAddress(address: string): string;
/**
 * The kind of an error, or the status of a long-poll request. The log must not get the error itself: an error event
 * or an error's message may contain the URL of the connection, with its credentials.
 * @param {any} cause
 */
export declare function kindOf(cause: any): any;
