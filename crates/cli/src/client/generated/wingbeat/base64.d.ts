/** @param {Uint8Array} bytes */
export declare function encodeBase64(bytes: Uint8Array): string;
/** @param {string} text base64; throws if it is invalid */
export declare function decodeBase64(text: string): Uint8Array<ArrayBuffer>;
/** @param {string} text half of a surrogate pair becomes U+FFFD */
export declare function encodeUtf8(text: string): Uint8Array<ArrayBuffer>;
/** @param {Uint8Array} bytes throws if they are not UTF-8 */
export declare function decodeUtf8(bytes: Uint8Array): string;
/**
 * Encodes a token for a subprotocol. Phoenix accepts only the standard alphabet of base64. But a subprotocol must not
 * contain its slash, so a token with a slash uses the alphabet for URLs, which Wingbeat accepts, too.
 * @param {string} text is encoded as UTF-8
 */
export declare function encodeToken(text: string): string;
