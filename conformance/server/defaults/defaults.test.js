// Crosses each of our clients with each of our servers, all with default options. The sizes and times come from the
// defaults themselves, so a default that does not fit the others fails this test.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { promisify } from "node:util";

import { Broker } from "../../kit/brokers.js";
import { launchChromium } from "../../kit/chromium.js";
import { Program, variable } from "../../kit/program.js";

const PROGRAM = variable("WINGBEAT_DEFAULTS");
/** What the guide promises to a client that reads, in one message or in thousands. */
const BURST_BYTES = 16 << 20;
/** The most that a message has beside its text. */
const ENVELOPE_BYTES = 200;

const CLIENTS = [
  { name: "WebSocket", rust: "websocket", isRaw: true },
  { name: "callback client", rust: "callbacks", isRaw: true },
  { name: "Connection over HTTP/1.1", rust: "connection-http1", isRaw: true },
  { name: "Connection over HTTP/2", rust: "connection-http2", isRaw: true, isHttp2: true },
  { name: "Rust client over WebSocket", rust: "channels-websocket" },
  { name: "Rust client over long poll", rust: "channels-long-poll", polls: true },
  { name: "browser client over WebSocket" },
  { name: "browser client over WebSocket and HTTP/2", isHttp2: true },
  { name: "browser client over long poll", polls: true },
  { name: "browser client over long poll and HTTP/2", polls: true, isHttp2: true },
];

const PAIRS = CLIENTS.flatMap((client) => (client.isRaw ? ["raw handler"] : ["channel", "room"]).map((server) => ({ client, server })));

const series = (count, bytes, pauseMs = 0) => ({ count, bytes, pauseMs });
const NOTHING = series(0, 0);

/** Plans that need the cores. Without `send`, a client fills its own buffer. */
function heavyPlans({ isRaw, polls }, limits) {
  const largest = isRaw ? limits.rawBytes : polls ? limits.longPollBytes : limits.webSocketBytes;
  return {
    "the largest message each way": { send: series(1, largest - ENVELOPE_BYTES), read: series(1, BURST_BYTES) },
    "a full offline buffer, and a burst back": { read: series(2000, 8000) },
  };
}

/** Plans that last longer than a connection may be idle. */
function slowPlans({ idleSeconds }) {
  const trickle = series(idleSeconds + 10, 20, 1000);
  return { "only reading": { send: NOTHING, read: trickle }, "only sending": { send: trickle, read: NOTHING } };
}

async function startServers(t) {
  const nats = await Broker.start(t, "nats");
  return new Program([PROGRAM, "serve", nats.url], { t }).untilPrintsJson();
}

/** Runs in the page, and does the same as `channel_clients.rs`. */
async function exchange({ plan, polls }) {
  const { Socket, LongPoll } = await import("/wingbeat.js");
  const socket = new Socket("/socket", polls ? { transport: LongPoll } : {});
  const channel = socket.channel(plan.topic);
  const failure = new Promise((_, reject) => channel.onError((error) => reject(new Error(`channel error: ${JSON.stringify(error)}`))));
  const answer = (push) =>
    new Promise((resolve, reject) => {
      push.receive("ok", resolve);
      for (const status of ["error", "timeout"]) push.receive(status, (why) => reject(new Error(`${status}: ${JSON.stringify(why)}`)));
    });
  const run = async () => {
    const count = socket.maxBufferedPushes;
    const sent = plan.send ?? { count, bytes: Math.floor(socket.maxBufferedBytes / count) - 200, pauseMs: 0 };
    socket.connect();
    const replies = [answer(channel.join())];
    for (let n = 0; n < sent.count; n++) {
      if (sent.pauseMs) await new Promise((resolve) => setTimeout(resolve, sent.pauseMs));
      replies.push(answer(channel.push("take", { n, text: "x".repeat(sent.bytes) })));
    }
    await Promise.all(replies);
    const received = [];
    await new Promise((resolve) => {
      channel.on("text", ({ n, text }) => received.push([n, text.length]) === plan.read.count && resolve());
      if (plan.read.count === 0) resolve();
      else channel.push("give", plan.read);
    });
    return { sent, received, report: await answer(channel.push("report", {})) };
  };
  return JSON.stringify(await Promise.race([run(), failure]));
}

async function runInBrowser(browser, servers, { isHttp2, polls }, plan) {
  // Each context has its own connections, of which a browser allows only six to one server.
  const context = await browser.newContext({ ignoreHTTPSErrors: true });
  try {
    const page = await context.newPage();
    await page.goto(isHttp2 ? `https://${servers.encrypted}` : `http://${servers.clear}`);
    // Chromium opens a WebSocket on the page's connection of HTTP/2, as `conformance/protocols/peers/http2.test.js` shows.
    const protocol = await page.evaluate(() => performance.getEntriesByType("navigation")[0].nextHopProtocol);
    assert.equal(protocol, isHttp2 ? "h2" : "http/1.1");
    return await page.evaluate(exchange, { plan, polls });
  } finally {
    await context.close();
  }
}

const receipts = ({ count, bytes }) => Array.from({ length: count }, (_, n) => [n, bytes]);

test("the defaults of all clients fit those of all servers", { concurrency: true, timeout: 600_000 }, async (t) => {
  const servers = await startServers(t);
  const browser = await launchChromium({ args: ["--ignore-certificate-errors"] });
  t.after(() => browser.close());

  let topics = 0;
  const cross = ({ client, server }, [name, steps]) =>
    t.test(`${client.name} and a ${server}: ${name}`, { timeout: 180_000 }, async ({ signal }) => {
      const plan = { ...steps, topic: `${server}:${topics++}` };
      const output = client.rust
        ? (await promisify(execFile)(PROGRAM, ["run", client.rust, servers.clear, JSON.stringify(plan)], { signal })).stdout
        : await runInBrowser(browser, servers, client, plan);
      const { sent, received, report } = JSON.parse(output);
      assert.deepEqual(sent, plan.send ?? sent);
      assert.deepEqual(received, receipts(plan.read));
      const place = { room: "another node", channel: "the client's node" }[server] ?? (client.isHttp2 ? "HTTP/2.0" : "HTTP/1.1");
      assert.deepEqual(report, { taken: receipts(sent), place });
    });

  // The slow plans wait together, while the heavy ones take turns.
  const slow = PAIRS.flatMap((pair) => Object.entries(slowPlans(servers.limits)).map((plan) => cross(pair, plan)));
  for (const pair of PAIRS) {
    for (const plan of Object.entries(heavyPlans(pair.client, servers.limits))) await cross(pair, plan);
  }
  await Promise.all(slow);
});
