// The clients for Phoenix channels, and the known faults of some of them. Tests that a fault would break are skipped
// for that client, with the text here as the reason.

import { readFile } from "node:fs/promises";

/** The types of the clients differ, but the parts that tests use are the same. @typedef {any} Library */

/** @type {Record<string, { load: () => Promise<Library>, misses: Record<string, string> }>} */
const CLIENTS = {
  "phoenix 1.7": {
    load: async () => {
      await import("./xhr.js");
      return import("phoenix17");
    },
    misses: {
      authToken: "it has no authToken",
      binaryTopics: "it measures what is not ASCII in UTF-16",
      binaryPolls: "it takes all that a poll brings for text",
      strangeKeys: "it takes keys such as __proto__ for what every object has by that name",
      lostSessions: "it takes a session that is gone for one that begins, and does not rejoin",
    },
  },
  phoenix: { load: () => import("phoenix"), misses: {} },
  wingbeat: { load: () => import("../../js/wingbeat.js"), misses: {} },
};

export const NAMES = Object.keys(CLIENTS);

/** Loads a client. @param {string} name one of `NAMES` */
export async function client(name) {
  const known = CLIENTS[name];
  if (!known) throw new Error(`expected one of the clients ${NAMES}, got "${name}"`);
  const { Socket, LongPoll, Presence } = await known.load();
  return { name, misses: known.misses, Socket, LongPoll, Presence };
}

const guide = await readFile(new URL("../../docs/guide/history.md", import.meta.url), "utf8");
const block = guide.split("```").find((block) => block.includes("export function keepPlace")) ?? "";

/**
 * The function with which users of the npm package `phoenix` get missed messages. It comes from the text of the guide,
 * so the tests use exactly the code that users copy.
 * @type {{ keepPlace: (socket: Library, channel: Library, place: object) => void }}
 */
export const { keepPlace } = await import(`data:text/javascript,${encodeURIComponent(block.replace(/^js/, ""))}`);
