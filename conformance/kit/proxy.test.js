// Tests the faults of the proxy, on which other tests rely.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { test } from "node:test";

import { FaultyProxy } from "./proxy.js";
import { eventually, limit } from "./wait.js";

/** Starts a server behind a proxy. `dial` connects a client; `open` also waits for the server's end, and returns both. */
async function start(t) {
  const listener = createServer().listen(0, "127.0.0.1");
  await once(listener, "listening");
  t.after(() => listener.close());
  const proxy = await FaultyProxy.start(listener.address().port, t);
  const watch = (socket) => {
    t.after(() => socket.destroy());
    Object.assign(socket, { input: "", ended: new Promise((resolve) => socket.on("close", resolve)) });
    return socket.on("error", () => {}).on("data", (chunk) => Object.assign(socket, { input: socket.input + chunk }));
  };
  const dial = () => watch(connect(proxy.port, "127.0.0.1"));
  const open = async () => [dial(), watch((await once(listener, "connection"))[0])];
  return { proxy, dial, open };
}

async function passes(from, to, text) {
  from.write(text);
  while (!to.input.endsWith(text)) await once(to, "data");
}

test("a proxy that refuses closes old and new connections until it is restored", limit, async (t) => {
  const { proxy, dial, open } = await start(t);
  const ends = await open();
  proxy.refuse();
  await Promise.all([...ends, dial()].map(({ ended }) => ended));
  proxy.restore();
  await passes(...(await open()), "again");
});

test("a random cut lets the first bytes through", limit, async (t) => {
  const { proxy, open } = await start(t);
  proxy.cutWithin(100);
  const [client, server] = await open();
  server.write("x".repeat(1_000));
  await Promise.all([client.ended, server.ended]);
  assert.ok(client.input.length >= 700 && client.input.length < 800, `${client.input.length} bytes`);
  assert.equal(proxy.cuts, 1);
});

test("a silent direction passes neither data nor a close, and the other one works", limit, async (t) => {
  const { proxy, open } = await start(t);
  const [client, server] = await open();
  proxy.silence("up");
  client.end("lost");
  const [, connection] = await once(proxy, "up");
  await eventually("the proxy has read the close", () => connection.client.readableEnded);
  await passes(server, client, "heard");
  assert.equal(server.readableEnded, false);
  proxy.restore();
  await server.ended;
  assert.equal(server.input, "");
});

test("silence applies to both directions by default", limit, async (t) => {
  const { proxy, open } = await start(t);
  const ends = await open();
  proxy.silence();
  for (const end of ends) end.write("lost");
  await Promise.all([once(proxy, "up"), once(proxy, "down")]);
  proxy.restore();
  await Promise.all(ends.map(({ ended }) => ended));
  assert.deepEqual(ends.map(({ input }) => input), ["", ""]);
});

test("a forgotten connection passes nothing, and a new one works", limit, async (t) => {
  const { proxy, open } = await start(t);
  const [client, server] = await open();
  proxy.forget();
  client.write("lost");
  await once(proxy, "up");
  await passes(...(await open()), "heard");
  assert.deepEqual([server.input, server.readableEnded], ["", false]);
});

test("a delay costs a round trip for each answer, and one for the handshake of TCP", limit, async (t) => {
  const { proxy, open } = await start(t);
  proxy.delay(100);
  const since = performance.now();
  const [client, server] = await open();
  await passes(client, server, "question");
  await passes(server, client, "answer");
  assert.ok(performance.now() - since >= 190);
});

test("a delay does not limit how much is on its way", limit, async (t) => {
  const { proxy, open } = await start(t);
  const [client, server] = await open();
  proxy.delay(4_000);
  client.write("x".repeat(1_000_000));
  await once(server, "data");
  assert.equal(proxy.sentBytes, 1_000_000);
});

test("a stalled direction stops reading, and later delivers everything", limit, async (t) => {
  const { proxy, open } = await start(t);
  const [client, server] = await open();
  proxy.stall("up");
  const text = Array.from({ length: 200_000 }, (_, n) => n).join();
  client.end(text);
  const [, connection] = await once(proxy, "up");
  await eventually("the proxy stops reading", () => connection.client.isPaused());
  await passes(server, client, "heard");
  assert.ok(proxy.sentBytes < text.length / 2 && server.input === "");
  proxy.restore();
  await server.ended;
  assert.ok(server.input === text);
});

test("a slow direction takes its time, and sends small pieces", limit, async (t) => {
  const { proxy, open } = await start(t);
  const accepted = once(proxy, "connection");
  proxy.slow(5_000, "down");
  const [client, server] = await open();
  const write = t.mock.method((await accepted)[0].client, "write");
  const since = performance.now();
  await passes(server, client, "x".repeat(1_000));
  assert.ok(performance.now() - since >= 190);
  assert.equal(write.mock.callCount(), 10);
});

test("the server gets the request whose answer is lost, and only one is lost", limit, async (t) => {
  const { proxy, open } = await start(t);
  const lost = proxy.loseAnswer(/^POST /);
  const [client, server] = await open();
  await passes(client, server, "GET /");
  await passes(server, client, "first");
  await passes(client, server, "PO");
  await passes(client, server, "ST /");
  server.write("second");
  assert.equal((await once(client, "error"))[0].code, "ECONNRESET");
  assert.deepEqual([await lost, client.input], ["POST /", "first"]);
  const ends = await open();
  await passes(...ends, "POST /");
  await passes(...ends.reverse(), "third");
});

test("a function chooses the target of each connection", limit, async (t) => {
  const { proxy, dial, open } = await start(t);
  const targets = [undefined, `127.0.0.1:${proxy.target}`, `postgres://user@127.0.0.1:${proxy.target}/db`];
  proxy.target = () => targets.shift();
  await dial().ended;
  while (targets.length > 0) await passes(...(await open()), "hello");
});
