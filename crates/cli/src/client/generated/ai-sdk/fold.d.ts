import type { Chunk } from "./chunks.js";
import type { Message } from "./turns.js";
/** @import { Chunk } from "./chunks.js" */
/** @import { Message } from "./turns.js" */
/**
 * Returns the message with the chunks applied, as plain JSON. Throws if a chunk refers to a part that doesn't exist.
 * @param {Message} message
 * @param {Chunk[]} chunks
 * @returns {Promise<Message>}
 */
export declare function fold(message: Message, chunks: Chunk[]): Promise<Message>;
