// The clients that the suite tests, and the known faults of some of them. Tests that a fault would break are skipped
// for that client, with the text here as the reason.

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
  wingbeat: { load: () => import("../../crates/channels/js/wingbeat.js"), misses: {} },
};

export const NAMES = Object.keys(CLIENTS);

/** Loads a client, with everything that the suite needs. */
export async function client(name) {
  const { load, misses } = CLIENTS[name];
  const { Socket, LongPoll, Presence } = await load();
  return { name, misses, Socket, LongPoll, Presence };
}
