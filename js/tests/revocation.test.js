// Tests how a page returns to a topic whose tokens the server has revoked.

import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { setImmediate as settled } from "node:timers/promises";
import { cachedToken, Presence } from "../wingbeat.js";
import { connected as connectedWith, latest } from "./fake.js";

/** @import { Socket, SocketOptions } from "../wingbeat.js" */

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
});

/** The socket of an earlier case must not time out and reconnect. @param {SocketOptions} [options] */
const connected = (options) => connectedWith({ heartbeatIntervalMs: 1e9, ...options });

const NO_RIGHT = { right: "join", reason: "none of the client's patterns matches" };
const STALE = { right: "join", stale: "socket", reason: "the token is revoked for this topic" };

/** A token function with a cache, whose fresh tokens have the time of their call. @param {string} name */
function tokens(name) {
  let cached = `${name} old`;
  return (/** @type {boolean | undefined} */ skipCache) => {
    if (skipCache) cached = `${name} ${Date.now()}`;
    return cached;
  };
}

/** @param {Socket} socket @param {any} [params] */
function open(socket, params, topic = "room:1") {
  const channel = socket.channel(topic, params);
  /** @type {string[]} */
  const log = [];
  channel.onError(({ reason }) => log.push(`error ${reason}`));
  channel.onClose(({ reason }) => log.push(`closed ${reason}`));
  channel.join().receive("ok", () => log.push("ok")).receive("error", () => log.push("rejected"));
  return { channel, log };
}

/** @param {Socket} socket @param {any} [params] @param {string} [topic] */
function member(socket, params, topic) {
  const opened = open(socket, params, topic);
  latest().reply();
  opened.log.length = 0;
  return opened;
}

const sent = (/** @type {string} */ event) => latest().sent.filter((message) => message[3] === event);

function revoke(topic = "room:1") {
  const [joinRef] = sent("phx_join").reverse().find((message) => message[2] === topic);
  latest().say(joinRef, null, topic, "phx_close", { reason: "revoked" });
}

/**
 * Plays the server for a minute. It accepts renewals.
 * @param {...object} rejections of the next joins; later ones are accepted
 */
async function serve(...rejections) {
  const connection = latest();
  let answered = connection.sent.length;
  for (let ms = 0; ms < 60_000; ms += 100) {
    mock.timers.tick(100);
    await settled();
    for (; answered < connection.sent.length; answered++) {
      const [joinRef, ref, topic, event, payload] = connection.sent[answered];
      const rejection = event === "phx_join" && rejections.shift();
      const response = rejection || (payload.joins ? { joins: "plain" } : {});
      connection.say(joinRef, ref, topic, "phx_reply", { status: rejection ? "error" : "ok", response });
    }
  }
}

/** @param {string} token */
const timeOf = (token) => Number(token.split(" ")[1]);

test("a revoked topic is joined once more, with tokens from after the revocation's second", async () => {
  const token = tokens("join");
  const socket = connected({ authToken: tokens("socket") });
  const { channel, log } = member(socket, (/** @type {boolean} */ skipCache) => ({ token: token(skipCache) }));
  revoke();
  const push = channel.push("say", {});
  await serve();
  assert.deepEqual(log, ["error revoked", "ok"]);
  assert.deepEqual(latest().events.slice(0, 4), ["phx_join", "reauth", "phx_join", "say"]);
  assert.ok(timeOf(sent("reauth")[0][4].auth_token) >= 1000);
  assert.ok(timeOf(sent("phx_join")[1][4].token) >= 1000);
  assert.equal(push.received?.status, "ok");
});

test("the channels close if that join is rejected, or its tokens can't change", async () => {
  for (const [authToken, rejection] of /** @type {[any, object][]} */ ([
    [tokens("socket"), NO_RIGHT],
    ["fixed", STALE],
    [() => "fixed", STALE],
  ])) {
    const socket = connected({ authToken });
    const channels = [open(socket), member(socket)];
    revoke();
    await serve(rejection);
    for (const { log } of channels) assert.deepEqual(log.slice(-2), ["error revoked", "closed revoked"]);
    assert.deepEqual([sent("phx_join").length, socket.channels], [2, []]);
  }
});

test("a kick is final", async () => {
  const { log } = member(connected({ authToken: tokens("socket") }));
  latest().say("1", "1", "room:1", "phx_close", {});
  await serve();
  assert.deepEqual([log, sent("phx_join").length], [["closed undefined"], 1]);
});

test("a temporary rejection or a second revocation doesn't use up the attempt", async () => {
  for (const rejection of [{ reason: "not ready" }, { reason: "rate_limited", retry_after_ms: 100 }, STALE]) {
    const { channel } = member(connected({ authToken: tokens("socket") }));
    revoke();
    await serve(rejection);
    assert.deepEqual([channel.state, sent("phx_join").length], ["joined", 3]);
  }
});

test("the attempts end if each new token is revoked too", async () => {
  const { channel } = member(connected({ authToken: tokens("socket") }));
  revoke();
  await serve(...Array(20).fill(STALE));
  assert.deepEqual([channel.state, sent("phx_join").length], ["closed", 6]);
});

test("a rejection isn't final while the socket's token route is down", async () => {
  const token = tokens("socket");
  const authToken = (/** @type {boolean | undefined} */ skipCache) => {
    if (skipCache && Date.now() < 5000) throw new Error("the backend is down");
    return token(skipCache);
  };
  const { channel, log } = member(connected({ authToken }));
  revoke();
  await serve(STALE, STALE);
  assert.deepEqual([channel.state, log], ["joined", ["error revoked", "ok"]]);
});

test("the channel closes if the backend denies its token, but not if the backend fails", async () => {
  for (const [status, state] of /** @type {[number, string][]} */ ([[404, "closed"], [503, "joined"], [429, "joined"]])) {
    const statuses = [200, status];
    const request = async () => Response.json({ id: 7, token: `${Date.now()}` }, { status: statuses.shift() ?? 200 });
    const token = cachedToken(request, { user: 7, onLogout: assert.fail });
    await token();
    const { channel } = open(connected(), async (/** @type {boolean} */ skipCache) => ({ token: await token(skipCache) }));
    await settled();
    latest().reply();
    revoke();
    await serve();
    assert.equal(channel.state, state, `${status}`);
  }
});

test("a reconnect doesn't shorten the wait", async () => {
  const { channel } = member(connected({ authToken: tokens("socket") }));
  revoke();
  latest().drop();
  mock.timers.tick(200);
  latest().open();
  assert.deepEqual(latest().events, []);
  await serve();
  assert.equal(channel.state, "joined");
});

test("a revocation that interrupts a join is followed by another join", async () => {
  const { channel } = open(connected({ authToken: tokens("socket") }));
  latest().reply("error", { reason: "revoked" });
  revoke();
  await serve();
  assert.deepEqual([channel.state, sent("reauth").length, sent("phx_join").length], ["joined", 1, 2]);
});

test("a channel that is left during the wait sends nothing", async () => {
  const { channel } = member(connected({ authToken: tokens("socket") }));
  revoke();
  channel.leave();
  await serve();
  assert.deepEqual([channel.state, sent("reauth").length, sent("phx_join").length], ["closed", 0, 1]);
});

test("a channel that is opened during the wait gets the rejection, and keeps trying", async () => {
  const socket = connected({ authToken: "fixed" });
  const early = member(socket);
  revoke();
  const late = open(socket);
  await serve(NO_RIGHT);
  assert.deepEqual([early.log, late.log], [["error revoked", "closed revoked"], ["rejected", "ok"]]);
});

test("topics that are revoked together share one renewal", async () => {
  const socket = connected({ authToken: tokens("socket") });
  const channels = Array.from({ length: 50 }, (_, n) => member(socket, {}, `room:${n}`).channel);
  for (const { topic } of channels) revoke(topic);
  await serve();
  assert.equal(sent("reauth").length, 1);
  assert.ok(channels.every((channel) => channel.isJoined()));
});

test("the presence list empties if the new role may not see it", async () => {
  const { channel } = member(connected({ authToken: tokens("socket") }));
  const presence = new Presence(channel);
  latest().say("1", null, "room:1", "presence_state", { ann: { metas: [{ phx_ref: "a" }] } });
  revoke();
  assert.equal(presence.list().length, 1);
  await serve();
  assert.deepEqual(presence.list(), []);
});
