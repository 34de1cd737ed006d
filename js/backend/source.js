// Reads the chunks of an answer from any kind of iterable, and closes it if the answer ends early.

import { wrongType } from "./arguments.js";

/**
 * @typedef {object} Source
 * @property {() => IteratorResult<unknown> | Promise<IteratorResult<unknown>>} next
 * @property {() => Promise<void>} close never rejects
 */

/** @param {any} chunks @returns {Source} */
export function openSource(chunks) {
  // Unlike its iterator, a stream's reader can be canceled while it waits for a chunk.
  if (typeof chunks?.getReader === "function") {
    const reader = chunks.getReader();
    return { next: () => reader.read(), close: () => quietly(() => reader.cancel()) };
  }
  const iterator = chunks?.[Symbol.asyncIterator]?.() ?? awaitingIterator(chunks);
  return {
    next: () => iterator.next(),
    close: () =>
      quietly(() => {
        // The iterator of a Node.js stream would wait for another chunk first.
        if (typeof chunks.pipe === "function") chunks.destroy?.();
        return iterator.return?.();
      }),
  };
}

/** Reads an ordinary iterable as `for await` does. @param {any} chunks */
async function* awaitingIterator(chunks) {
  if (typeof chunks?.[Symbol.iterator] !== "function") throw wrongType("the chunks as an iterable", chunks);
  yield* chunks;
}

/** The answer already has its ending, which an error of the cleanup does not change. @param {() => unknown} close */
async function quietly(close) {
  try {
    await close();
  } catch {}
}
