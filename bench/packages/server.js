// Stands in for the HTTP APIs of Wingbeat, Pusher and Centrifugo, so that all libraries talk to the same program.
// It does no work, but its responses have the sizes and the formats of the real ones.

import { once } from "node:events";
import { createServer } from "node:http";

/** @template T @param {number} length @param {(id: string) => T} make */
const users = (length, make) => Array.from({ length }, (_, n) => make(`${n}`));

/** The name of a topic, such as `team-10`, says how many members it has. @param {string} text */
const membersOf = (text) => Number(/team-(\d+)/.exec(text)?.[1]);

/** @param {string} text @param {string} word */
const count = (text, word) => text.split(word).length - 1;

const INFO = { name: "Ann", status: "online" };
const PUBLISHED = { result: { offset: 1, epoch: "a" } };
const CONNECTION = { node: "a", transport: "websocket", connected_at: 1, expires_at: 2, waiting_bytes: 0, topics: [] };

/** The responses by path. A function gets the query and the body. @type {Record<string, (text: string) => object>} */
const RESPONSES = {
  "/api/broadcast": () => ({ sent: 1 }),
  "/api/batch": (text) => ({ sent: count(text, '"event"') }),
  "/api/answers": (text) => ({ answers: JSON.parse(text).topics.map(() => null) }),
  "/api/presence": (text) => {
    const entries = users(membersOf(text), (id) => [id, { metas: [{ phx_ref: id, ...INFO }] }]);
    return { presences: Object.fromEntries(entries), next: null };
  },
  "/api/online": () => ({ users: users(1000, String), next: null }),
  "/api/topic": () => ({ members: 10, history: null }),
  "/api/user": () => ({ connections: [CONNECTION] }),

  "/centrifugo/publish": () => PUBLISHED,
  "/centrifugo/broadcast": (text) => ({ result: { responses: users(count(text, "inbox-"), () => PUBLISHED) } }),
  "/centrifugo/batch": (text) => ({ replies: users(count(text, '"publish"'), () => ({ publish: PUBLISHED.result })) }),
  "/centrifugo/disconnect": () => ({ result: {} }),
  "/centrifugo/unsubscribe": () => ({ result: {} }),
  "/centrifugo/presence": (text) => {
    const entries = users(membersOf(text), (id) => [id, { client: id, user: id, conn_info: INFO }]);
    return { result: { presence: Object.fromEntries(entries) } };
  },
  "/centrifugo/presence_stats": () => ({ result: { num_clients: 10, num_users: 10 } }),

  "/apps/1/channels/team-10": () => ({ occupied: true, subscription_count: 10 }),
};

/** Starts the server, and returns its URL. It does not keep the process alive. */
export async function startServer() {
  const server = createServer((request, response) => {
    const [path = "", query = ""] = (request.url ?? "").split("?");
    let text = query;
    request.setEncoding("utf8").on("data", (chunk) => {
      text += chunk;
    });
    request.on("end", () => {
      const body = JSON.stringify(RESPONSES[path]?.(text) ?? {});
      response.writeHead(200, { "content-type": "application/json", "content-length": Buffer.byteLength(body) });
      response.end(body);
    });
  });
  // A library's connections must outlast the turns of the others.
  server.keepAliveTimeout = 0;
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  return `http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}`;
}
