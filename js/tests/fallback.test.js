import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { FakeTransport, fakeSocket, latest } from "./fake.js";
import { fakeFetch, settle } from "./fake_fetch.js";

beforeEach(() => {
  sessionStorage.clear();
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
});

/** A storage for one test. */
function memory() {
  const kept = new Map();
  return {
    kept,
    getItem: (/** @type {string} */ key) => kept.get(key) ?? null,
    setItem: (/** @type {string} */ key, /** @type {string} */ value) => void kept.set(key, value),
    removeItem: (/** @type {string} */ key) => void kept.delete(key),
  };
}

/** @param {import("node:test").TestContext} t @param {import("../wingbeat/socket.js").SocketOptions} [options] */
function falling(t, options) {
  const server = fakeFetch(t);
  const store = memory();
  const socket = fakeSocket({ longPollFallbackMs: 1000, sessionStorage: store, ...options });
  t.after(() => socket.disconnect());
  socket.connect();
  return { server, store, socket };
}

const REMEMBERED = [["phx:fallback:LongPoll", "true"]];
const opened = { status: 410, token: "S", messages: [] };

test("cl_j18_a_transport_that_fails_is_replaced_at_once", async (t) => {
  const { server, store, socket } = falling(t);
  const channel = socket.channel("room:1");
  channel.join();
  latest().refuse();
  await settle();
  assert.equal(server.count("GET"), 1);
  assert.deepEqual([...store.kept], [], "nothing is remembered before it has worked");
  await server.poll.answer(opened);
  assert.ok(socket.isConnected());
  assert.deepEqual([...store.kept], REMEMBERED);
  assert.equal(JSON.parse(String(server.post.lines[0]))[3], "phx_join");
  // The client keeps long polling, even after a poll has failed.
  await server.poll.answer({ status: 500 });
  mock.timers.tick(60_000);
  await settle();
  assert.equal(server.count("GET"), 3);
  assert.equal(FakeTransport.dialled.length, 1);
});

test("cl_j18_a_transport_that_does_not_open_is_replaced", async (t) => {
  const { server, socket } = falling(t);
  mock.timers.tick(999);
  await settle();
  assert.equal(server.count("GET"), 0);
  mock.timers.tick(1);
  await settle();
  assert.equal(server.count("GET"), 1);
  assert.ok(latest().closedWith, "the other one is given up");
  latest().open();
  assert.equal(socket.connectionState(), "connecting", "and not heard any more");
});

test("cl_j18_a_transport_that_opens_and_does_not_answer_is_replaced", async (t) => {
  const { server, socket } = falling(t);
  mock.timers.tick(900);
  latest().open();
  assert.deepEqual(latest().sent[0].slice(2), ["phoenix", "heartbeat", {}]);
  mock.timers.tick(999);
  await settle();
  assert.ok(socket.isConnected());
  mock.timers.tick(1);
  await settle();
  assert.equal(server.count("GET"), 1);
});

test("cl_j18_a_transport_that_answers_is_kept_and_tried_first_ever_after", async (t) => {
  const { server, store, socket } = falling(t);
  latest().open();
  latest().reply();
  mock.timers.tick(20_000);
  await settle();
  assert.equal(server.count("GET"), 0);
  latest().drop();
  mock.timers.tick(100);
  assert.equal(FakeTransport.dialled.length, 2, "a loss is not a failure");
  latest().refuse();
  await settle();
  await server.poll.answer(opened);
  assert.equal(FakeTransport.dialled.length, 3, "the server is up, so the transport gets one more try");
  latest().refuse();
  await settle();
  await server.poll.answer(opened);
  assert.ok(socket.isConnected());
  assert.deepEqual([...store.kept], [], "it works here, so long poll is not remembered");
  await server.poll.answer({ status: 500 });
  mock.timers.tick(10_000);
  assert.equal(FakeTransport.dialled.length, 4);
});

test("a server that is back just in time for the poll gets a WebSocket, after each outage", async (t) => {
  const { server, socket } = falling(t);
  const onOpen = mock.fn();
  socket.onOpen(onOpen);
  latest().open();
  latest().reply();
  for (const failedPolls of [0, 2, 0]) {
    latest().drop();
    for (let left = failedPolls; left >= 0; left--) {
      mock.timers.tick(900);
      latest().refuse();
      await settle();
      await (left ? server.poll.lose() : server.poll.answer(opened));
    }
    latest().open();
    latest().reply();
    assert.deepEqual([socket.transport, socket.isConnected()], [FakeTransport, true]);
  }
  assert.equal(onOpen.mock.callCount(), 4);
});

for (const [how, remembered, forgets] of /** @type {[string, boolean, boolean][]} */ ([
  ["", false, true],
  ["_whatever_the_session_remembers", true, true],
  ["_whatever_the_session_cannot_forget", true, false],
])) {
  test(`cl_j18_where_both_fail_both_are_tried_again${how}`, async (t) => {
    const { removeItem, ...store } = memory();
    if (remembered) store.setItem("phx:fallback:LongPoll", "true");
    const { server } = falling(t, { sessionStorage: forgets ? { ...store, removeItem } : store });
    if (!remembered) latest().refuse();
    await settle();
    const dialled = FakeTransport.dialled.length;
    await server.poll.lose();
    if (forgets) assert.deepEqual([...store.kept], [], "the next page is to try both, too");
    mock.timers.tick(100);
    assert.equal(FakeTransport.dialled.length, dialled + 1);
    latest().open();
    latest().reply();
    mock.timers.tick(20_000);
    await settle();
    assert.equal(server.count("GET"), 1);
  });
}

test("cl_j18_a_transport_that_answers_after_all_is_remembered", async (t) => {
  const store = memory();
  store.setItem("phx:fallback:LongPoll", "true");
  const { socket } = falling(t, { sessionStorage: store });
  await settle();
  socket.replaceTransport(/** @type {any} */ (FakeTransport));
  latest().open();
  latest().reply();
  assert.deepEqual([...store.kept], []);
});

test("cl_j18_the_next_page_of_the_session_polls_at_once", async (t) => {
  const store = memory();
  store.setItem("phx:fallback:LongPoll", "true");
  const { server, socket } = falling(t, { sessionStorage: store });
  await settle();
  assert.equal(FakeTransport.dialled.length, 0);
  await server.poll.answer(opened);
  assert.ok(socket.isConnected());
});

test("cl_j18_the_session_of_the_page_remembers", async (t) => {
  const scope = /** @type {any} */ (globalThis);
  const descriptor = Object.getOwnPropertyDescriptor(scope, "sessionStorage");
  t.after(() => descriptor ? Object.defineProperty(scope, "sessionStorage", descriptor) : delete scope.sessionStorage);
  const store = memory();
  Object.defineProperty(scope, "sessionStorage", { configurable: true, get: () => store });
  const { server } = falling(t, { sessionStorage: undefined });
  latest().refuse();
  await settle();
  await server.poll.answer(opened);
  assert.deepEqual([...store.kept], REMEMBERED);
  // In a frame of another site, reading `sessionStorage` throws.
  Object.defineProperty(scope, "sessionStorage", {
    configurable: true,
    get: () => {
      throw new Error("SecurityError");
    },
  });
  fakeSocket({ longPollFallbackMs: 1000 }).connect();
  assert.equal(FakeTransport.dialled.length, 1);
});

test("cl_j18_a_store_that_throws_remembers_nothing", async (t) => {
  const store = {
    getItem: () => {
      throw new Error("SecurityError");
    },
    setItem: () => {
      throw new Error("QuotaExceededError");
    },
  };
  const { server, socket } = falling(t, { sessionStorage: store });
  const channel = socket.channel("room:1");
  channel.join();
  latest().refuse();
  await settle();
  await server.poll.answer(opened);
  assert.deepEqual([socket.isConnected(), server.count("GET"), server.count("POST")], [true, 2, 1]);
});

test("cl_j18_without_the_option_nothing_is_replaced", async (t) => {
  const { server } = falling(t, { longPollFallbackMs: undefined });
  latest().refuse();
  mock.timers.tick(60_000);
  await settle();
  assert.equal(server.count("GET"), 0);
});

test("cl_j18_disconnecting_ends_the_trial", async (t) => {
  const { server, socket } = falling(t);
  socket.disconnect();
  latest().drop(1005);
  mock.timers.tick(60_000);
  await settle();
  assert.equal(server.count("GET"), 0);
  socket.connect();
  assert.equal(FakeTransport.dialled.length, 2, "and the transport is tried afresh");
});

test("cl_j18_a_replaced_transport_is_tried_afresh", async (t) => {
  const { server, socket } = falling(t, { sessionStorage: undefined });
  latest().refuse();
  await settle();
  await server.poll.answer(opened);
  class Other extends FakeTransport {}
  socket.replaceTransport(/** @type {any} */ (Other));
  assert.ok(latest() instanceof Other);
});

test("slow or failing params cause no fallback", async () => {
  for (const fails of [false, true]) {
    let calls = 0;
    const late = () => new Promise((resolve, reject) => setTimeout(fails ? reject : resolve, 3000, {}));
    const socket = fakeSocket({ longPollFallbackMs: 2500, params: () => (calls++ ? {} : late()) });
    socket.connect();
    mock.timers.tick(3000);
    await settle();
    mock.timers.tick(100);
    assert.deepEqual([socket.transport, socket.connectionState()], [FakeTransport, "connecting"]);
    socket.disconnect();
  }
});
