/**
 * The name of a value's built-in class. Unlike `instanceof`, this also works for values from an iframe or from outside
 * of Jest's sandbox.
 * @param {unknown} value
 */
export declare const classOf: (value: unknown) => string;
/**
 * Whether a value is a promise. `instanceof` would fail: zone.js and polyfills replace `Promise`, and libraries have
 * their own classes.
 * @param {any} value
 */
export declare const isThenable: (value: any) => boolean;
/**
 * Returns the value, or throws if JSON or a URL query would lose its content.
 * @template T
 * @param {T} value
 */
export declare function sendable<T>(value: T): T;
/** As `JSON.stringify`, but throws if a part is not `sendable`. @param {unknown} value */
export declare const stringify: (value: unknown) => string;
