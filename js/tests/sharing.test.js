// Tests channels that share a join. conformance/protocols/phoenix/sharing.test.js does so with a real server.

import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { setImmediate as settled } from "node:timers/promises";
import { connected, joined, latest } from "./fake.js";

/** @import { Channel, Socket } from "../wingbeat.js" */
/** @import { ChannelOptions } from "../wingbeat/channel.js" */

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
});

/**
 * Joins `room:1`, and records all that the channel tells the page.
 * @param {Socket} socket
 * @param {any} [params]
 * @param {ChannelOptions} [options]
 */
function mount(socket, params, options) {
  const channel = socket.channel("room:1", params, options);
  /** @type {unknown[]} */
  const log = [];
  channel.on("said", ({ n }) => log.push(n));
  channel.onLoad((reason) => log.push(`load ${reason}`));
  channel.onClose(() => log.push("closed"));
  channel.join().receive("ok", () => log.push("ok")).receive("error", () => log.push("error"));
  return { channel, log };
}

const joins = () => latest().sent.filter((message) => message[3] === "phx_join");
/** @param {number} n */
const say = (n) => latest().say(null, null, "room:1", "said", { n });
/** Sends a broadcast whose position is its number. @param {number} n */
const sayStored = (n) => latest().say(null, `@a.${n}.0`, "room:1", "said", { n });

/** Accepts the latest join, and answers its request. @param {string} state @param {number} after */
function accept(state, after, missed = 0) {
  const [ref] = joins().at(-1);
  latest().say(ref, ref, "room:1", "phx_reply", { status: "ok", response: {} });
  latest().say(ref, null, "room:1", "phx_history", { state, missed, at: `@a.${after}.0`, self: "me" });
}

function handOver() {
  latest().say(joins().at(-2)[0], null, "room:1", "phx_handover", {});
}

test("a second channel silences the first neither by joining nor by leaving", () => {
  const socket = connected();
  const badge = mount(socket);
  latest().reply();
  say(1);
  const list = mount(socket);
  latest().reply();
  say(2);
  handOver();
  latest().reply();
  latest().say(joins()[0][0], joins()[0][0], "room:1", "phx_close", {});
  say(3);
  assert.equal(list.channel.leave().received?.status, "ok");
  say(4);
  assert.deepEqual(badge.log, ["ok", "load join", 1, 2, "ok", 3, 4]);
  assert.deepEqual(list.log, ["ok", "load join", 3, "closed"]);
  badge.channel.leave();
  latest().reply();
  assert.deepEqual([latest().events, socket.channels], [["phx_join", "heartbeat", "phx_join", "phx_leave"], []]);
});

test("without a handover, the others get the new reply, and load again", () => {
  const socket = connected();
  const first = mount(socket);
  latest().reply();
  mount(socket);
  latest().reply();
  latest().reply();
  assert.deepEqual(first.log, ["ok", "load join", "ok", "load rejoin"]);
});

test("the channels of one render cost one join", async () => {
  for (const params of [{ a: 1 }, () => ({ a: 1 }), async () => ({ a: 1 })]) {
    const socket = connected();
    const render = () => Array.from({ length: 600 }, () => mount(socket, params));
    const early = render();
    await settled();
    latest().reply();
    const late = render();
    await settled();
    latest().reply();
    latest().reply();
    assert.deepEqual(latest().events, ["phx_join", "heartbeat", "phx_join"]);
    assert.ok([...early, ...late].every(({ channel }) => channel.isJoined()));
  }
});

test("params are compared by their values, without the token", () => {
  for (const [params, isShared] of /** @type {[unknown, boolean][]} */ ([
    [{ b: { d: [1, 2], c: null }, a: 1, token: "other", e: undefined }, true],
    [() => ({ a: 1, b: { c: null, d: [1, 2] } }), true],
    [{ a: "1", b: { c: null, d: [1, 2] } }, false],
    [{ a: 1, b: { c: null, d: [2, 1] } }, false],
    [{ a: 1, b: { c: null, d: [1, 2], token: "t" } }, false],
  ])) {
    const socket = connected();
    const firsts = [1, 2].map(() => mount(socket, { a: 1, b: { c: null, d: [1, 2] }, token: "t" }));
    mount(socket, params);
    assert.deepEqual(firsts.map(({ channel }) => channel.wasReplaced), [!isShared, !isShared], JSON.stringify(params));
  }
});

test("the invalid token of a latecomer does not lock the others out", () => {
  const socket = connected();
  const first = mount(socket, { token: "good" });
  latest().reply();
  mount(socket, { token: "bad" });
  latest().reply();
  latest().reply("error");
  mock.timers.tick(1000);
  latest().reply();
  assert.deepEqual(joins().map((join) => join[4].token), ["good", "bad", "good"]);
  assert.deepEqual(first.log, ["ok", "load join", "error", "ok", "load rejoin"]);
});

test("a repeated join waits for replies, and holds any number of pushes back", () => {
  const socket = connected();
  const channel = joined(socket);
  const before = channel.push("before").receive("ok", () => {});
  mount(socket);
  for (let n = 0; n < 200; n++) channel.push("during");
  mock.timers.tick(999);
  assert.deepEqual(latest().events, ["phx_join", "before"]);
  for (const _ of ["before", "heartbeat", "phx_join"]) latest().reply();
  assert.equal(before.received?.status, "ok");
  assert.deepEqual(latest().events.slice(2), ["heartbeat", "phx_join", ...Array(200).fill("during")]);
  assert.equal(latest().sent.at(-1)[0], joins()[1][0]);
});

test("a slow reply delays a latecomer, but holds the others' pushes back for only a second", () => {
  const socket = connected();
  const channel = joined(socket);
  channel.push("slow", {}, 50_000).receive("ok", () => {});
  const [joinRef, ref] = latest().sent.at(-1);
  const latecomer = mount(socket);
  channel.push("held");
  mock.timers.tick(1000);
  latest().reply();
  channel.push("free");
  latest().reply();
  assert.deepEqual(latest().events, ["phx_join", "slow", "held", "free"]);
  latest().say(joinRef, ref, "room:1", "phx_reply", { status: "ok", response: {} });
  for (const _ of ["heartbeat", "phx_join"]) latest().reply();
  assert.equal(latecomer.channel.state, "joined");
});

test("a series of slow replies delays a latecomer by little more than a minute", () => {
  const socket = connected({ heartbeatIntervalMs: 1e6 });
  const channel = joined(socket);
  const pushes = [channel.push("slow", {}, 1e6).receive("ok", () => {})];
  const latecomer = mount(socket);
  for (let step = 0; step < 70 && !latest().events.includes("heartbeat"); step++) {
    mock.timers.tick(1000);
    pushes.push(channel.push("slow", {}, 1e6).receive("ok", () => {}));
    const sent = pushes.filter(({ ref, received }) => ref && !received);
    if (step % 2) sent[0]?.trigger("ok", {});
    if (step > 60) for (const push of sent) push.trigger("ok", {});
  }
  for (const _ of ["heartbeat", "phx_join"]) latest().reply();
  assert.equal(latecomer.channel.state, "joined");
});

test("a push that gets no reply does not delay a latecomer, if the server has handled it", () => {
  const socket = connected();
  joined(socket).push("typing");
  const { channel } = mount(socket);
  assert.deepEqual(latest().sent.at(-1)[4], { topic: "room:1", joins: true });
  latest().reply("ok", { idle: true });
  latest().reply();
  assert.deepEqual([latest().events.slice(1), channel.state], [["typing", "heartbeat", "phx_join"], "joined"]);
});

for (const response of [{}, { idle: false }]) {
  test(`after ${JSON.stringify(response)}, a push without a reply gets a second, and a leave protects it`, () => {
    const socket = connected();
    joined(socket).push("typing");
    const { channel } = mount(socket);
    latest().reply("ok", response);
    mock.timers.tick(1000);
    latest().reply("ok", response);
    latest().say("1", "1", "room:1", "phx_close", {});
    latest().reply();
    assert.deepEqual(latest().events.slice(1), ["typing", "heartbeat", "heartbeat", "phx_leave", "phx_join"]);
    assert.equal(channel.state, "joined");
  });
}

test("a presence state that was held back is sent if the latecomer leaves", async () => {
  const socket = connected();
  const channel = joined(socket);
  const latecomer = mount(socket);
  channel.setPresence(1);
  latecomer.channel.leave();
  latest().reply();
  await settled();
  assert.deepEqual(latest().events, ["phx_join", "heartbeat", "phx_presence"]);
});

test("a stream of latecomers stays below the server's rate limit for joins", () => {
  const socket = connected();
  const first = joined(socket);
  const rows = [];
  for (let ms = 0; ms < 6000; ms += 4) {
    if (ms < 4000) rows.push(mount(socket).channel);
    mock.timers.tick(4);
    for (let sent = -1; sent !== latest().sent.length; latest().reply()) sent = latest().sent.length;
  }
  assert.ok(joins().length < 250, `${joins().length} joins`);
  assert.ok([first, ...rows].every((channel) => channel.isJoined()));
});

test("a repeated join that exceeds the rate limit leaves no channel on the server", () => {
  const socket = connected();
  joined(socket);
  mount(socket);
  latest().reply();
  latest().reply("error", { reason: "rate_limited", retry_after_ms: 20 });
  assert.equal(latest().events.at(-1), "phx_leave");
  assert.equal(latest().sent.at(-1)[0], null);
});

for (const place of [0, 1, 3]) {
  test(`channels without a token use that of channel ${place}, whatever happens to the join`, () => {
    const socket = connected();
    const mounted = [0, 1, 2, 3].map((n) => mount(socket, n === place ? { token: "T" } : {}));
    latest().reply();
    if (place > 0) for (const _ of ["heartbeat", "phx_join"]) latest().reply();
    const spare = mount(socket, { token: "U" });
    spare.channel.leave();
    latest().say(joins().at(-1)[0], null, "room:1", "phx_error", {});
    const attempts = joins().length;
    for (const status of ["error", "error", "ok"]) {
      mock.timers.tick(5000);
      latest().reply(status);
    }
    assert.deepEqual(joins().slice(attempts - 1).map((join) => join[4].token), ["T", "T", "T", "T"]);
    assert.ok(mounted.every(({ channel }) => channel.isJoined()));
  });
}

test("after a gap on a live connection, a channel gets its last messages again", () => {
  const socket = connected();
  const badge = mount(socket);
  accept("new", 0);
  const inbox = mount(socket, {}, { history: { last: 2 } });
  latest().reply();
  handOver();
  accept("new", 0);
  sayStored(1);
  latest().say(joins().at(-1)[0], null, "room:1", "phx_history", { state: "gap", at: "@a.5.0" });
  sayStored(6);
  latest().reply();
  assert.deepEqual(joins().at(-1)[4].phx_history, { last: 2 });
  handOver();
  accept("new", 4, 2);
  for (const n of [5, 6, 7]) sayStored(n);
  assert.deepEqual(badge.log, ["ok", "load join", "ok", 1, "load gap", 6, "ok", 7]);
  assert.deepEqual(inbox.log, ["ok", "load join", 1, "ok", "load gap", 5, 6, 7]);
});

test("a channel that leaves a shared join still sends its pushes, and gets their replies", () => {
  const socket = connected();
  mount(socket);
  const { channel } = mount(socket);
  const push = channel.push("save");
  channel.leave();
  latest().reply();
  latest().reply();
  assert.deepEqual([push.received?.status, channel.push("late").received?.response.reason], ["ok", "channel_closed"]);
});

test("a channel that changes a payload does not change it for the others", () => {
  const socket = connected();
  /** @type {number[]} */
  const lengths = [];
  const append = (/** @type {{items: number[]}} */ { items }) => lengths.push(items.push(0));
  for (const channel of [socket.channel("room:1"), socket.channel("room:1")]) {
    channel.on("listed", append);
    channel.join().receive("ok", append);
  }
  latest().reply("ok", { items: [] });
  latest().say(null, null, "room:1", "listed", { items: [] });
  assert.deepEqual(lengths, [1, 1, 1, 1]);
});

test("one channel answers a question, and a kick closes all", () => {
  const socket = connected();
  const all = [1, 2, 3].map(() => mount(socket));
  latest().reply();
  for (const index of [1, 2]) all[index]?.channel.answer("q", () => index);
  latest().say("1", null, "room:1", "phx_ask", { id: 7, event: "q" });
  assert.deepEqual(latest().sent.slice(1).map((message) => message[4]), [{ id: 7, status: "ok", response: 1 }]);
  latest().say("1", "1", "room:1", "phx_close", { reason: "kicked" });
  assert.deepEqual([all.map(({ log }) => log.at(-1)), socket.channels], [["closed", "closed", "closed"], []]);
});

test("if a latecomer's last messages start too late for the others, a further join is for them", () => {
  const socket = connected();
  const first = mount(socket);
  accept("new", 0);
  sayStored(9);
  const second = mount(socket, {}, { history: { last: 2 } });
  latest().reply();
  accept("new", 10, 2);
  for (const n of [11, 12]) sayStored(n);
  latest().reply();
  assert.deepEqual(joins().map((join) => join[4]), [{}, { phx_history: { last: 2 } }, { phx_history: { at: "@a.9.0", self: "me" } }]);
  accept("recovered", 9, 4);
  for (const n of [10, 11, 12, 13, 14]) sayStored(n);
  assert.deepEqual(first.log.filter((entry) => entry !== "ok"), ["load join", 9, 10, 11, 12, 13, 14]);
  assert.deepEqual(second.log.filter((entry) => entry !== "ok"), ["load join", 11, 12, 13, 14]);
});

test("a gap during a repeated join is not taken for its answer", () => {
  const socket = connected();
  const first = mount(socket);
  accept("new", 0);
  mount(socket, {}, { history: { last: 1 } });
  latest().reply();
  latest().say(joins()[0][0], null, "room:1", "phx_history", { state: "gap", at: "@a.4.0" });
  sayStored(5);
  handOver();
  accept("new", 4, 1);
  for (const n of [5, 6]) sayStored(n);
  assert.deepEqual(first.log, ["ok", "load join", "load gap", 5, "ok", 6]);
});

test("a channel that comes during an outage does not get what the others have missed", () => {
  const socket = connected();
  const first = mount(socket);
  accept("new", 0);
  latest().drop();
  const second = mount(socket);
  mock.timers.tick(100);
  latest().open();
  accept("recovered", 0, 2);
  for (const n of [1, 2, 3]) sayStored(n);
  assert.deepEqual([first.log, second.log], [["ok", "load join", "ok", 1, 2, 3], ["ok", "load join", 3]]);
});

test("a disconnect during a repeated join sends the held pushes first, and leaves no timer", (t) => {
  const socket = connected();
  const channel = joined(socket);
  mount(socket);
  channel.push("save");
  socket.disconnect();
  latest().reply();
  latest().reply();
  assert.deepEqual([latest().events.at(-1), socket.isConnected()], ["save", false]);
  latest().drop(1005);
  const start = t.mock.method(globalThis, "setTimeout");
  mock.timers.tick(600_000);
  assert.equal(start.mock.callCount(), 0);
});

test("a latecomer resumes from its saved position, whatever the heartbeat before its join says", () => {
  const socket = connected();
  mount(socket);
  accept("new", 5);
  const { log } = mount(socket, {}, { history: { at: "@a.3.0" } });
  latest().reply("ok", { at: "@a.5.0" });
  assert.equal(joins().at(-1)[4].phx_history.at, "@a.3.0");
  accept("recovered", 3, 2);
  for (const n of [4, 5]) sayStored(n);
  assert.deepEqual(log, ["ok", 4, 5]);
});

/** @type {Record<string, (rows: Channel[]) => void>} what may happen to all rows of a page at once */
const CHANGES_OF_ALL_ROWS = {
  "an unmount"(rows) {
    for (const row of rows) row.leave();
    latest().reply();
    assert.deepEqual(rows[0]?.socket.channels, []);
  },
  "a lost connection"(rows) {
    latest().drop();
    assert.ok(rows.every((row) => row.isErrored()));
  },
  "a gap"(rows) {
    const load = mock.fn();
    rows.at(-1)?.onLoad(load);
    latest().say(null, null, "room:1", "phx_history", { state: "gap", at: "@a.9.0" });
    assert.equal(load.mock.calls.at(-1)?.arguments[0], "gap");
  },
};

for (const [name, change] of Object.entries(CHANGES_OF_ALL_ROWS)) {
  test(`the work for each row after ${name} doesn't grow with the number of rows`, () => {
    const socket = connected();
    const rows = Array.from({ length: 5000 }, () => mount(socket).channel);
    accept("new", 0);
    // Any search among the rows reads one of these fields.
    let reads = 0;
    for (const { member } of rows) {
      for (const field of /** @type {const} */ (["id", "cursor"])) {
        const value = member[field];
        const get = () => {
          reads += 1;
          return value;
        };
        Object.defineProperty(member, field, { get });
      }
    }
    change(rows);
    assert.ok(reads < 20 * rows.length, `${reads} reads`);
  });
}

test("rows that unmount in order don't each look for the next row whose params the join uses", (t) => {
  const socket = connected();
  const rows = Array.from({ length: 100 }, () => mount(socket).channel);
  latest().reply();
  // In V8, a new iterator has to skip all rows that have left.
  const values = t.mock.method(Map.prototype, "values");
  for (const row of rows) row.leave();
  assert.ok(values.mock.callCount() < rows.length / 10, `${values.mock.callCount()} iterators`);
});

test("each channel gets a deep copy of a payload, in which __proto__ is a normal key", () => {
  const socket = connected();
  const channels = [mount(socket).channel, mount(socket).channel];
  latest().reply();
  const text = '{"__proto__":{"list":[{"n":1}]},"none":null}';
  /** @type {string[]} */
  const seen = [];
  for (const channel of channels) {
    channel.on("changed", (payload) => {
      seen.push(JSON.stringify(payload));
      assert.equal(Object.getPrototypeOf(payload), Object.prototype);
      Object.values(payload)[0].list[0].n += 1;
    });
  }
  latest().say(null, null, "room:1", "changed", JSON.parse(text));
  assert.deepEqual(seen, [text, text]);
});

test("a gap that is owed outlasts a lost connection, even if another channel recovers", () => {
  const socket = connected();
  const inbox = mount(socket, {}, { history: { last: 2 } });
  const badge = mount(socket);
  accept("new", 300);
  latest().say(joins().at(-1)[0], null, "room:1", "phx_history", { state: "gap", at: "@a.1.0" });
  latest().drop();
  mock.timers.tick(100);
  latest().open();
  accept("recovered", 1, 1);
  sayStored(2);
  latest().reply();
  assert.deepEqual(joins().map((join) => join[4].phx_history), [{ at: "@a.1.0", self: "me", last: 2 }, { last: 2 }]);
  handOver();
  accept("new", 0, 2);
  for (const n of [1, 2, 3]) sayStored(n);
  const logs = [inbox, badge].map(({ log }) => log.filter((entry) => entry !== "ok"));
  assert.deepEqual(logs, [["load join", "load gap", 1, 2, 3], ["load join", "load gap", 2, 3]]);
});

/** Accepts each heartbeat and join, until the client sends no more. */
async function acceptAll() {
  for (let round = 0, answered = 0; answered < latest().sent.length; round++) {
    assert.ok(round < 50, "the client keeps joining");
    answered = latest().sent.length;
    if (latest().events.at(-1) === "phx_join" && joins().length > 1) handOver();
    latest().reply();
    await settled();
  }
}

/** Accepts the latest heartbeat or join every 50 milliseconds. @param {number} ms */
async function acceptFor(ms) {
  for (; ms > 0; ms -= 50) {
    latest().reply();
    mock.timers.tick(50);
    await settled();
  }
}

test("a channel that is opened in an ok callback shares that reply and the messages after it", () => {
  const socket = connected();
  /** @type {ReturnType<typeof mount>[]} */
  const children = [];
  socket.channel("room:1").join().receive("ok", () => children.push(mount(socket)));
  accept("new", 0);
  sayStored(1);
  assert.deepEqual([latest().events, children.map(({ log }) => log)], [["phx_join"], [["ok", "load join", 1]]]);
});

test("callbacks that open a channel at each join cause no loop, and are still told of other joins", async () => {
  const socket = connected();
  const oks = [0, 1].map(() => mock.fn(() => mount(socket, async () => ({}))));
  for (const [index, ok] of oks.entries()) {
    socket.channel("room:1").join().receive("ok", ok);
    await acceptAll();
    assert.equal(joins().length, 3 * (index + 1));
  }
  assert.deepEqual(oks.map((ok) => ok.mock.callCount()), [4, 2]);
  assert.ok(socket.channels.every((channel) => channel.isJoined()));
});

test("an async callback that opens a channel after an await causes no endless loop", async () => {
  const socket = connected({ heartbeatIntervalMs: 1e9 });
  socket.channel("room:1").join().receive("ok", async () => {
    await new Promise((resolve) => setTimeout(resolve, 300));
    mount(socket);
  });
  await acceptFor(60_000);
  assert.equal(joins().length, 6);
  assert.ok(socket.channels.every((channel) => channel.isJoined()));
});

test("an async callback that opens nothing runs for the last join, although rows mount while it waits", async () => {
  const socket = connected({ heartbeatIntervalMs: 1e9 });
  const channel = socket.channel("room:1");
  let toldOf;
  channel.join().receive("ok", async () => {
    toldOf = channel.joinRef();
    await new Promise((resolve) => setTimeout(resolve, 700));
  });
  for (let rows = 1; rows < 12; rows++) {
    for (let row = 0; row < rows; row++) {
      await acceptFor(100);
      mount(socket);
    }
    await acceptFor(3000);
    assert.equal(toldOf, channel.joinRef());
  }
});

test("a callback that opens one such channel is told of the join that follows", async () => {
  const socket = connected();
  let oks = 0;
  socket.channel("room:1").join().receive("ok", () => ++oks === 1 && mount(socket, async () => ({})));
  await acceptAll();
  assert.deepEqual([joins().length, oks], [2, 2]);
});

test("rows that mount one by one cause a bounded number of callbacks each", () => {
  const socket = connected({ heartbeatIntervalMs: 1e9 });
  joined(socket);
  const rows = [];
  for (let ms = 0, answered = 1; ms < 23_000; ms += 10) {
    if (rows.length < 2000) rows.push(mount(socket));
    mock.timers.tick(10);
    for (; answered < latest().sent.length; answered++) latest().reply();
  }
  const oks = rows.flatMap(({ log }) => log.filter((entry) => entry === "ok")).length;
  assert.ok(rows.every(({ channel }) => channel.isJoined()));
  assert.ok(oks < 30 * rows.length, `${oks} callbacks`);
});
