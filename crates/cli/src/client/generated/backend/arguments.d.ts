/** @param {string} expected @param {unknown} value */
export declare function wrongType(expected: string, value: unknown): TypeError;
/** Quotes the start of a name for an error message. @param {string} name */
export declare const quote: (name: string) => string;
/** @param {string} what such as "a topic" @param {unknown} value */
export declare function text(what: string, value: unknown): string;
/** @param {unknown} user */
export declare const userId: (user: unknown) => string;
/** @param {unknown} session */
export declare const sessionId: (session: unknown) => string;
/**
 * Reads one value, an array or a set. Other iterables count as one value: the bytes of an id are not a list of ids.
 * @param {unknown} values
 * @param {(value: unknown) => string} read
 */
export declare function oneOrMany(values: unknown, read: (value: unknown) => string): string[];
/**
 * Reads a secret or an API key. It may be the text of a file, so this drops what the server drops from such a file: a
 * byte order mark, line endings and blank lines.
 * @param {string} what
 * @param {unknown} value
 */
export declare function singleSecret(what: string, value: unknown): string;
/** Throws unless `value` is an ordinary object. @param {string} what @param {unknown} value */
export declare function checkObject(what: string, value: unknown): void;
/**
 * Throws on an unknown option, which would otherwise be ignored silently.
 * @param {object} options
 * @param {string[]} known
 */
export declare function checkOptions(options: object, known: string[]): void;
