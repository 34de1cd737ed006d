// Tests what a page does with channels, over both transports. The functions for `evaluate` run in the page.

import assert from "node:assert/strict";
import { describe, test } from "node:test";

import { FaultyProxy } from "../../kit/proxy.js";
import { limit } from "../../kit/wait.js";
import { app, openProbe, TRANSPORTS } from "./chromium.js";

for (const [name, options] of TRANSPORTS) {
  describe(`over ${name}`, () => {
    test("a client joins at a path of its page's server, pushes and leaves", limit, async (t) => {
      const page = await openProbe(t);
      const heard = await page.evaluate(async (options) => {
        const client = probe.connect("/socket", { ...options, params: { uid: "9 ż" } });
        const room = client.channel("room:whoami", {});
        const events = room.events();
        const heard = { joined: await room.join(), echo: await room.push("echo", { ż: "🐦" }) };
        room.push("shout", { loud: true });
        heard.shout = await events.next();
        heard.fail = await room.push("fail", {});
        heard.deny = await client.channel("room:deny", {}).join();
        heard.left = await room.leave();
        heard.after = [await events.next(), await room.push("echo", {})];
        return heard;
      }, options);
      assert.deepEqual(heard, {
        joined: { id: "user_socket:9 ż", user_id: null, params: { uid: "9 ż" } },
        echo: { ż: "🐦" },
        shout: ["shout", { loud: true }],
        fail: { refused: "no" },
        deny: { refused: "unauthorized" },
        left: {},
        after: [undefined, { failed: "the channel is closed" }],
      });
    });

    test("binary payloads travel in both directions", limit, async (t) => {
      const page = await openProbe(t);
      const bytes = Uint8Array.of(0, 1, 127, 128, 255);
      const heard = await page.evaluate(async ({ options, bytes }) => {
        const room = probe.connect("/socket", options).channel("room:bytes", {});
        const events = room.events();
        await room.join();
        room.push("bin_shout", bytes);
        return [await room.push("bin_info", bytes), await room.push("bin", bytes), await events.next()];
      }, { options, bytes });
      assert.deepEqual(heard, [{ size: 5, hex: "00017f80ff" }, bytes, ["bin_shout", bytes]]);
    });

    test("presence shows who joins, and who drops the channel", limit, async (t) => {
      const page = await openProbe(t);
      const seen = await page.evaluate(async ({ options, topic }) => {
        const ann = probe.connect("/socket", options);
        const listOf = async (length) => {
          for (;;) {
            const list = await ann.next("presence");
            if (list.length === length) return list;
          }
        };
        ann.channel(topic, { user: "ann" }).join();
        const seen = [await listOf(1)];
        const bob = probe.connect("/socket", options).channel(topic, { user: "bob" });
        bob.join();
        seen.push(await listOf(2));
        bob.free();
        return [...seen, await listOf(1)];
      }, { options, topic: `presence:${name}` });
      assert.deepEqual(seen, [["ann"], ["ann", "bob"], ["ann"]]);
    });

    test("after lost connections each missed message arrives once and in order", limit, async (t) => {
      const relay = await FaultyProxy.start(app.port, t);
      const page = await openProbe(t);
      await page.exposeFunction("relay", (command) => relay[command]());
      const { numbers, states, ends } = await page.evaluate(async ({ options, url, topic }) => {
        const speaker = probe.connect("/socket").channel(topic, {});
        await speaker.join();
        let said = 0;
        const say = (count) => Promise.all(Array.from({ length: count }, () => speaker.push("say", { n: said++ })));
        const client = probe.connect(url, options);
        const room = client.channel(topic, {}).withHistory();
        const events = room.events();
        room.join();
        const heard = { numbers: [], states: [await client.next("history")], ends: [] };
        const hear = async (count) => {
          await say(count);
          while (heard.numbers.length < said) heard.numbers.push((await events.next())[1].n);
        };
        await hear(5);
        for (const missed of [20, 30]) {
          await globalThis.relay("refuse");
          heard.ends.push(await client.next("channel error"));
          await say(missed);
          await globalThis.relay("restore");
          heard.states.push(await client.next("history"));
          await hear(5);
        }
        return heard;
      }, { options, url: `ws://${relay.address}/socket`, topic: `log:${name}` });
      assert.deepEqual(numbers, [...Array(65).keys()]);
      assert.deepEqual(states, ["New { missed: 0 }", "Recovered { missed: 20 }", "Recovered { missed: 30 }"]);
      assert.deepEqual(ends, ["the connection was closed", "the connection was closed"]);
    });

    test("the server gets the auth token, and refuses a wrong one", limit, async (t) => {
      const token = await (await fetch(`http://${app.address}/admin/token?id=7`, { method: "POST" })).text();
      const page = await openProbe(t);
      const [joined, error] = await page.evaluate(async ({ options, token }) => [
        await probe.connect("/bearer_socket", { ...options, token }).channel("room:whoami", {}).join(),
        await probe.connect("/bearer_socket", { ...options, token: "wrong?>" }).next("error"),
      ], { options, token });
      assert.equal(joined.user_id, 7);
      assert.match(error, /^the connection failed: (the WebSocket did not open|the server answered 403)/);
    });

    test("a push without a reply times out", limit, async (t) => {
      const page = await openProbe(t);
      const [reply, millis] = await page.evaluate(async (options) => {
        const client = probe.connect("/socket", { ...options, timeoutMs: 300 });
        await client.next("open");
        const room = client.channel("room:silent", {});
        room.join();
        const start = performance.now();
        return [await room.push("silent", {}), performance.now() - start];
      }, options);
      assert.deepEqual(reply, { failed: "the server did not answer in time" });
      assert.ok(millis >= 299, `after ${millis} ms`);
    });

    test("dropped handles leave no connection, request, timer or closure", limit, async (t) => {
      const page = await openProbe(t);
      const { during, after } = await page.evaluate(async (options) => {
        const counts = { after: [] };
        // The first round also creates the values that wasm-bindgen keeps for ever.
        for (const joins of [true, true, false]) {
          const client = probe.connect("/socket", options);
          const room = client.channel("room:dropped", {});
          if (joins) await room.join();
          else await null;
          counts.during = probe.held();
          room.free();
          client.free();
          await client.next("released");
          await probe.nextTask();
          counts.after.push(probe.held());
        }
        return counts;
      }, options);
      assert.equal(during.sockets + during.requests, 1, "the last client was connecting");
      assert.deepEqual(after, Array(3).fill({ sockets: 0, timers: 0, requests: 0, values: after[0].values }));
    });

    test("the client runs in a worker", limit, async (t) => {
      const page = await openProbe(t);
      const reply = await page.evaluate((options) => {
        const script = `
          const { connect } = await import("${origin}/wasm/page.js");
          const room = connect("/socket", ${JSON.stringify(options)}).channel("room:worker", {});
          room.join();
          postMessage(await room.push("echo", { from: "a worker" }));`;
        const worker = new Worker(URL.createObjectURL(new Blob([script], { type: "text/javascript" })), { type: "module" });
        return new Promise((resolve) => worker.addEventListener("message", ({ data }) => resolve(data)));
      }, options);
      assert.deepEqual(reply, { from: "a worker" });
    });
  });
}

test("no two GETs of long poll look alike to the cache of a service worker", limit, async (t) => {
  const page = await openProbe(t);
  const gets = [];
  page.on("request", (request) => {
    if (request.method() === "GET" && request.url().includes("/longpoll")) gets.push([request.url(), request.headers().accept]);
  });
  await page.evaluate(async () => {
    for (const token of ["bob", "cleo"]) await probe.connect("/socket", { longPoll: true, token }).channel("room:cache", {}).join();
  });
  const opening = gets.map(([url]) => url).filter((url) => url.includes("cursor=new-"));
  assert.equal(new Set(opening).size, 2);
  const polls = gets.filter(([url]) => url.includes("_wingbeat_nonce="));
  assert.ok(polls.length >= 2);
  for (const [, accept] of gets) assert.match(accept, /^application\/json; poll=\d+$/);
  // A service worker may ignore the query.
  assert.equal(new Set(gets.map(([, accept]) => accept)).size, gets.length);
});
