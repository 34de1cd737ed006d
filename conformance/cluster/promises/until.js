// Waits for many clients or topics, and names those for which the wait was in vain.

import { eventually } from "../../kit/wait.js";

/** How many names an error lists. */
const MAX_NAMES = 8;

/**
 * Waits until `isDone` has held for each item.
 * @template {{ name: string } | { address: string }} T
 * @param {T[]} items
 * @param {string} expected completes "expected that each"
 * @param {(item: T) => unknown} isDone may return a promise
 */
export async function untilEach(items, expected, isDone) {
  if (items.length === 0) throw new Error(`expected that each ${expected}, but there is none`);
  let open = items;
  await eventually(`each ${expected}`, async () => {
    const done = await Promise.all(open.map(isDone));
    open = open.filter((_, index) => !done[index]);
    return open.length === 0;
  }).catch((error) => {
    const names = open.slice(0, MAX_NAMES).map((item) => ("name" in item ? item.name : item.address));
    throw new Error(`${error.message}, but ${open.length} did not: ${names.join(", ")}`, { cause: error.cause });
  });
}
