// The calls that the benchmark times, with their arguments. Names have no colon, because Pusher allows none.

/**
 * @typedef {object} Row
 * @property {string} name
 * @property {string} call a library that lacks this call is left out
 * @property {unknown[]} args
 * @property {number} [concurrency] how many calls run at once; default 1
 * @property {Record<string, number>} [bounds] by package: its highest allowed ratio to the fastest other library
 */

/** @template T @param {number} length @param {(n: number) => T} make */
const list = (length, make) => Array.from({ length }, (_, n) => make(n));

/** @param {number} length */
const topics = (length) => list(length, (n) => `inbox-${n}`);

const SMALL = { order: 12, status: "shipped", text: "Your order is on its way." };

/** About 8 KB, which is below Pusher's limit. */
const LARGE = {
  items: list(100, (id) => ({ id, name: `Item number ${id}`, price: id + 0.5, tags: ["new", "sale"], ok: true })),
};

/** @param {number} length */
const messages = (length) => topics(length).map((topic) => ({ topic, event: "shipped", payload: SMALL }));

/** @param {number} length */
function claims(length) {
  return { topics: Object.fromEntries(topics(length).map((topic) => [topic, ["join"]])), info: { name: "Ann" } };
}

/** In Node.js, the fastest other library is bare `node:http`, which our package uses too. */
const BROADCAST = { "Node.js": 1.3, Api: 0.5, AsyncApi: 1 };
const BATCH = { "Node.js": 1, Api: 1, AsyncApi: 1 };
const TOKEN = { "Node.js": 1 };

/** @type {Row[]} */
export const ROWS = [
  { name: "broadcast", call: "broadcast", args: ["inbox-7", "shipped", SMALL], bounds: BROADCAST },
  {
    name: "broadcast, 100 at a time",
    call: "broadcast",
    args: ["inbox-7", "shipped", SMALL],
    concurrency: 100,
    bounds: { AsyncApi: 1 },
  },
  { name: "broadcast of 8 KB", call: "broadcast", args: ["inbox-7", "shipped", LARGE] },
  { name: "broadcast to 100 topics", call: "broadcastToMany", args: [topics(100), "shipped", SMALL] },
  { name: "batch of 10", call: "batch", args: [messages(10)], bounds: BATCH },
  { name: "batch of 1,000", call: "batch", args: [messages(1000)], bounds: BATCH },
  { name: "token with 1 topic", call: "sign", args: ["7", claims(1)], bounds: TOKEN },
  { name: "token with 100 topics", call: "sign", args: ["7", claims(100)], bounds: TOKEN },
  { name: "disconnect", call: "disconnect", args: ["7"] },
  { name: "kick", call: "kick", args: ["7", "team-10"] },
  { name: "revoke 1 user", call: "revoke", args: ["7"] },
  { name: "revoke 1,000 users", call: "revoke", args: [list(1000, String)] },
  { name: "revoke 1 topic", call: "revokeTopics", args: ["7", "inbox-7"] },
  { name: "revoke 1,000 topics", call: "revokeTopics", args: ["7", topics(1000)] },
  { name: "presence of 10", call: "presence", args: ["team-10"] },
  { name: "presence of 1,000", call: "presence", args: ["team-1000"] },
  { name: "online, 1,000 users", call: "online", args: [] },
  { name: "topic info", call: "topicInfo", args: ["team-10"] },
  { name: "user info", call: "userInfo", args: ["7"] },
  { name: "stream of 10 chunks", call: "stream", args: ["answer-1", list(10, () => "A few words. ")] },
  { name: "stream of 10,000 chunks", call: "stream", args: ["answer-1", list(10_000, () => "A few words. ")] },
];
