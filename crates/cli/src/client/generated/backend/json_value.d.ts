/**
 * Throws unless the value becomes a JSON object with all its content.
 * @param {string} what such as "payload"
 * @param {any} value
 * @param {(why: string) => Error} tooDeep makes the error for too many levels of nesting
 */
export declare function checkJsonObject(what: string, value: any, tooDeep: (why: string) => Error): void;
