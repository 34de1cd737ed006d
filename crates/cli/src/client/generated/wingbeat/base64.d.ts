/** @param {Uint8Array} bytes */
export declare function encodeBase64(bytes: Uint8Array): string;
/** Decodes base64, and throws if it is invalid. @param {string} text */
export declare function decodeBase64(text: string): Uint8Array<ArrayBuffer>;
/** Encodes text as UTF-8. A lone half of a surrogate pair becomes U+FFFD. @param {string} text */
export declare function encodeUtf8(text: string): Uint8Array<ArrayBuffer>;
/** Decodes UTF-8, and throws if the bytes are invalid. @param {Uint8Array} bytes */
export declare function decodeUtf8(bytes: Uint8Array): string;
/**
 * Encodes a token for a subprotocol. Phoenix accepts only the standard alphabet of base64. But a subprotocol must not
 * contain its slash, so a token with a slash uses the alphabet for URLs, which Wingbeat accepts, too.
 * @param {string} text is encoded as UTF-8
 */
export declare function encodeToken(text: string): string;
