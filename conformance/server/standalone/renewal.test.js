// Tests that the browser client fetches a token when it needs one, and tells the page of a refused one.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, test } from "node:test";
import { WebSocket } from "ws";

import { LongPoll, Presence, Socket } from "../../../js/wingbeat.js";
import { answer, join } from "../../kit/channel.js";
import { eventually, limit, PATIENCE } from "../../kit/wait.js";
import { api, now, serve, sign } from "./server.js";
import { User } from "./user.js";

const EXPIRIES = process.env.WINGBEAT_ALL ? 10 : 1;

/** @typedef {(skipCache?: boolean) => string} TokenFunction */

/** @type {Record<string, (token: TokenFunction) => object>} */
const WAYS = {
  authToken: (authToken) => ({ transport: WebSocket, authToken }),
  params: (token) => ({ transport: WebSocket, params: (skipCache = false) => ({ token: token(skipCache) }) }),
  "long poll": (authToken) => ({ transport: LongPoll, authToken }),
};

/** Keeps a token until the client says that it must not. @param {() => object} claims @returns {TokenFunction} */
function cached(claims) {
  let token = "";
  return (skipCache) => {
    if (skipCache || !token) token = sign({ sub: "7", ...claims() });
    return token;
  };
}

/**
 * Connects. `seen` gets each opening, the reason of each error, and each close code.
 * @param {import("node:test").TestContext} t
 * @param {{ address: string }} server
 * @param {object} options
 */
function open(t, { address }, options) {
  const socket = new Socket(`ws://${address}/socket`, { timeout: PATIENCE, longPollFallbackMs: PATIENCE, ...options });
  /** @type {unknown[]} */
  const seen = [];
  socket.onOpen(() => seen.push("open"));
  socket.onError(({ reason }) => seen.push(reason));
  socket.onClose(({ code }) => seen.push(code));
  socket.connect();
  t.after(() => socket.disconnect());
  return { socket, seen };
}

describe("tokens in the browser client", { concurrency: true }, () => {
  test("the mock servers of the clients' tests refuse as the real one does", limit, async (t) => {
    const server = await serve(t, "");
    const token = (/** @type {object} */ claims) => sign({ sub: "7", topics: { "team:1": ["join"] }, ...claims });
    // A recent token would get a temporary refusal.
    const revoked = token({ iat: now() - 600 });
    await api(server, "revoke", { id: "7" });
    const old = token({});
    await api(server, "revoke", { id: "7", topic: "team:1" });
    const bare = token({ topics: {} });
    const refusal = async (/** @type {string} */ ofSocket, token = "") => {
      const { right, stale } = await (await User.connect(server, ofSocket)).join("team:1", { token });
      return JSON.parse(JSON.stringify({ right, stale }));
    };
    const { socket } = open(t, server, { transport: WebSocket, authToken: bare });
    await eventually("the socket is open", () => socket.isConnected());
    /** @type {Promise<any>} */
    const reply = new Promise((resolve) => {
      socket.onMessage(({ payload }) => payload.status === "error" && resolve(payload));
    });
    socket.authToken = sign({ sub: "8" });
    socket.reauth();
    const { other_user } = (await reply).response;
    const file = new URL("../../../js/tests/refusals.json", import.meta.url);
    assert.deepEqual(JSON.parse(readFileSync(file, "utf8")), {
      expired: await refusal(bare, token({ exp: 1 })),
      revoked: await refusal(bare, revoked),
      "token revoked for the topic": await refusal(bare, old),
      "socket revoked for the topic": await refusal(old),
      "no right": await refusal(bare, bare),
      "other user": { other_user },
    });
  });

  test("the log says why a renewal is refused, but not for each one", limit, async (t) => {
    const server = await serve(t, "");
    const { socket } = open(t, server, { transport: WebSocket, authToken: sign({ sub: "7" }) });
    await eventually("the socket is open", () => socket.isConnected());
    socket.authToken = sign({ sub: "7", exp: 1 });
    await eventually("a line counts the omitted ones", async () => {
      assert.equal(await socket.reauth(), false);
      return /INFO.*refused to renew a socket.*expired.*suppressed=/.test(server.output);
    });
  });

  for (const [name, login] of Object.entries(WAYS)) {
    test(`a new member joins without a reconnect: ${name}`, limit, async (t) => {
      let topics = {};
      const { socket, seen } = open(t, await serve(t, "--allow inbox:{sub}"), login(cached(() => ({ topics }))));
      await join(socket, "inbox:7");
      topics = { "team:2": ["join"] };
      const team = await join(socket, "team:2");
      assert.equal((await answer(socket.channel("team:3").join())).response.right, "join");
      topics = { "team:2": ["send"] };
      assert.deepEqual(await Promise.all([socket.reauth(), socket.reauth()]), [true, true]);
      await team.push("typing").answer();
      assert.deepEqual(seen, ["open"]);
    });

    test(`the expiry of a topic's token loses no message and no presence: ${name}`, limit, async (t) => {
      const server = await serve(t, "", { WINGBEAT_API_RATE: "off" });
      const topics = { "doc:1": ["presence"] };
      const { socket, seen } = open(t, server, login(cached(() => ({}))));
      /** @type {number[]} */
      const expiries = [];
      const ticket = cached(() => {
        expiries.push(now() + 6);
        return { topics, exp: expiries.at(-1) };
      });
      const channel = await join(socket, "doc:1", async (skipCache = false) => ({ token: ticket(skipCache) }));
      const watcher = await User.connect(server, sign({ sub: "8", topics }));
      await watcher.join("doc:1");
      /** @type {number[]} */
      const heard = [];
      channel.on("note", (/** @type {{ n: number }} */ { n }) => heard.push(n));
      channel.onError(() => seen.push("phx_error"));
      let sent = 0;
      await eventually("the tokens have expired", async () => {
        await api(server, "broadcast", { topic: "doc:1", event: "note", payload: { n: sent++ } });
        return expiries.filter((at) => at <= now()).length >= EXPIRIES;
      });
      await eventually("the last note has come", () => heard.at(-1) === sent - 1);
      assert.deepEqual(heard, [...Array(sent).keys()]);
      assert.deepEqual(watcher.all("doc:1", "presence_diff").filter(({ leaves }) => leaves[7]), []);
      assert.deepEqual(seen, ["open"]);
    });

    for (const holder of ["socket", "topic"]) {
      for (const flags of ["", "--public doc:*"]) {
        test(`a ${holder}'s token that is revoked for a topic is replaced: ${name} ${flags}`, limit, async (t) => {
          const server = await serve(t, flags);
          const early = [now(), now()];
          await api(server, "revoke", { id: "7", topic: "doc:1" });
          const token = cached(() => ({ iat: early.pop() ?? now(), topics: { "doc:1": ["send"] } }));
          const { socket, seen } = open(t, server, login(holder === "socket" ? token : cached(() => ({}))));
          const params = async (skipCache = false) => ({ token: token(skipCache) });
          const channel = socket.channel("doc:1", holder === "topic" ? params : {});
          channel.join();
          await eventually("the right is back", () => channel.push("typing").answer());
          assert.deepEqual(seen, ["open"]);
        });
      }
    }

    test(`reauth logs a guest in, and gives a channel its first token: ${name}`, limit, async (t) => {
      let token = "";
      let ticket = "";
      const { socket, seen } = open(t, await serve(t, "--public doc:* --allow inbox:{sub}"), login(() => token));
      const doc = await join(socket, "doc:1", () => ({ token: ticket }));
      const inbox = socket.channel("inbox:7");
      assert.equal((await answer(inbox.join())).response.right, "join");
      assert.deepEqual(seen, ["open"]);
      token = sign({ sub: "7" });
      await socket.reauth();
      await eventually("the user is logged in", () => inbox.isJoined() && doc.isJoined());
      ticket = sign({ sub: "7", topics: { "doc:1": ["send"] } });
      assert.ok(await socket.reauth());
      await eventually("the right has come", () => doc.push("typing").answer());
    });

    test(`the page follows its user: ${name}`, limit, async (t) => {
      let sub = "bob";
      const server = await serve(t, "--allow inbox:{sub} --allow team:1=presence");
      const { socket, seen } = open(t, server, login(cached(() => ({ sub }))));
      const team = socket.channel("team:1");
      const presence = new Presence(team);
      await team.join().answer();
      (await join(socket, "inbox:bob")).leave();
      sub = "cleo";
      const inbox = await join(socket, "inbox:cleo");
      const note = new Promise((resolve) => inbox.on("note", resolve));
      await api(server, "broadcast", { topic: "inbox:cleo", event: "note", payload: { n: 1 } });
      assert.deepEqual(await note, { n: 1 });
      // The server ends a long-poll session only when its polls have stayed away for a while.
      const isGone = () => name === "long poll" || !presence.state.bob;
      await eventually("only Cleo is online", () => presence.state.cleo && isGone());
      assert.deepEqual(seen, ["open", 1006, "open"]);
    });

    test(`the page learns that it needs a token: ${name}`, limit, async (t) => {
      const { seen } = open(t, await serve(t, ""), { ...login(() => ""), reconnectAfterMs: () => 300 });
      await eventually("the page is told", () => seen.includes("token_refused"));
    });

    test(`a late token gives its rights back: ${name}`, limit, async (t) => {
      const { socket } = open(t, await serve(t, "--allow doc:*"), login(cached(() => ({}))));
      let exp = now() - 1;
      const channel = await join(socket, "doc:1", () => ({ token: sign({ sub: "7", exp, topics: { "doc:1": ["send"] } }) }));
      const joinRef = channel.joinRef();
      assert.equal((await answer(channel.push("typing"))).response.right, "send");
      exp += 600;
      await eventually("the right is back", () => channel.push("typing").answer());
      assert.equal(channel.joinRef(), joinRef);
    });

    test(`the page learns of a refused token, and other clients still get 403: ${name}`, limit, async (t) => {
      const server = await serve(t, "");
      const token = sign({ sub: "7", iat: now() - 300 });
      await api(server, "revoke", { id: "7" });
      const { seen } = open(t, server, { ...login(() => token), reconnectAfterMs: () => 300 });
      await eventually("the page is told", () => seen.includes("token_refused"));
      assert.ok(seen.includes(name === "long poll" ? 1008 : 4403));
      assert.equal(seen.includes("open"), name === "params");
      await assert.rejects(User.connect(server, token), /403/);
    });

    test(`a token from right after a revocation causes no login and no fallback: ${name}`, limit, async (t) => {
      const server = await serve(t, "--allow inbox:{sub}");
      const { socket, seen } = open(t, server, { ...login(cached(() => ({}))), reconnectAfterMs: () => 20 });
      const inbox = await join(socket, "inbox:7");
      const joinRef = inbox.joinRef();
      await api(server, "revoke", { id: "7" });
      await eventually("the client is back", () => inbox.isJoined() && inbox.joinRef() !== joinRef);
      assert.ok(!seen.includes("token_refused") && !seen.includes(4403), `${seen}`);
      assert.equal(socket.transport === LongPoll, name === "long poll");
    });
  }
});
