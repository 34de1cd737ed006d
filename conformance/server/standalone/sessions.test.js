// Tests the logout of one session.

import assert from "node:assert/strict";
import { join as joinPath } from "node:path";
import { describe, test } from "node:test";
import { WebSocket } from "ws";

import { Broker, brokersFor, optionOf } from "../../kit/brokers.js";
import { join, next } from "../../kit/channel.js";
import { client } from "../../kit/clients.js";
import { stateFolder } from "../../kit/program.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { eventually, limit } from "../../kit/wait.js";
import { api, call, now, serve, sign } from "./server.js";
import { User } from "./user.js";

/** @typedef {import("node:test").TestContext} TestContext */
/** @typedef {{ address: string, url: string }} Node */
/** A client of Ann's inbox. `outcome` is "note" or "closed", whichever comes first. @typedef {{ outcome: Promise<string> }} Tab */

const FLAGS = "--allow inbox:{sub}";
const INBOX = "inbox:ann";

/** A token of Ann from before the test. @param {string | number} [sid] */
const tokenOf = (sid, claims = {}) => sign({ sub: "ann", sid, iat: now() - 5, ...claims });

/** @param {Node} node @param {string | number} session */
const logOut = (node, session) => api(node, "revoke", { id: "ann", session });

/** @param {Node} node */
const tell = (node) => api(node, "broadcast", { topic: INBOX, event: "note" });

/** @param {Node} node @param {string} token */
const assertRevoked = (node, token) => assert.rejects(User.connect(node, token), /403.*token is revoked/);

/** @param {unknown} transport @param {TestContext} t @param {Node} node @param {string} token @returns {Promise<Tab>} */
async function openSocket(transport, t, node, token) {
  const { Socket } = await client("phoenix");
  const socket = new Socket(`ws://${node.address}/socket`, { transport, params: { token } });
  t.after(() => socket.disconnect());
  socket.connect();
  const channel = await join(socket, INBOX);
  const closed = new Promise((resolve) => channel.onError(() => resolve("closed")));
  return { outcome: Promise.race([next(channel, "note").then(() => "note"), closed]) };
}

/** @type {Record<string, (t: TestContext, node: Node, token: string) => Promise<Tab>>} */
const TRANSPORTS = {
  WebSocket: (...args) => openSocket(WebSocket, ...args),
  "long polling": async (...args) => openSocket((await client("phoenix")).LongPoll, ...args),
  async "server-sent events"(_, node, token) {
    const { status, body } = await fetch(`${node.url}/socket/sse?topic=${INBOX}&token=${token}`);
    assert.equal(status, 200);
    const read = async () => {
      let text = "";
      for await (const chunk of body.pipeThrough(new TextDecoderStream())) {
        text += chunk;
        if (text.includes('"note"')) return "note";
      }
      return "closed";
    };
    return { outcome: read() };
  },
};

/** Connects, and joins the inbox. @param {Node} node @param {string} token */
async function enter(node, token) {
  const user = await User.connect(node, token);
  assert.equal((await user.join(INBOX)).status, "ok");
  return user;
}

/** Returns "note" or the close code, whichever comes first. @param {User} user */
const outcomeOf = (user) => Promise.race([user.first(INBOX, "note").then(() => "note"), user.closed]);

// Each revocation waits for the next second, so the tests run side by side.
describe("the logout of one session", { concurrency: 4 }, () => {
  for (const [name, open] of Object.entries(TRANSPORTS)) {
    test(`closes its connections and those without a session, and leaves the others: ${name}`, limit, async (t) => {
      const node = await serve(t, FLAGS);
      const tabs = await Promise.all(["phone", "phone", undefined, "laptop"].map((sid) => open(t, node, tokenOf(sid))));
      assert.deepEqual(await logOut(node, "phone"), {});
      await tell(node);
      assert.deepEqual(await Promise.all(tabs.map(({ outcome }) => outcome)), ["closed", "closed", "closed", "note"]);
    });
  }

  test("rejects its tokens on each transport, in a join and in a renewal", limit, async (t) => {
    const node = await serve(t, FLAGS);
    const other = await enter(node, tokenOf("laptop"));
    await logOut(node, "phone");
    const token = tokenOf("phone", { topics: { "doc:1": ["join"] } });
    await assertRevoked(node, token);
    assert.equal((await (await fetch(`${node.url}/socket/longpoll?vsn=2.0.0&token=${token}`)).json()).status, 403);
    assert.equal((await fetch(`${node.url}/socket/sse?topic=${INBOX}&token=${token}`)).status, 403);
    assert.equal((await other.join("doc:1", { token })).reason, "token is revoked");
    assert.equal((await other.renew(token)).reason, "token is revoked");
    await enter(node, tokenOf("laptop"));
    await User.connect(node, sign({ sub: "bob", sid: "phone", iat: now() - 5 }));
  });

  test("also covers its tokens of the next minute, but only the earlier ones without a session", limit, async (t) => {
    const node = await serve(t, FLAGS);
    const start = now();
    await logOut(node, "phone");
    for (const iat of [now(), start + 59]) await assertRevoked(node, tokenOf("phone", { iat }));
    await assertRevoked(node, tokenOf(undefined));
    for (const sid of [undefined, "tablet"]) await enter(node, tokenOf(sid, { iat: now() }));
  });

  test("a logout everywhere covers every session, and no later token", limit, async (t) => {
    const node = await serve(t, FLAGS);
    const users = [await enter(node, tokenOf("phone")), await enter(node, tokenOf("laptop"))];
    await api(node, "revoke", { id: "ann" });
    assert.deepEqual(await Promise.all(users.map(outcomeOf)), [1001, 1001]);
    await assertRevoked(node, tokenOf("phone"));
    await enter(node, tokenOf("phone", { iat: now() }));
  });

  test("a connection belongs to the session of its newest socket token", limit, async (t) => {
    const node = await serve(t, FLAGS);
    const moves = [["phone", "laptop"], [undefined, "laptop"], ["laptop", "phone"], ["laptop", undefined]];
    const users = [];
    for (const [from, to] of moves) {
      const user = await enter(node, tokenOf(from));
      assert.equal((await user.renew(tokenOf(to))).status, "ok");
      users.push(user);
    }
    // Neither a rejected renewal nor the token of a topic changes the session.
    const stayed = await enter(node, tokenOf("phone"));
    assert.equal((await stayed.renew(tokenOf("laptop", { exp: now() - 1 }))).status, "error");
    assert.equal((await stayed.join("doc:1", { token: tokenOf("laptop", { topics: { "doc:1": ["join"] } }) })).status, "ok");
    await logOut(node, "phone");
    await tell(node);
    assert.deepEqual(await Promise.all([...users, stayed].map(outcomeOf)), ["note", "note", 1001, 1001, 1001]);
  });

  test("a number is the same session as its digits", limit, async (t) => {
    const node = await serve(t, FLAGS);
    await Promise.all([logOut(node, 1), logOut(node, "2")]);
    for (const sid of [1, "1", 2, "2"]) await assertRevoked(node, tokenOf(sid));
    await enter(node, tokenOf(12));
  });

  test("an invalid session revokes nothing", limit, async (t) => {
    const node = await serve(t, FLAGS);
    const user = await enter(node, tokenOf(undefined));
    const invalid = ["", "x".repeat(1_025), 1.5, ["phone"]];
    for (const body of [
      ...invalid.map((session) => ({ id: "ann", session })),
      { session: "phone" },
      { ids: ["ann"], session: "phone" },
      { id: "ann", session: "phone", topic: INBOX },
      { id: "ann", session: "phone", topics: [INBOX] },
    ]) {
      assert.equal((await call(node, "revoke", body)).status, 400, JSON.stringify(body));
    }
    // A token may use the claim for something else, and then has no session.
    await User.connect(node, tokenOf(undefined, { sid: ["store-1"] }));
    await tell(node);
    assert.equal(await outcomeOf(user), "note");
    await logOut(node, "x".repeat(255));
    await assertRevoked(node, tokenOf("x".repeat(255)));
  });

  test("survives a crash, and reaches the other server of a state file", limit, async (t) => {
    const flags = `${FLAGS} --state ${joinPath(stateFolder(t), "state.db")}`;
    const [first, second] = await Promise.all([serve(t, flags), serve(t, flags)]);
    const [phone, laptop] = [await enter(second, tokenOf("phone")), await enter(second, tokenOf("laptop"))];
    await logOut(first, "phone");
    assert.equal(await phone.closed, 1001);
    await tell(second);
    assert.equal(await outcomeOf(laptop), "note");
    await Promise.all([first.stop(), second.stop()]);
    const third = await serve(t, flags);
    for (const sid of ["phone", undefined]) await assertRevoked(third, tokenOf(sid, { iat: now() - 600 }));
    await enter(third, tokenOf("laptop", { iat: now() - 600 }));
  });

  for (const { name, skip } of brokersFor(["nats", "redis", "postgres"])) {
    test(`reaches another node, one that was cut off, and a later one: ${name}`, { ...limit, skip }, async (t) => {
      const broker = await Broker.start(t, name);
      const relay = await FaultyProxy.start(broker.url, t);
      const start = (url = broker.url) => serve(t, `${FLAGS} --history inbox:* ${optionOf(name)} ${url}`);
      const nodes = await Promise.all([start(), start(), start(relay.reroute(broker.url))]);
      const tokens = ["phone", undefined, "laptop"].map((sid) => tokenOf(sid));
      const [, second, cutOff] = nodes;
      const [near, far] = await Promise.all([second, cutOff].map((node) => Promise.all(tokens.map((token) => enter(node, token)))));
      relay.refuse();
      await logOut(nodes[0], "phone");
      await tell(nodes[0]);
      assert.deepEqual(await Promise.all(near.map(outcomeOf)), [1001, 1001, "note"]);

      // No node is left that could repeat the logout.
      await Promise.all([nodes[0].stop(), second.stop()]);
      relay.restore();
      assert.deepEqual(await Promise.all(far.map(outcomeOf)), [1001, 1001, "note"]);

      await cutOff.stop();
      const late = await start();
      for (const token of tokens.slice(0, 2)) await assertRevoked(late, token);
      await enter(late, tokens[2]);
    });
  }

  for (const { name, skip } of brokersFor(["redis"])) {
    test(`fails while a node would ignore it: ${name}`, { ...limit, skip }, async (t) => {
      const flags = `${FLAGS} --history inbox:* ${optionOf(name)} ${(await Broker.start(t, name)).url}`;
      const [node, unable] = await Promise.all([serve(t, flags), serve(t, `${flags} --revoke-for off`)]);
      await node.untilPrints(/nodes differ in their histories/);
      const refused = await call(node, "revoke", { id: "ann", session: "phone" });
      assert.match(`${refused.status} ${await refused.text()}`, /^503 .*nothing was revoked.*cannot revoke one session/);
      const user = await enter(node, tokenOf("phone"));
      await unable.stop("SIGTERM");
      await eventually("the call succeeds", () => logOut(node, "phone"));
      assert.equal(await user.closed, 1001);
    });
  }
});
