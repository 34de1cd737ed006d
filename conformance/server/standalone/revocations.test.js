// Tests revocations of several users, and for topics.

import assert from "node:assert/strict";
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { describe, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { WebSocket } from "ws";

import { Broker, brokersFor, optionOf } from "../../kit/brokers.js";
import { answer, join, next } from "../../kit/channel.js";
import { client } from "../../kit/clients.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { eventually, limit } from "../../kit/wait.js";
import { api, call, now, serve, sign } from "./server.js";
import { User } from "./user.js";

const TOPICS = ["team:1", "team:2"];
const FLAGS = "--allow team:* --history team:*";

/** The topics of the teams from 1 to `length`. @param {number} length */
const teams = (length) => Array.from({ length }, (_, index) => `team:${index + 1}`);

/** Sends a note to both teams, in order. @param {{ url: string }} node @param {number} n */
const tell = (node, n) => api(node, "broadcast", { topics: TOPICS, event: "note", payload: { n } });

/** Connects, and joins both teams. @param {{ address: string }} node @param {string} token */
async function member(node, token) {
  const user = await User.connect(node, token);
  for (const topic of TOPICS) assert.equal((await user.join(topic)).status, "ok");
  return user;
}

/** Requests server-sent events. @param {{ url: string }} node @param {string} token */
async function stream(node, token, id = "", topics = TOPICS) {
  const query = topics.map((topic) => `topic=${topic}`).join("&");
  const { status, body } = await fetch(`${node.url}/socket/sse?${query}&token=${token}&last_event_id=${id}`);
  const lines = createInterface({ input: Readable.fromWeb(body) }).on("error", () => {})[Symbol.asyncIterator]();
  /** Reads through the note `n` of team 2. Returns the id, and the events of team 1. @param {number} n */
  async function until(n) {
    const events = [];
    for (;;) {
      const { value, done } = await lines.next();
      assert.ok(!done, "the stream has ended");
      const { topic, event, payload } = value.startsWith("data: ") ? JSON.parse(value.slice(6)) : {};
      if (topic === "team:1") events.push(`${event} ${payload.status ?? payload.reason ?? payload.state ?? payload.n}`);
      if (topic === "team:2" && payload.n === n) return { events, id: (await lines.next()).value.slice(4) };
    }
  }
  return { status, until };
}

// Each revocation waits for the next second, so the tests run side by side.
describe("revocations", { concurrency: 4 }, () => {
  test("a thousand ids share one wait, and an empty list revokes nobody", limit, async (t) => {
    const node = await serve(t, FLAGS);
    const [first, last, other] = [0, 999, 1_000].map((sub) => sign({ sub }));
    const users = [await member(node, first), await member(node, last)];
    const bystander = await member(node, other);
    for (const topic of [undefined, "team:1"]) assert.deepEqual(await api(node, "revoke", { ids: [], topic }), {});
    // A second for each id would exceed the time limit of the test.
    await api(node, "revoke", { ids: [...Array(1_000).keys()] });
    await User.connect(node, sign({ sub: 999 }));
    for (const user of users) assert.equal(await user.closed, 1001);
    for (const token of [first, last]) await assert.rejects(User.connect(node, token), /403.*token is revoked/);
    await tell(node, 1);
    await bystander.first("team:1", "note");
  });

  test("topics that are null or empty revoke nothing, and log nobody out", limit, async (t) => {
    const node = await serve(t, FLAGS);
    const token = sign({ sub: "7", iat: now() - 5 });
    const user = await member(node, token);
    for (const topics of [null, []]) assert.deepEqual(await api(node, "revoke", { id: 7, topics }), {});
    await tell(node, 1);
    for (const topic of TOPICS) await user.first(topic, "note");
    await member(node, token);
  });

  test("each pair of an id and a topic counts towards the rate", limit, async (t) => {
    const node = await serve(t, FLAGS, { WINGBEAT_API_RATE: "1/s" });
    await api(node, "revoke", { ids: [...Array(20).keys()], topics: teams(50) });
    const refused = await call(node, "kick", { id: 7, topic: "team:1" });
    assert.equal(refused.status, 429);
    assert.ok(Number(refused.headers.get("retry-after")) > 500);
  });

  test("a token that is signed right after the close is valid, or its refusal says when to retry", limit, async (t) => {
    const node = await serve(t, FLAGS);
    const old = sign({ sub: "7", iat: now() - 5 });
    const user = await User.connect(node, old);
    const ask = (/** @type {string} */ token) => fetch(`${node.url}/socket/sse?topic=team:1&token=${token}`);
    const start = Date.now();
    const revoked = api(node, "revoke", { id: "7" });
    await user.closed;
    const fresh = await ask(sign({ sub: "7" }));
    if (!fresh.ok && Date.now() - start < 3_000) {
      const { retry_after_ms } = await fresh.json();
      assert.ok(fresh.status === 403 && retry_after_ms <= 1_000, `${fresh.status} ${retry_after_ms}`);
    }
    const refused = await ask(old);
    assert.deepEqual([refused.status, await refused.json()], [403, { reason: "token is revoked", stale: "token" }]);
    await revoked;
  });

  test("a user loses one topic on WebSocket and long poll, and keeps the other", limit, async (t) => {
    const node = await serve(t, FLAGS);
    const { Socket, LongPoll } = await client("phoenix");
    for (const transport of [WebSocket, LongPoll]) {
      const socket = new Socket(`ws://${node.address}/socket`, { transport, params: { token: sign({ sub: "7" }) } });
      t.after(() => socket.disconnect());
      socket.connect();
      await join(socket, "team:1");
      const noted = next(await join(socket, "team:2"), "note");
      const heard = [];
      socket.onMessage(({ topic, event }) => topic === "phoenix" || heard.push(`${topic} ${event}`));
      await api(node, "revoke", { id: 7, topic: "team:1" });
      await tell(node, 1);
      await noted;
      assert.deepEqual(heard, ["team:1 phx_close", "team:2 note"]);
      assert.equal((await answer(socket.channel("team:1").join())).status, "error");
    }
  });

  test("a stream of server-sent events goes on without the topic, also after a reconnect", limit, async (t) => {
    const node = await serve(t, FLAGS);
    const token = sign({ sub: "7" });
    const open = await stream(node, token);
    await tell(node, 1);
    const before = await open.until(1);
    await api(node, "revoke", { id: 7, topic: "team:1" });
    await tell(node, 2);
    const after = await open.until(2);
    assert.deepEqual(after.events, ["phx_close revoked"]);
    await tell(node, 3);
    for (const { id } of [before, after]) {
      assert.deepEqual((await (await stream(node, token, id)).until(3)).events, ["phx_reply error"]);
    }
    assert.equal((await stream(node, token)).status, 403);
    assert.equal((await stream(node, token, after.id, ["team:1"])).status, 403);
    const readmitted = await stream(node, sign({ sub: "7" }), after.id);
    assert.equal((await readmitted.until(3)).events[0], "phx_reply ok");
  });

  test("a stream also goes on if the refusal comes after its response has begun", limit, async (t) => {
    const node = await serve(t, `${FLAGS} --allow hall=presence`);
    const token = sign({ sub: "7" });
    const open = await stream(node, token);
    await tell(node, 1);
    const { id } = await open.until(1);
    await api(node, "revoke", { id: 7, topic: "team:1" });
    // The status of a stream does not wait behind a list of this size.
    const info = { text: "x".repeat(4_000) };
    for (let sub = 100; sub < 125; sub++) await (await User.connect(node, sign({ sub, info }))).join("hall");
    await tell(node, 2);
    const again = await stream(node, token, id, ["hall", ...TOPICS]);
    assert.deepEqual((await again.until(2)).events, ["phx_reply error"]);
  });

  test("a fresh token of the socket does not revive the info of a join's revoked token", limit, async (t) => {
    const node = await serve(t, "--allow team:*=presence");
    const token = sign({ sub: "7", iat: now() - 5, info: { role: "admin" } });
    await api(node, "revoke", { id: 7, topic: "team:1" });
    const user = await User.connect(node, sign({ sub: "7", info: { role: "guest" } }));
    const roles = [];
    for (const topic of TOPICS) {
      await user.join(topic, { token });
      roles.push((await api(node, `presence?topic=${topic}`)).presences[7].metas[0].role);
    }
    assert.deepEqual(roles, ["guest", "admin"]);
  });

  const long = { ...limit, skip: !process.env.WINGBEAT_ALL && "needs WINGBEAT_ALL" };
  test("revocations for topics leave space for those of whole users", long, async (t) => {
    const node = await serve(t, "", { WINGBEAT_API_RATE: "off" });
    const ids = (/** @type {number} */ round) => Array.from({ length: 1_000 }, (_, n) => 1_000 * round + n);
    const revoke = (/** @type {number} */ round) => call(node, "revoke", { ids: ids(round), topic: "😀".repeat(1_000) });
    assert.ok((await Promise.all([0, 1, 2, 3].map(revoke))).every(({ ok }) => ok));
    const refused = await revoke(4);
    assert.match(`${refused.status} ${await refused.text()}`, /^503 .*18 MiB for those with a topic/);
    // These take the revocations beyond 18 MiB.
    await Promise.all([0, 1, 2, 3].map((round) => api(node, "revoke", { ids: ids(round).map((id) => `${id}`.padEnd(500)) })));
  });

  for (const { name, skip } of brokersFor(["nats", "redis", "postgres"])) {
    test(`a thousand pairs share one wait, on each node and a later one: ${name}`, { ...limit, skip }, async (t) => {
      const flags = `${FLAGS} ${optionOf(name)} ${(await Broker.start(t, name)).url}`;
      const nodes = await Promise.all([serve(t, flags), serve(t, flags)]);
      for (const [ids, topics] of [[["ann"], teams(1_000)], [["bob", "eve"], teams(500)]]) {
        const token = sign({ sub: ids.at(-1) });
        const lost = [...topics.slice(0, 20), ...topics.slice(-20)];
        const users = await Promise.all(nodes.map((node) => User.connect(node, token)));
        for (const user of users) {
          for (const topic of [...lost, "team:0"]) assert.equal((await user.join(topic)).status, "ok");
        }
        // A second for each topic would exceed the time limit of the test.
        await api(nodes[0], "revoke", { ids, topics });
        await api(nodes[0], "broadcast", { topics: [...lost, "team:0"], event: "note" });
        for (const user of users) {
          await user.first("team:0", "note");
          const heard = user.heard.map(({ topic, event }) => `${topic} ${event}`);
          assert.deepEqual(heard.toSorted(), [...lost.map((topic) => `${topic} phx_close`), "team:0 note"].toSorted());
        }
        const late = await User.connect(await serve(t, flags), token);
        for (const topic of lost) assert.equal((await late.join(topic)).status, "error");
        assert.equal((await late.join("team:0")).status, "ok");
      }
    });

    test(`a revocation outlasts --revoke-for, also while no node runs: ${name}`, { ...limit, skip }, async (t) => {
      const flags = `${FLAGS} --revoke-for 2s ${optionOf(name)} ${(await Broker.start(t, name)).url}`;
      const [thief, removed, other] = ["7", "8", "9"].map((sub) => sign({ sub, iat: now() - 600 }));
      const first = await serve(t, flags);
      await Promise.all([api(first, "revoke", { id: 7 }), api(first, "revoke", { id: 8, topic: "team:1" })]);
      await first.stop("SIGKILL");
      await pause(2_000);
      for (const signal of /** @type {const} */ (["SIGTERM", "SIGKILL"])) {
        const node = await serve(t, flags);
        await assert.rejects(User.connect(node, thief), /403.*token is revoked/);
        const user = await User.connect(node, removed);
        assert.deepEqual([(await user.join("team:1")).status, (await user.join("team:2")).status], ["error", "ok"]);
        for (const token of [other, sign({ sub: "7" })]) await member(node, token);
        await node.stop(signal);
        assert.doesNotMatch(node.output, /ERROR/);
      }
    });

    test(`a topic is lost on another node, one that was cut off, and a later one: ${name}`, { ...limit, skip }, async (t) => {
      const broker = await Broker.start(t, name);
      const relay = await FaultyProxy.start(broker.url, t);
      const start = (url = broker.url) => serve(t, `${FLAGS} ${optionOf(name)} ${url}`);
      const [first, second, cutOff] = await Promise.all([start(), start(), start(relay.reroute(broker.url))]);
      const token = sign({ sub: "7" });
      const expectRemoved = async (/** @type {User} */ user) => {
        await Promise.all([user.first("team:1", "phx_close"), user.first("team:2", "note")]);
        assert.equal((await user.join("team:1")).status, "error");
        assert.deepEqual([user.all("team:1", "note"), user.all("team:2", "phx_close")], [[], []]);
      };
      const near = [await member(first, token), await member(second, sign({ sub: "8" }))];
      const bystander = await member(cutOff, sign({ sub: "9" }));
      relay.refuse();
      await api(first, "revoke", { ids: [7, 8], topic: "team:1" });
      const far = await member(cutOff, token);
      await tell(first, 1);
      for (const user of near) await expectRemoved(user);

      // No node is left that could repeat the kick.
      await Promise.all([first.stop(), second.stop()]);
      relay.restore();
      await expectRemoved(far);
      await bystander.first("team:1", "note");

      await cutOff.stop();
      const late = await start();
      const user = await User.connect(late, token);
      assert.deepEqual([(await user.join("team:1")).status, (await user.join("team:2")).status], ["error", "ok"]);
      await member(late, sign({ sub: "7" }));
    });
  }

  for (const { name, skip } of brokersFor(["redis"])) {
    test(`no topic is revoked while a node would ignore that: ${name}`, { ...limit, skip }, async (t) => {
      const flags = `${FLAGS} ${optionOf(name)} ${(await Broker.start(t, name)).url}`;
      const [node, unable] = await Promise.all([serve(t, flags), serve(t, `${flags} --revoke-for off`)]);
      await node.untilPrints(/nodes differ in their histories/);
      const token = sign({ sub: "7" });
      const refused = await call(node, "revoke", { id: 7, topic: "team:1" });
      assert.match(`${refused.status} ${await refused.text()}`, /^503 .*nothing was revoked/);
      const user = await member(node, token);
      await unable.stop("SIGTERM");
      await eventually("the call succeeds", () => api(node, "revoke", { id: 7, topic: "team:1" }));
      await user.first("team:1", "phx_close");
    });
  }
});
