// Tests channels with history: @supabase/realtime-js gets the messages that it missed, with the function in the guide.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { test } from "node:test";
import { WebSocket } from "ws";

import { keepPlace } from "../../kit/clients.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { limit } from "../../kit/wait.js";
import { anon, start } from "./server.js";
import { subscribe } from "./suite.js";

const { RealtimeClient } = createRequire(import.meta.url)("@supabase/realtime-js");

/** The number of messages. The server keeps 100. */
const COUNT = 100;

for (const vsn of ["1.0.0", "2.0.0"]) {
  test(`realtime-js misses nothing, with version ${vsn}`, limit, async (t) => {
    const server = await start();
    t.after(() => server.stop());
    const proxy = await FaultyProxy.start(server.address, t);
    const connect = (/** @type {string} */ address) => {
      const options = { vsn, transport: WebSocket, reconnectAfterMs: () => 2, params: { apikey: anon() } };
      const client = new RealtimeClient(`ws://${address}/realtime/v1`, options);
      t.after(() => client.disconnect());
      return client;
    };

    const client = connect(proxy.address);
    const place = {};
    const channel = client.channel("kept:1");
    channel.channelAdapter.updateJoinPayload({ phx_history: place });
    keepPlace(client.socketAdapter.getSocket(), channel.channelAdapter.getChannel(), place);
    /** @type {number[]} */
    const heard = [];
    /** @type {string[]} */
    const states = [];
    channel.channelAdapter.on("phx_history", (/** @type {{state?: string}} */ { state }) => state && states.push(state));
    const done = new Promise((resolve) => {
      channel.on("broadcast", { event: "said" }, (/** @type {{payload: {n: number}}} */ { payload: { n } }) => {
        heard.push(n);
        if (n === COUNT) resolve(n);
      });
    });
    assert.equal((await subscribe(channel)).status, "SUBSCRIBED");

    const speaker = connect(server.address).channel("kept:1", { config: { broadcast: { ack: true } } });
    assert.equal((await subscribe(speaker)).status, "SUBSCRIBED");
    proxy.cutWithin(4_000);
    for (let n = 1; n <= COUNT; n++) await speaker.send({ type: "broadcast", event: "said", payload: { n } });
    await done;
    // The position arrives after its message. If the connection is cut between the two, the client gets the message
    // again.
    const distinct = heard.filter((n, at) => n !== heard[at - 1]);
    assert.deepEqual(distinct, Array.from({ length: COUNT }, (_, at) => at + 1));
    assert.ok(heard.length - distinct.length <= proxy.cuts, `${heard}`);
    assert.deepEqual(new Set(states), new Set(["new", "recovered"]));
    assert.ok(proxy.cuts > 0, "no connection was cut");
  });
}
