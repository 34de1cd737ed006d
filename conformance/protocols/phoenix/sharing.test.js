// Tests channels of our client that share a join: each gets what it would have got alone, whenever it comes.

import assert from "node:assert/strict";
import { test } from "node:test";
import { WebSocket } from "ws";

import { LongPoll, Presence, Socket } from "../../../js/wingbeat.js";
import { referenceAppForFile } from "../../kit/program.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { randomNumbers } from "../../kit/random.js";
import { eventually, limit, PATIENCE } from "../../kit/wait.js";

const server = await referenceAppForFile();

const range = (from, to) => Array.from({ length: to - from + 1 }, (_, at) => from + at);
const PAYLOADS = { text: (n) => ({ n }), binary: (n) => new TextEncoder().encode(JSON.stringify({ n })).buffer };

function connect(t, { address } = server, options = {}) {
  const settings = { transport: WebSocket, timeout: PATIENCE, reconnectAfterMs: () => 1, ...options };
  const socket = new Socket(`ws://${address}/socket`, settings);
  socket.connect();
  t.after(() => socket.disconnect());
  return socket;
}

/** A part of a page, with all that its channel has told it. */
class Component {
  heard = [];
  loads = [];
  replies = [];

  constructor(socket, topic, options) {
    this.channel = socket.channel(topic, {}, options);
    for (const event of ["said", "shout"]) {
      this.channel.on(event, (payload) => {
        this.heard.push((payload instanceof ArrayBuffer ? JSON.parse(new TextDecoder().decode(payload)) : payload).n);
      });
    }
    this.channel.onLoad((reason) => this.loads.push(reason));
    this.presence = new Presence(this.channel);
    this.joined = this.channel.join().receive("ok", (reply) => this.replies.push(reply)).answer();
    this.joined.catch(() => {});
  }

  static async mount(socket, topic, options) {
    const component = new Component(socket, topic, options);
    await component.joined;
    return component;
  }

  hears(n) {
    return eventually(`the component hears ${n}`, () => this.heard.includes(n));
  }
}

for (const [kind, payloadOf] of Object.entries(PAYLOADS)) {
  for (const seed of [1, 2, 3]) {
    test(`with a history, each component hears each ${kind} message once and in order, seed ${seed}`, limit, async (t) => {
      const below = randomNumbers(seed);
      const topic = `log:shared ${kind} ${seed}`;
      const proxy = await FaultyProxy.start(server.address, t);
      const socket = connect(t, proxy);
      const speaker = await Component.mount(connect(t), topic);
      const first = await Component.mount(socket, topic);
      await eventually("the first component has a position", () => first.channel.history?.at);
      const mounted = [];
      for (const n of range(1, 300)) {
        const last = [0, 0, 3, 20][below(4)];
        if (below(8) === 0) mounted.push({ last, component: new Component(socket, topic, last ? { history: { last } } : {}) });
        if (below(30) === 0) mounted.splice(below(mounted.length || 1), 1)[0]?.component.channel.leave();
        if (below(40) === 0) proxy.cut();
        await speaker.channel.push("say", payloadOf(n)).answer();
      }
      await eventually("all have joined", () => mounted.every(({ component }) => component.channel.history?.at));
      await speaker.channel.push("say", payloadOf(301)).answer();

      await first.hears(301);
      assert.deepEqual(first.heard, range(1, 301));
      assert.deepEqual(first.loads, ["join"]);
      for (const { last, component } of mounted) {
        await component.hears(301);
        // A cut between the reply and the first position makes a component load again, and repeats its `last` messages.
        if (component.loads.length > 1) continue;
        assert.deepEqual(component.heard, range(component.heard[0], 301));
        assert.ok(component.heard.length > last);
      }
    });
  }
}

test("latecomers get their own number of last messages, and the others none", limit, async (t) => {
  const socket = connect(t);
  const first = await Component.mount(socket, "log:last");
  for (const n of range(1, 9)) await first.channel.push("say", { n }).answer();
  const latecomers = [0, 2, 5].map((last) => new Component(socket, "log:last", { history: { last } }));
  await Promise.all(latecomers.map(({ joined }) => joined));
  first.channel.push("say", { n: 10 });
  for (const component of [first, ...latecomers]) await component.hears(10);
  assert.deepEqual(latecomers.map(({ heard }) => heard), [[10], range(8, 10), range(5, 10)]);
  assert.deepEqual([first.heard, first.loads, first.replies.length], [range(1, 10), ["join"], 2]);
});

for (const transport of [WebSocket, LongPoll]) {
  test(`without a history, latecomers cost the others no message and no push, over ${transport.name}`, limit, async (t) => {
    const topic = `room:shared ${transport.name}`;
    const socket = connect(t, server, { transport });
    const speaker = await Component.mount(connect(t), topic);
    const first = await Component.mount(socket, topic);
    const echoes = [];
    let said = 0;
    for (let round = 0; round < 20; round++) {
      const latecomer = new Component(socket, topic);
      while (!latecomer.channel.isJoined()) {
        said += 1;
        echoes.push(first.channel.push("echo", { n: said }).answer());
        await speaker.channel.push("shout_ok", { n: said }).answer();
      }
      latecomer.channel.leave();
    }
    await first.hears(said);
    assert.deepEqual([first.heard, first.loads, first.replies.length], [range(1, said), ["join"], 21]);
    assert.deepEqual((await Promise.all(echoes)).map(({ n }) => n), range(1, said));
  });
}

test("a latecomer after a push without a reply costs the others no reload", limit, async (t) => {
  const socket = connect(t);
  const first = await Component.mount(socket, "room:shared silent");
  for (const _ of range(1, 3)) {
    first.channel.push("silent", {});
    await Component.mount(socket, "room:shared silent");
  }
  assert.deepEqual([first.loads, first.replies.length], [["join"], 4]);
});

test("a heartbeat says whether a topic's channel has handled its pushes", limit, async (t) => {
  const socket = connect(t);
  const answers = new Map();
  socket.onMessage(({ ref, payload }) => answers.set(ref, payload.response));
  const ask = async (ref, topic) => {
    socket.push({ join_ref: null, ref, topic: "phoenix", event: "heartbeat", payload: { topic } });
    await eventually("the server replies", () => answers.has(ref));
    return answers.get(ref);
  };
  const { channel } = await Component.mount(socket, "room:shared idle");
  assert.deepEqual([await ask("a", channel.topic), await ask("b", "room:other"), await ask("c", 7)], [{ idle: true }, {}, {}]);
  // The channel's callback waits for the answer.
  channel.answer("question", () => new Promise(() => {}));
  channel.push("ask", {});
  assert.deepEqual(await ask("d", channel.topic), { idle: false });
});

test("long polling with an auth token puts no token into a URL", limit, async (t) => {
  const requests = t.mock.method(globalThis, "fetch");
  const { channel } = await Component.mount(connect(t, server, { transport: LongPoll, authToken: "ann" }), "room:shared poll");
  assert.deepEqual(await channel.push("echo", { n: 1 }).answer(), { n: 1 });
  for (const { arguments: [url] } of requests.mock.calls) assert.doesNotMatch(url, /token/);
});

test("in a room, each component has the current state", limit, async (t) => {
  const socket = connect(t);
  const editor = await Component.mount(connect(t), "board:shared");
  const boards = [];
  for (const n of range(1, 100)) {
    if (n % 10 === 1) {
      const board = { items: [] };
      const channel = socket.channel("board:shared");
      channel.on("added", (added) => board.items.push(added.n));
      channel.join().receive("ok", ({ items }) => Object.assign(board, { items }));
      boards.push(board);
    }
    await editor.channel.push("add", { n }).answer();
  }
  await eventually("all boards are complete", () => boards.every(({ items }) => items.at(-1) === 100));
  for (const { items } of boards) assert.deepEqual(items, range(1, 100));
});

test("a latecomer gets the presence list, in which the socket appears once", limit, async (t) => {
  const socket = connect(t, server, { params: { uid: "ann" } });
  const components = [await Component.mount(socket, "presence:shared"), await Component.mount(socket, "presence:shared")];
  await Component.mount(connect(t, server, { params: { uid: "bob" } }), "presence:shared");
  for (const { presence } of components) {
    await eventually("the list has two metas", () => presence.list().flatMap(({ metas }) => metas).length === 2);
  }
});

test("a latecomer waits for the answer to an open question", limit, async (t) => {
  const socket = connect(t);
  const { channel } = await Component.mount(socket, "room:shared question");
  let latecomer;
  channel.answer("question", () => {
    latecomer = new Component(socket, "room:shared question");
    return new Promise((resolve) => socket.ping(() => resolve("yes")));
  });
  assert.deepEqual(await channel.push("ask", {}).answer(), { answer: "yes" });
  await latecomer.joined;
});
