// The tests that every client for Phoenix channels must pass with the reference app, over each transport. They share
// one server, which the last test stops and starts again.

import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { WebSocket } from "ws";

import { answer, join, next, socketMaker } from "../../kit/channel.js";
import { startReferenceApp } from "../../kit/program.js";
import { limit } from "../../kit/wait.js";
import { asking } from "./asking.js";
import { presence } from "./presence.js";

/** The tests of one client over one transport. */
export function suite({ name, misses, Socket, LongPoll, Presence }, over) {
  const longPoll = over === "long poll";
  describe(`${name} over ${over}`, () => {
    const socketTo = socketMaker(Socket, longPoll ? LongPoll : WebSocket);
    const run = { longPoll, misses, Presence, server: undefined };
    run.connect = (options, path = "/socket") => {
      const socket = socketTo(`ws://${run.server.address}${path}`, options);
      socket.connect();
      return socket;
    };
    run.admin = (path) => fetch(`http://${run.server.address}${path}`, { method: "POST" });
    before(async () => {
      run.server = await startReferenceApp();
    });
    after(() => run.server.stop());
    for (const part of [joining, pushing, asking, hearing, ending, connecting, binary, presence, recovering]) part(run);
  });
}

function joining(run) {
  test("joins with params and hears the reply", limit, async () => {
    const channel = run.connect().channel("room:params", { a: 1, "ż": [null, true] });
    const { status, response } = await answer(channel.join());
    assert.equal(status, "ok");
    assert.deepEqual(response, { params: { a: 1, "ż": [null, true] } });
  });

  test("is told why a join is refused", limit, async () => {
    const { status, response } = await answer(run.connect().channel("room:deny").join());
    assert.deepEqual({ status, response }, { status: "error", response: { reason: "unauthorized" } });
    const unmatched = await answer(run.connect().channel("nosuch:1").join());
    assert.deepEqual(unmatched, { status: "error", response: { reason: "unmatched topic" } });
  });

  test("a second channel of the same topic with other params takes over from the first", limit, async () => {
    const socket = run.connect();
    const first = await join(socket, "room:twice");
    const closed = new Promise((resolve) => first.onClose(resolve));
    const second = socket.channel("room:twice", { page: 2 });
    await answer(second.join());
    await closed;
    assert.deepEqual((await answer(second.push("echo", { n: 2 }))).response, { n: 2 });
  });

  test("many topics are joined at once", limit, async () => {
    const socket = run.connect();
    const rooms = Array.from({ length: 60 }, (_, n) => `room:many-${n}`);
    const channels = await Promise.all(rooms.map((room) => join(socket, room)));
    const answers = await Promise.all(channels.map((channel, n) => answer(channel.push("echo", { n }))));
    assert.deepEqual(answers.map(({ response }) => response.n), rooms.map((_, n) => n));
  });
}

function pushing(run) {
  test("pushes and gets ok, error, late and empty replies", limit, async () => {
    const channel = await join(run.connect(), "room:replies");
    const payload = { hello: "wörld 🐦\n[", cut: "🐦".slice(0, 1), nested: { n: [1, 2.5, null] } };
    assert.deepEqual(await answer(channel.push("echo", payload)), { status: "ok", response: payload });
    assert.deepEqual(await answer(channel.push("fail", {})), { status: "error", response: { reason: "no" } });
    assert.deepEqual(await answer(channel.push("reply_ok", {})), { status: "ok", response: {} });
    assert.deepEqual(await answer(channel.push("reply_error", {})), { status: "error", response: {} });
    assert.deepEqual(await answer(channel.push("later", { n: 1 })), { status: "ok", response: { n: 1 } });
  });

  test("a push that is not answered times out, and the next is answered", limit, async () => {
    const channel = await join(run.connect(), "room:silent");
    assert.equal((await answer(channel.push("silent", {}, 100))).status, "timeout");
    assert.equal((await answer(channel.push("echo", {}))).status, "ok");
  });

  test("pushes made before the join are sent after it, in order", limit, async () => {
    const channel = run.connect().channel("room:early");
    channel.join();
    const answers = [1, 2, 3].map((n) => answer(channel.push("echo", { n })));
    assert.deepEqual((await Promise.all(answers)).map(({ response }) => response.n), [1, 2, 3]);
  });

  test("more pushes than a long poll may carry at once are answered in order", limit, async () => {
    const channel = await join(run.connect(), "room:burst");
    const order = [];
    const pushes = Array.from({ length: 250 }, (_, n) => answer(channel.push("echo", { n })));
    for (const push of pushes) push.then(({ response }) => order.push(response.n));
    await Promise.all(pushes);
    assert.deepEqual(order, Array.from({ length: 250 }, (_, n) => n));
  });
}

function hearing(run) {
  test("hears what the server pushes, at once after the join and later", limit, async () => {
    const channel = run.connect().channel("room:welcome");
    const welcome = next(channel, "welcome");
    channel.join();
    assert.deepEqual(await welcome, { topic: "room:welcome" });
    const pushed = next(channel, "pushed");
    channel.push("push_me", { x: [1] });
    assert.deepEqual(await pushed, { x: [1] });
  });

  test("hears broadcasts of any JSON value, and goes on", limit, async () => {
    const channel = run.connect().channel("log:any JSON");
    await answer(channel.join());
    const values = [[1, 2], [], "text", "", 5, 0, false, null, { last: true }];
    const heard = [];
    const done = new Promise((resolve) => channel.on("shout", (value) => heard.push(value) === values.length && resolve()));
    // Clients replace some of these values in a push, so an object carries each one to the server.
    for (const value of values) channel.push("shout_value", { value });
    await done;
    assert.deepEqual(heard, values);
  });

  test("broadcasts reach everyone, or everyone else, in order", limit, async () => {
    const [ann, bob] = [await join(run.connect(), "room:both"), await join(run.connect(), "room:both")];
    const heard = { ann: [], bob: [] };
    const done = new Promise((resolve) => {
      bob.on("shout", ({ n }) => (heard.bob.push(n), n === 9 && resolve()));
    });
    ann.on("shout", ({ n }) => heard.ann.push(n));
    ann.on("from", () => heard.ann.push("own"));
    const from = next(bob, "from");
    for (let n = 0; n < 10; n++) ann.push("shout", { n });
    ann.push("from", { only: "others" });
    assert.deepEqual(await from, { only: "others" });
    await done;
    await answer(ann.push("echo", {}));
    assert.deepEqual(heard, { ann: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9], bob: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9] });
  });

  test("the server itself broadcasts", limit, async () => {
    const channel = await join(run.connect(), "room:admin");
    const news = next(channel, "news");
    await run.admin("/admin/broadcast?topic=room:admin&event=news");
    assert.deepEqual(await news, { from: "server" });
  });
}

function ending(run) {
  test("leaves, hears nothing more, and may join again", limit, async () => {
    const socket = run.connect();
    const [leaver, stayer] = [await join(socket, "room:leave"), await join(run.connect(), "room:leave")];
    const closed = new Promise((resolve) => leaver.onClose(resolve));
    let heard = 0;
    leaver.on("shout", () => heard++);
    assert.equal((await answer(leaver.leave())).status, "ok");
    await closed;
    const shout = next(stayer, "shout");
    stayer.push("shout", {});
    await shout;
    const again = await join(socket, "room:leave");
    assert.equal((await answer(again.push("echo", { again: 1 }))).status, "ok");
    assert.equal(heard, 0);
  });

  test("is told of a crash, rejoins by itself and goes on", limit, async () => {
    const socket = run.connect();
    const neighbour = await join(socket, "room:neighbour");
    const channel = socket.channel("room:crash");
    let joins = 0;
    const joined = channel.join();
    const rejoined = new Promise((resolve) => joined.receive("ok", () => ++joins === 2 && resolve()));
    await answer(joined);
    const told = new Promise((resolve) => channel.onError(resolve));
    channel.push("crash", {});
    assert.deepEqual(await told, { reason: "channel_crash" });
    await rejoined;
    assert.deepEqual(await answer(channel.push("echo", { back: 1 })), { status: "ok", response: { back: 1 } });
    assert.equal((await answer(neighbour.push("echo", {}))).status, "ok", "the neighbour noticed nothing");
  });

  test("a channel that stops on purpose is closed and stays so", limit, async () => {
    const channel = await join(run.connect(), "room:stop");
    const closed = new Promise((resolve) => channel.onClose(resolve));
    const reply = answer(channel.push("stop_reply", {}));
    assert.deepEqual(await reply, { status: "ok", response: { bye: true } });
    await closed;
    assert.equal(channel.state, "closed");
  });
}

function connecting(run) {
  const skip = run.longPoll && "a long poll needs no heartbeat";
  test("heartbeats are answered", { ...limit, skip }, async (t) => {
    // The interval is also the timeout for the reply, so the clock stands still while the test waits for it.
    t.mock.timers.enable({ apis: ["setTimeout"] });
    const socket = run.connect({ heartbeatIntervalMs: 20 });
    await new Promise((resolve) => socket.onOpen(resolve));
    for (let beats = 0; beats < 3; beats++) {
      const reply = new Promise((resolve) => socket.onMessage(resolve));
      t.mock.timers.tick(20);
      const { topic, event, payload } = await reply;
      assert.deepEqual([topic, event, payload.status], ["phoenix", "phx_reply", "ok"]);
    }
  });

  test("a ping is answered", limit, async () => {
    const socket = run.connect();
    await new Promise((resolve) => socket.onOpen(resolve));
    const rtt = await new Promise((resolve) => assert.ok(socket.ping(resolve)));
    assert.ok(rtt >= 0);
  });

  test("connect params and the socket's id reach the channel", limit, async () => {
    const channel = run.connect({ params: { uid: "7", o: { x: [1] } } }).channel("room:whoami");
    const { response } = await answer(channel.join());
    assert.equal(response.id, "user_socket:7");
    assert.deepEqual(response.params, { uid: "7", o: { x: { 0: "1" } } });
  });

  test("a signed token lets in, a forged one does not", limit, async () => {
    const token = await (await run.admin("/admin/token?id=42")).text();
    const { response } = await answer(run.connect({ params: { token } }, "/auth_socket").channel("room:whoami").join());
    assert.equal(response.id, "users:42");
    assert.equal(response.user_id, 42);
    const forged = run.connect({ params: { token: `${token}x` } }, "/auth_socket");
    await new Promise((resolve) => forged.onError(resolve));
    assert.equal(forged.isConnected(), false);
  });

  const skipAuthToken = run.misses.authToken;
  test("an authToken lets in, a forged one and one elsewhere do not", { ...limit, skip: skipAuthToken }, async () => {
    const authToken = await (await run.admin("/admin/token?id=43")).text();
    const { response } = await answer(run.connect({ authToken }, "/bearer_socket").channel("room:whoami").join());
    assert.equal(response.id, "users:43");
    assert.equal(response.user_id, 43);
    for (const options of [{ authToken: `${authToken}x` }, { params: { token: authToken } }, {}]) {
      const refused = run.connect(options, "/bearer_socket");
      await new Promise((resolve) => refused.onError(resolve));
      assert.equal(refused.isConnected(), false);
    }
  });
}

/** All byte values, which are not valid text. */
const BYTES = Uint8Array.from({ length: 256 }, (_, at) => 255 - at);

function binary(run) {
  const skip = run.longPoll && run.misses.binaryPolls;
  const bytes = (payload) => {
    assert.ok(payload instanceof ArrayBuffer);
    return [...new Uint8Array(payload)];
  };

  test("bytes go up", limit, async () => {
    const channel = await join(run.connect(), "room:binary-up");
    const { response } = await answer(channel.push("bin_info", BYTES.buffer));
    assert.deepEqual(response, { size: 256, hex: Buffer.from(BYTES).toString("hex") });
  });

  test("bytes come back as the reply", { ...limit, skip }, async () => {
    const channel = await join(run.connect(), "room:binary-reply");
    const { status, response } = await answer(channel.push("bin", BYTES.buffer));
    assert.equal(status, "ok");
    assert.deepEqual(bytes(response), [...BYTES]);
  });

  test("bytes are pushed and broadcast", { ...limit, skip }, async () => {
    const [ann, bob] = [await join(run.connect(), "room:binary"), await join(run.connect(), "room:binary")];
    const pushed = next(ann, "bin_push");
    ann.push("bin_push", BYTES.buffer);
    assert.deepEqual(bytes(await pushed), [...BYTES]);
    const shouts = [next(ann, "bin_shout"), next(bob, "bin_shout")];
    ann.push("bin_shout", BYTES.buffer);
    for (const shout of shouts) assert.deepEqual(bytes(await shout), [...BYTES]);
  });

  const skipTopic = skip || run.misses.binaryTopics;
  test("a topic that is not ASCII is measured in bytes", { ...limit, skip: skipTopic }, async () => {
    const channel = await join(run.connect(), "room:bin-ż🐦");
    assert.deepEqual(bytes((await answer(channel.push("bin", BYTES.buffer))).response), [...BYTES]);
  });
}

function recovering(run) {
  const skip = run.longPoll && run.misses.lostSessions;
  test("a socket that the server disconnects comes back and rejoins", { ...limit, skip }, async () => {
    const socket = run.connect({ params: { uid: `gone-${run.longPoll}` } });
    const channel = socket.channel("room:disconnect");
    const joined = channel.join();
    await answer(joined);
    const closed = new Promise((resolve) => socket.onClose((event) => resolve(event.code)));
    const rejoined = new Promise((resolve) => joined.receive("ok", () => channel.isJoined() && resolve()));
    const reopened = new Promise((resolve) => socket.onOpen(resolve));
    assert.equal(await (await run.admin(`/admin/disconnect?id=user_socket:gone-${run.longPoll}`)).text(), "sent");
    assert.equal(await closed, run.longPoll ? 3410 : 1001);
    await Promise.all([reopened, rejoined]);
    assert.equal((await answer(channel.push("echo", {}))).status, "ok");
  });

  // This must be the last test, because it stops the server of the others.
  test("reconnects and rejoins after the server was killed and started again", limit, async () => {
    const socket = run.connect();
    const channel = await join(socket, "room:restart");
    const lost = new Promise((resolve) => socket.onError(resolve));
    const { address } = run.server;
    await run.server.stop();
    await lost;
    const early = answer(channel.push("echo", { buffered: 1 }));
    run.server = await startReferenceApp({ address });
    assert.deepEqual(await early, { status: "ok", response: { buffered: 1 } });
    const shout = next(channel, "shout");
    channel.push("shout", { on: "we go" });
    assert.deepEqual(await shout, { on: "we go" });
  });
}
