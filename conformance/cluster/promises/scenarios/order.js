// All clients send at the same time.

import { untilEach } from "../until.js";

/** @typedef {import("../stage.js").Stage} Stage */

/** Each sender sends this many bursts of this size. */
const BURSTS = { count: 6, size: 3 };

/** @type {import("../plan.js").Scenario[]} */
export const ORDER = [
  { row: "Order on one node", name: "all clients send bursts", play: sendBursts, seconds: 3, nodes: 1, few: ["none"] },
  {
    row: "Order on several nodes",
    name: "bursts cross between the nodes",
    play: crossBursts,
    seconds: 5,
    needs: "a broker",
    few: ["nats"],
  },
];

/**
 * Each sender sends its next burst when its last one has come back, so slow and fast senders overlap.
 * @param {Stage} stage
 */
async function sendBursts({ main }) {
  const sending = main
    .flatMap(({ senders }) => senders)
    .map(async (member) => {
      for (let count = 0; count < BURSTS.count; count += 1) {
        const burst = Array.from({ length: BURSTS.size }, () => member.topic.send(member.client));
        await untilEach([member], "sender gets its burst", () => burst.some((message) => member.has(message)));
      }
    });
  await Promise.all(sending);
}

/** Messages have crossed if the members of the plain topic have seen different orders. @param {Stage} stage */
async function crossBursts(stage) {
  await untilEach([stage.plain], "plain topic delivers in several orders", async ({ members }) => {
    await sendBursts(stage);
    const orders = members.map(({ seen }) => seen.flatMap((event) => (event.type === "message" ? event.n : [])));
    const length = Math.min(...orders.map(({ length }) => length));
    return new Set(orders.map((order) => order.slice(0, length).join())).size > 1;
  });
}
