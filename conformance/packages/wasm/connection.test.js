// Tests how the client opens and closes the browser's WebSocket. The functions for `evaluate` run in the page.

import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { WebSocketServer } from "ws";

import { FaultyProxy } from "../../kit/proxy.js";
import { limit } from "../../kit/wait.js";
import { app, openProbe } from "./chromium.js";

/** Connects the page's global `client` to a server that the test controls, and returns the server's end. */
async function connectToPeer(t, page) {
  const server = new WebSocketServer({ host: "127.0.0.1", port: 0 });
  t.after(() => server.close());
  await once(server, "listening");
  const connected = once(server, "connection");
  await page.evaluate((url) => {
    globalThis.client = probe.connect(url);
    return client.next("open");
  }, `ws://127.0.0.1:${server.address().port}/socket`);
  const [peer] = await connected;
  t.after(() => peer.terminate());
  return peer;
}

const closeOf = async (peer) => (await once(peer, "close")).map(String).join(" ");

test("dropping the last handle closes with 1000", limit, async (t) => {
  const page = await openProbe(t);
  const closed = closeOf(await connectToPeer(t, page));
  await page.evaluate(() => client.free());
  assert.equal(await closed, "1000 ");
});

test("the client sends the close codes that browsers permit, and reports the others", limit, async (t) => {
  const page = await openProbe(t);
  const errors = [];
  page.on("console", (message) => message.text().includes("close codes") && errors.push(message.text()));
  for (const [code, reason, expected] of [
    [1001, "away", "1005 "],
    [1000, "bye", "1000 bye"],
    [3000, "", "3000 "],
    [4999, "é".repeat(100), `4999 ${"é".repeat(61)}`],
  ]) {
    const closed = closeOf(await connectToPeer(t, page));
    await page.evaluate(([code, reason]) => client.disconnect(code, reason), [code, reason]);
    assert.equal(await closed, expected);
  }
  assert.deepEqual(errors, ["a browser sends only the close codes 1000 and 3000 to 4999, not 1001: closing without a code"]);
});

test("the application learns how the server ended the connection", limit, async (t) => {
  for (const [end, expected] of [
    [(peer) => peer.close(1012, "restart"), [1012, "restart"]],
    [(peer) => peer.close(), [1005, ""]],
    [(peer) => peer.terminate(), [1006, ""]],
  ]) {
    const page = await openProbe(t);
    end(await connectToPeer(t, page));
    assert.deepEqual(await page.evaluate(() => client.next("close")), expected);
  }
});

test("if the server does not read, pushes fail and disconnect gives up", limit, async (t) => {
  const page = await openProbe(t);
  await page.clock.install();
  const peer = await connectToPeer(t, page);
  peer.once("message", (join) => {
    const [joinRef, ref, topic] = JSON.parse(join);
    peer.send(JSON.stringify([joinRef, ref, topic, "phx_reply", { status: "ok", response: {} }]));
    peer.pause();
  });
  const reply = await page.evaluate(async () => {
    const room = client.channel("room:full", {});
    await room.join();
    // One push at a time, so that the browser's buffer fills and not the queue of the socket's task.
    for (let mebibytes = 0; mebibytes < 64; mebibytes++) {
      const reply = await Promise.race([room.push("bytes", new Uint8Array(1 << 20)), probe.nextTask()]);
      if (reply) return reply;
    }
  });
  assert.deepEqual(reply, { failed: "the send buffer is full" });
  await page.evaluate(() => void client.disconnect(1000, "").then(() => Object.assign(globalThis, { isDone: true })));
  // The client waits on while the browser can pass output to the kernel. Chromium itself gives up after 20 real seconds.
  const isDone = () => page.evaluate(() => globalThis.isDone);
  const end = performance.now() + 15_000;
  while (!(await isDone()) && performance.now() < end) await page.clock.runFor(5000);
  assert.equal(await isDone(), true);
});

test("a page that is online again replaces a connection that has died in silence", limit, async (t) => {
  const relay = await FaultyProxy.start(app.port, t);
  const page = await openProbe(t);
  await page.exposeFunction("forget", () => relay.forget());
  const seconds = await page.evaluate(async (url) => {
    const client = probe.connect(url);
    await client.next("open");
    await globalThis.forget();
    const begin = performance.now();
    dispatchEvent(new Event("online"));
    await client.next("open");
    return (performance.now() - begin) / 1000;
  }, `ws://${relay.address}/socket`);
  assert.ok(seconds < 5, `${seconds} s`);
});

test("heartbeats detect a silent server, and the client rejoins", limit, async (t) => {
  const relay = await FaultyProxy.start(app.port, t);
  const page = await openProbe(t);
  await page.exposeFunction("relay", (command) => relay[command]());
  const heard = await page.evaluate(async (url) => {
    const client = probe.connect(url, { heartbeatMs: 500 });
    const room = client.channel("room:heartbeat", {});
    await room.join();
    await globalThis.relay("silence");
    const error = await client.next("channel error");
    await globalThis.relay("restore");
    return [error, await room.push("echo", { n: 1 })];
  }, `ws://${relay.address}/socket`);
  assert.deepEqual(heard, ["the server did not answer a heartbeat", { n: 1 }]);
});

test("an attempt to connect ends after 20 s", limit, async (t) => {
  const blocker = (await FaultyProxy.start(app.address, t)).blockWebSockets("hang");
  const page = await openProbe(t);
  await page.clock.install();
  await page.evaluate((url) => void Object.assign(globalThis, { client: probe.connect(url) }), `ws://${blocker.address}/socket`);
  await page.clock.runFor(20_000);
  assert.equal(await page.evaluate(() => client.next("error")), "the connection failed: the server did not answer within 20s");
});

for (const hindrance of ["cut", "hang", "mute"]) {
  test(`the client falls back to long poll if a proxy blocks WebSockets: ${hindrance}`, limit, async (t) => {
    const blocker = (await FaultyProxy.start(app.address, t)).blockWebSockets(hindrance);
    const page = await openProbe(t);
    const [reply, sockets] = await page.evaluate(async (url) => {
      const room = probe.connect(url, { fallbackMs: 300 }).channel("room:fallback", {});
      room.join();
      return [await room.push("echo", { n: 1 }), probe.held().sockets];
    }, `ws://${blocker.address}/socket`);
    assert.deepEqual([reply, sockets], [{ n: 1 }, 0]);
  });
}

test("URLs that cannot work are refused, and errors show no password", limit, async (t) => {
  const page = await openProbe(t);
  for (const [url, expected] of [
    ["ws://ann:secret@127.0.0.1/socket", /^"ws:\/\/127.0.0.1\/socket" is not .* no user information/],
    ["//ann:secret@127.0.0.1/socket", /^"\/\/127.0.0.1\/socket" is not .* no user information/],
    ["ws://ann:secret@127.0.0.1:port/socket", /^"ws:\/\/127.0.0.1:port\/socket" is not .* the port/],
    ["socket", /^"socket" is not .* begins with ws:/],
  ]) {
    const error = await page.evaluate((url) => Promise.try(probe.connect, url).catch((error) => error.message), url);
    assert.match(error, expected);
  }
});
