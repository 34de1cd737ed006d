// A push runs at most once, and in order. Each push that runs makes a broadcast, so the judge sees which ones have run.

import { sendSlowly } from "../slow-link.js";
import { untilEach } from "../until.js";

/** @typedef {import("../stage.js").Stage} Stage */

const row = "Messages from a client";

/** The pushes to each topic in a burst. */
const BURST = 5;

/** @type {import("../plan.js").Scenario[]} */
export const PUSHES = [
  { row, name: "the answer to a burst is lost", play: loseAnswers, seconds: 8, nodes: 1, hasBrowser: true },
  {
    row,
    name: "a large push goes over a slow link",
    play: pushSlowly,
    seconds: 25,
    few: ["none"],
    exposes: ["slowRequests"],
  },
];

/**
 * The server gets a burst, and the client's connection is reset in place of the answer. If the connection has carried a
 * request before, Chromium sends the request again by itself.
 * @param {Stage} stage
 */
async function loseAnswers({ cast, main }) {
  const clients = cast.filter(({ path }) => path.transport.canPush);
  const losses = clients.map((client) => {
    const loss = { name: client.name, client, request: "", sentLater: "" };
    // A WebSocket client masks its frames, so the pattern can only say that they are no poll.
    client.link.loseAnswer(/^(?!GET )/).then((request) => {
      loss.request = request;
      client.link.on("up", (chunk) => {
        loss.sentLater += chunk.toString("latin1");
      });
    });
    for (let count = 0; count < BURST; count += 1) for (const topic of main) topic.send(client);
    return loss;
  });
  await untilEach(losses, "client loses an answer", ({ request }) => request);
  const posts = losses.filter(({ client, request }) => client.path.type.isInBrowser && request.startsWith("POST "));
  await untilEach(posts, "page repeats its POST", ({ request, sentLater }) => sentLater.includes(request));
}

/** @param {Stage} stage */
async function pushSlowly({ cast, history }) {
  const clients = cast.filter(({ path }) => path.transport.canPush);
  const push = (/** @type {number} */ bytes) =>
    clients.map((client) => ({ name: client.name, sent: history.send(client, bytes) }));
  await untilEach(await sendSlowly(clients, "up", push), "large push is confirmed", ({ sent }) => sent.confirmedAt);
}
