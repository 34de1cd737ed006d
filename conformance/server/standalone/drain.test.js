// Tests `--drain-time`: a node that stops closes its connections evenly, and serves those that wait.

import assert from "node:assert/strict";
import { once } from "node:events";
import { Agent, request } from "node:http";
import { connect } from "node:http2";
import { describe, test } from "node:test";

import { Broker } from "../../kit/brokers.js";
import { isListening } from "../../kit/port.js";
import { RawClient } from "../../kit/raw.js";
import { eventually, limit } from "../../kit/wait.js";
import { API_KEY, api, inFlight, notes, serve, sign, startBackend } from "./server.js";
import { User } from "./user.js";

const [CLIENTS, SECONDS] = process.env.WINGBEAT_ALL ? [10_000, 20] : [400, 5];

/** A drain time that outlasts the test, so that the test sees only the connections that wait. */
const FOR_EVER = "--drain-time 1d";

const RULES = "--allow inbox:{sub} --history inbox:*";

/** Starts two nodes with four workers each. */
async function startNodes(t, flags, variables = {}) {
  const { url } = await Broker.start(t, "redis");
  const env = { WINGBEAT_THREADS: "4", WINGBEAT_RATE_LIMITS: "off", ...variables };
  const start = () => serve(t, `${RULES} --redis ${url} ${flags}`, env);
  return Promise.all([start(), start()]);
}

/** Sends SIGTERM, and waits until the node has closed its listener. */
async function beginStop(node) {
  node.child.kill("SIGTERM");
  await eventually("the listener is closed", async () => !(await isListening(node.port)));
}

/** Returns a function that waits until `stream` has delivered a text. */
function watch(stream) {
  let input = "";
  stream.on("data", (chunk) => {
    input += chunk.toString("latin1");
  });
  return async (text) => {
    while (!input.includes(text)) await once(stream, "data");
  };
}

/** A user who reads an inbox, and continues on another node when the first one closes the connection. */
class Reader {
  numbers = [];
  states = [];

  constructor(id) {
    this.topic = `inbox:${id}`;
    this.token = sign({ sub: `${id}` });
  }

  async enter(node) {
    this.user = await User.connect(node, this.token);
    this.user.socket.on("message", (data) => {
      const [, ref, , event, payload] = JSON.parse(`${data}`);
      if (event === "note") this.numbers.push(payload.n);
      if (event === "note" && ref) this.at = ref;
      if (event === "phx_history") this.at = payload.at;
    });
    await this.user.join(this.topic, { phx_history: { at: this.at } });
    this.states.push((await this.user.first(this.topic, "phx_history")).state);
  }
}

test("the clients move at an even rate, and lose no message of a history", limit, async (t) => {
  const [old, next] = await startNodes(t, `--drain-time ${SECONDS}s --idle-timeout 5m`);
  const readers = Array.from({ length: CLIENTS }, (_, id) => new Reader(id));
  await inFlight(50, CLIENTS, (id) => readers[id].enter(id % 2 ? next : old));

  const reconnects = [];
  const move = async (reader) => {
    assert.equal(await reader.user.closed, 1012);
    reconnects.push(performance.now());
    await reader.enter(next);
  };
  const moves = Promise.all(readers.filter((_, id) => id % 2 === 0).map(move));
  const begun = performance.now();
  const stopped = old.stop("SIGTERM").then((status) => ({ status, ms: performance.now() - begun }));
  let sent = 0;
  while (!old.hasEnded) {
    await api(next, "batch", notes(sent, 50, CLIENTS));
    sent += 50;
    // Waiting for the batch keeps the backend from outrunning the clients.
    const last = readers[(sent - 1) % CLIENTS];
    await eventually("the batch has arrived", () => last.numbers.includes(sent - 1));
  }
  await moves;

  const { status, ms } = await stopped;
  assert.equal(status, 0);
  assert.ok(ms < (SECONDS + 3) * 1_000, `the node has ended after ${ms} ms`);
  const average = reconnects.length / SECONDS;
  const most = Math.max(...reconnects.map((at) => reconnects.filter((other) => other >= at && other < at + 1_000).length));
  t.diagnostic(`${sent} messages; at most ${most} reconnects in a second, ${average} on average; ended after ${Math.round(ms)} ms`);
  assert.ok(most <= 2 * average, `${most} reconnects in one second, and ${average} on average`);
  await eventually("all messages have arrived", () => readers.reduce((sum, { numbers }) => sum + numbers.length, 0) >= sent);
  for (const [id, { numbers, states }] of readers.entries()) {
    const expected = Array.from({ length: Math.ceil((sent - id) / CLIENTS) }, (_, round) => id + round * CLIENTS);
    assert.deepEqual(numbers, expected);
    assert.deepEqual(states, id % 2 ? ["new"] : ["new", "recovered"]);
  }
});

describe("a node with a drain time", { concurrency: 2 }, () => {
  test("closes three clients one by one, although each has its own worker", limit, async (t) => {
    const node = await serve(t, RULES, { WINGBEAT_THREADS: "4", WINGBEAT_DRAIN_TIME: "6s" });
    const users = await Promise.all([1, 2, 3].map((id) => User.connect(node, sign({ sub: `${id}` }))));
    const begun = performance.now();
    const closes = Promise.all(users.map((user) => user.closed.then(() => performance.now() - begun)));
    assert.equal(await node.stop("SIGTERM"), 0);
    for (const [index, ms] of (await closes).sort((a, b) => a - b).entries()) assert.ok(ms > 900 + 2_000 * index, `${ms} ms`);
  });

  test("serves the WebSockets that wait, and ends when the last has left", limit, async (t) => {
    const backend = await startBackend(t);
    const [old, next] = await startNodes(t, `${FOR_EVER} --allow room:*=presence --offline-after 1ms`, backend.variables);
    const [ann, bob] = await Promise.all(["ann", "bob"].map((sub) => User.connect(old, sign({ sub }))));
    await beginStop(old);

    assert.equal((await ann.join("inbox:ann")).status, "ok");
    await api(next, "broadcast", { topic: "inbox:ann", event: "note", payload: {} });
    await ann.first("inbox:ann", "note");
    assert.equal((await ann.renew(sign({ sub: "ann" }))).status, "ok");

    assert.equal((await ann.join("room:1")).status, "ok");
    const eve = await User.connect(next, sign({ sub: "eve" }));
    await eve.join("room:1");
    await ann.first("room:1", "presence_diff", ({ joins }) => joins.eve);

    await api(next, "revoke", { ids: ["bob"] });
    assert.notEqual(await bob.closed, 1012);
    await eventually("the webhook is called", () => ["user.online eve", "user.offline bob"].every((it) => backend.events().includes(it)));

    assert.ok(!old.hasEnded);
    ann.socket.close();
    assert.deepEqual(await old.exited, [0, null]);
  });

  test("serves the streams that wait, over HTTP/1.1 and HTTP/2", limit, async (t) => {
    const [old, next] = await startNodes(t, FOR_EVER);
    const token = sign({ sub: "7" });
    const events = `/socket/sse?topic=inbox:7&token=${token}`;
    const session = connect(old.url);
    await once(session, "remoteSettings");
    const path = `/socket/websocket?vsn=2.0.0&token=${token}`;
    const webSocket = session.request({ ":method": "CONNECT", ":protocol": "websocket", ":path": path, "sec-websocket-version": "13" });
    const join = '["1","1","inbox:7","phx_join",{}]';
    webSocket.write(Buffer.concat([Buffer.from([0x81, 0x80 | join.length, 0, 0, 0, 0]), Buffer.from(join)]));
    const [response] = await once(request(old.url + events).end(), "response");
    const streams = [response, session.request({ ":path": events }), webSocket].map(watch);
    await Promise.all(streams.map((until) => until("phx_reply")));

    await Promise.all([beginStop(old), once(session, "goaway")]);
    await api(next, "broadcast", { topic: "inbox:7", event: "shipped", payload: {} });
    await Promise.all(streams.map((until) => until("shipped")));
    response.destroy();
    session.destroy();
    assert.deepEqual(await old.exited, [0, null]);
  });

  test("sends long-poll clients and the backend to other nodes first, and ends at a second signal", limit, async (t) => {
    const node = await serve(t, `${RULES} ${FOR_EVER}`);
    const user = await User.connect(node, sign({ sub: "7" }));
    const poll = async (token) => (await fetch(`${node.url}/socket/longpoll?vsn=2.0.0&token=${token}`)).json();
    const { token } = await poll(sign({ sub: "8" }));
    const polled = poll(token).catch(() => {});
    const options = { agent: new Agent({ keepAlive: true }), headers: { authorization: `Bearer ${API_KEY}` } };
    const [response] = await once(request(`${node.url}/api/topic?topic=inbox:7`, options).end(), "response");
    const backendClosed = once(response.socket, "close");
    response.resume();

    await beginStop(node);
    await Promise.all([polled, backendClosed]);
    assert.equal((await user.join("inbox:7")).status, "ok");
    assert.equal(await node.stop("SIGTERM"), 0);
    assert.equal(await user.closed, 1012);
  });

  test("does not wait for a long-poll session, which cannot reach it any more", limit, async (t) => {
    const node = await serve(t, `${RULES} ${FOR_EVER}`);
    await (await fetch(`${node.url}/socket/longpoll?vsn=2.0.0&token=${sign({ sub: "8" })}`)).json();
    const begun = performance.now();
    assert.equal(await node.stop("SIGTERM"), 0);
    assert.ok(performance.now() - begun < 10_000, "the node has waited until the session was idle for too long");
  });

  test("ends in time although a client, the broker and the webhook do not answer", limit, async (t) => {
    const [broker, backend] = await Promise.all([Broker.start(t, "redis"), startBackend(t, () => {})]);
    const node = await serve(t, `${RULES} --redis ${broker.url} --drain-time 1s`, backend.variables);
    const client = await RawClient.open(node.address, `/socket/websocket?vsn=2.0.0&token=${sign({ sub: "7" })}`);
    client.socket.on("error", () => {}).pause();
    await eventually("the webhook is called", () => backend.events().includes("user.online 7"));
    broker.signal("SIGSTOP");

    const begun = performance.now();
    assert.equal(await node.stop("SIGTERM"), 0);
    const ms = performance.now() - begun;
    // A busy machine gets half a second. A whole drain of the default length would end after 5 s.
    assert.ok(ms < 4_500, `the node has ended after ${ms} ms`);
  });

  test("stops at once if it is idle", limit, async (t) => {
    const node = await serve(t, `${RULES} ${FOR_EVER}`);
    assert.equal(await node.stop("SIGTERM"), 0);
  });
});
