import type { Message } from "./turns.js";
/** Its message is the body of a 400. It never repeats the page's text. */
export declare class BadRequest extends Error {
}
/**
 * Reads the body of a POST. Only its last message counts, because the database has the others.
 * @param {unknown} body
 * @returns {{ seen: string | null, message: Message }}
 */
export declare function parseAsk(body: unknown): {
    seen: string | null;
    message: Message;
};
/** Returns the answer that the body of a DELETE names. @param {unknown} body @returns {string} */
export declare function parseStop(body: unknown): string;
