import type { Message } from "./turns.js";
export type Chunk = {
    type: string;
    [field: string]: any;
};
/** @import { Message } from "./turns.js" */
/** @typedef {{ type: string, [field: string]: any }} Chunk */
/** The type of the first chunk, which names the answer. */
export declare const NAME_CHUNK = "data-wingbeat";
/** Replaces the text of an error, which may be confidential. */
export declare const SAFE_ERROR_TEXT = "An error occurred.";
/**
 * Returns the chunks that precede the application's.
 * @param {Message} message The message that the answer writes.
 * @returns {Chunk[]}
 */
export declare function openingChunks({ id, parts, metadata }: Message): Chunk[];
/**
 * Returns the application's chunk as pages get it.
 * @param {Message} message
 * @param {Chunk} chunk
 * @returns {Chunk}
 */
export declare function publicChunk(message: Message, chunk: Chunk): Chunk;
/**
 * Tells whether a chunk is the final result of a call that the user has approved. Such a result is stored immediately.
 * Text is not, because a page that joins later applies all chunks to the stored message, and would show it twice.
 * @param {Message} message
 * @param {Chunk} chunk
 */
export declare function isApprovedResult(message: Message, { type, toolCallId, preliminary }: Chunk): boolean;
/**
 * Returns why an answer whose chunks have ended is not complete, or `null` if it is.
 * @param {Chunk[]} chunks The application's chunks.
 * @param {{ code?: unknown, type?: unknown, status?: unknown }} error What the provider has said about its error, if anything.
 * @returns {string | null}
 */
export declare function reasonOf(chunks: Chunk[], error: {
    code?: unknown;
    type?: unknown;
    status?: unknown;
}): string | null;
