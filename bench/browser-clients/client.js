// The process of one library. At each message from its parent, it receives broadcasts for a while, and replies with the
// microseconds of CPU time for each.

import { setImmediate as settled } from "node:timers/promises";

import { LIBRARIES } from "./libraries.js";

/** How many frames arrive between two turns of the event loop. */
const BATCH = 2000;

const [name = "", topicCount] = process.argv.slice(2);
const library = /** @type {import("./libraries.js").Library} */ (LIBRARIES[name]);
const topics = Array.from({ length: Number(topicCount) }, (_, n) => `orders:${n}`);
let sent = 0;
let received = 0;
const socket = await library.subscribe(topics, ({ status }) => {
  if (status === "shipped") received += 1;
});

/** The next frame, as a flat string like those of a real WebSocket. */
function nextFrame() {
  sent += 1;
  const payload = { order: sent, status: "shipped", text: "Your order is on its way." };
  return Buffer.from(library.frameOf(String(topics[sent % topics.length]), sent, payload)).toString();
}

/** Delivers one batch, and returns its microseconds of CPU time. */
async function deliverBatch() {
  const events = Array.from({ length: BATCH }, () => ({ data: nextFrame() }));
  const before = process.cpuUsage();
  for (const event of events) socket.onmessage(event);
  await settled();
  const { user, system } = process.cpuUsage(before);
  if (received !== sent) throw new Error(`expected ${name} to deliver ${sent} messages, got ${received}`);
  return user + system;
}

process.on("message", async (milliseconds) => {
  let microseconds = 0;
  let messages = 0;
  while (microseconds < Number(milliseconds) * 1000) {
    microseconds += await deliverBatch();
    messages += BATCH;
  }
  process.send?.(microseconds / messages);
});
process.on("disconnect", () => process.exit());
process.send?.("ready");
