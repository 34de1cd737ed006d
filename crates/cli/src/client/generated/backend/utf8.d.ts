/**
 * Returns the length and the bytes of the longest start of `text` that has whole characters and fits into `maxBytes`.
 * Half a surrogate pair counts as U+FFFD.
 * @param {string} text
 * @param {number} maxBytes
 */
export declare function utf8Prefix(text: string, maxBytes: number): {
    length: number;
    bytes: number;
};
/** @param {string} text */
export declare const utf8Length: (text: string) => number;
/** Replaces half a surrogate pair with U+FFFD. @param {string} text */
export declare const wellFormed: (text: string) => string;
