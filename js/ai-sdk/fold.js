// Builds a message from its chunks with the SDK's own code, so that the stored message equals the one in the page.

import { createUIMessageStream } from "ai";

/** @import { Chunk } from "./chunks.js" */
/** @import { Message } from "./turns.js" */

/**
 * Returns the message with the chunks applied, as plain JSON. Throws if a chunk refers to a part that doesn't exist.
 * @param {Message} message
 * @param {Chunk[]} chunks
 * @returns {Promise<Message>}
 */
export async function fold(message, chunks) {
  let folded;
  const onEnd = (/** @type {{ responseMessage: any }} */ { responseMessage }) => {
    folded = responseMessage;
  };
  const stream = createUIMessageStream({
    originalMessages: [/** @type {any} */ (structuredClone(message))],
    execute({ writer }) {
      // The SDK makes a data chunk a part of the message, and later changes it.
      for (const chunk of chunks) if (chunk.type !== "error") writer.write(/** @type {any} */ ({ ...chunk }));
    },
    onEnd,
  });
  await stream.pipeTo(new WritableStream());
  // Version 6 has no `onEnd`. The package allows that version for the sake of `wingbeat/stream`.
  if (!folded) throw new Error("expected version 7 of the package `ai`, found an earlier one");
  return JSON.parse(JSON.stringify(folded));
}
