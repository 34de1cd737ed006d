// Tests the two tools that tell why one user has missed a message: `GET /api/user`, and the log of the users.

import assert from "node:assert/strict";
import { once } from "node:events";
import { get } from "node:http";
import { describe, test } from "node:test";

import { Broker, brokersFor, optionOf } from "../../kit/brokers.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { eventually, limit } from "../../kit/wait.js";
import { api, call, now, serve, sign } from "./server.js";
import { User } from "./user.js";
import { TRANSPORTS } from "./visitors.js";

const TARGET = "wingbeat_channels::users";
const OTHER_SECRET = "another-secret-that-also-has-32-bytes";

/**
 * Starts a node, and keeps its log.
 * @param {import("node:test").TestContext} t
 */
async function start(t, flags = "", RUST_LOG = `info,${TARGET}=debug`) {
  const server = await serve(t, `--allow inbox:{sub} --allow news:* ${flags}`, { RUST_LOG, WINGBEAT_LOG_FORMAT: "json" });
  /** @type {any[]} */
  const lines = [];
  server.on("stderr", (/** @type {string} */ line) => line.startsWith("{") && lines.push(JSON.parse(line)));
  /** The lines about a user, such as `left a topic: kicked`. @param {string | undefined} id */
  const story = (id) =>
    lines
      .filter(({ target, socket_id }) => target === TARGET && socket_id === id)
      .map(({ message, reason }) => (reason ? `${message}: ${reason}` : message));
  /** Waits until a user's story has a line that begins with `start`. @param {string | undefined} id @param {string} start */
  const until = (id, start) => eventually(`the log has "${start}" for ${id}`, () => story(id).some((line) => line.startsWith(start)));
  return Object.assign(server, { lines, story, untilStory: until });
}

/** @typedef {Awaited<ReturnType<typeof start>>} Node */

/** @param {{ url: string }} node @param {string} id */
const ask = (node, id) => api(node, `user?${new URLSearchParams({ id })}`);

/** Sends large messages to user 7 until `isDone` holds. @param {Node} node @param {() => unknown} isDone */
async function flood(node, isDone) {
  const message = JSON.stringify({ topic: "inbox:7", event: "note", payload: { text: "x".repeat(200_000) } });
  while (!(await isDone())) await api(node, "broadcast", message);
}

test("the API and the log tell apart five users who have missed a message", limit, async (t) => {
  const node = await start(t, "--idle-timeout 4s");
  const network = await FaultyProxy.start(node.url, t);
  const connect = async (/** @type {string} */ sub, claims = {}, server = { address: node.address }) => {
    const user = await User.connect(server, sign({ sub, ...claims }));
    const heartbeats = setInterval(() => user.push("phoenix", "heartbeat"), 200);
    t.after(() => clearInterval(heartbeats));
    return user;
  };
  await connect("idle");
  await (await connect("refused")).join("team:1");
  await (await connect("expired", { exp: now() + 3 })).join("news:1");
  await (await connect("offline", {}, network)).join("news:1");
  network.silence();
  for (const id of ["expired", "offline"]) await node.untilStory(id, "disconnected");
  await api(node, "broadcast", { topic: "news:1", event: "note" });
  // A closing connection counts as a member until the server stops waiting for its client.
  await eventually("the topic has no members", async () => (await api(node, "topic?topic=news:1")).members === 0);

  for (const [id, topics, lastLine] of /** @type {const} */ ([
    ["absent", [], undefined],
    ["idle", [[]], "connected"],
    ["refused", [[]], "refused a join: missing the permission join in team:1: none of the client's patterns matches"],
    ["expired", [], "disconnected: token expired"],
    ["offline", [], "disconnected: heartbeat timeout"],
  ])) {
    const { connections } = await ask(node, id);
    assert.deepEqual([connections.map((/** @type {any} */ it) => it.topics), node.story(id).at(-1)], [topics, lastLine], id);
  }
});

/**
 * What happens to user 7, who has joined `inbox:7`, and the lines that follow `joined a topic`. `only` lists the
 * transports on which it can happen, and `sse` or `longpoll` has the lines for that transport if they differ.
 * @type {Record<string, { act?: (node: Node, visitor: any) => unknown, lines: string[], sse?: string[],
 *   longpoll?: string[], only?: string[], flags?: string, lifetime?: number }>}
 */
const ENDINGS = {
  "an expiry": { lifetime: 4, lines: ["disconnected: token expired"] },
  "a logout": { act: (node) => api(node, "disconnect", { id: "7" }), lines: ["disconnected: logout"] },
  "a revocation": { act: (node) => api(node, "revoke", { id: "7" }), lines: ["disconnected: token revoked"] },
  "a kick": {
    act: (node) => api(node, "kick", { id: "7", topic: "inbox:7" }),
    lines: ["left a topic: kicked"],
    sse: ["left a topic: kicked", "disconnected: a topic was refused or has ended"],
  },
  "a revocation for the topic": {
    act: (node) => api(node, "revoke", { id: "7", topic: "inbox:7" }),
    lines: ["left a topic: token revoked"],
    sse: ["left a topic: token revoked", "disconnected: a topic was refused or has ended"],
  },
  "a slow reader": {
    act(node, visitor) {
      visitor.stopReading();
      return flood(node, () => node.story("7").length > 2);
    },
    lines: ["disconnected: slow reader"],
  },
  "a shutdown": { act: (node) => node.stop("SIGTERM"), lines: ["disconnected: shutdown"] },
  "a client that vanishes": {
    act: (_, visitor) => visitor.vanish(),
    lines: ["disconnected: connection lost"],
    longpoll: ["disconnected: poll timeout"],
  },
  "a silent client": { only: ["websocket"], flags: "--idle-timeout 2s", lines: ["disconnected: heartbeat timeout"] },
  "the client's close": { only: ["websocket"], act: (_, visitor) => visitor.close(), lines: ["disconnected: closed by the client"] },
  "a leave": {
    only: ["websocket", "longpoll"],
    act: (_, visitor) => visitor.send("inbox:7", "phx_leave"),
    lines: ["left a topic: left by the client"],
  },
  "a second join": {
    only: ["websocket", "longpoll"],
    act: (_, visitor) => visitor.send("inbox:7", "phx_join"),
    lines: ["left a topic: duplicate join", "joined a topic"],
  },
  "too many topics": {
    only: ["websocket", "longpoll"],
    flags: "--max-channels 1",
    act: (_, visitor) => visitor.send("news:1", "phx_join"),
    lines: ["refused a join: too many channels joined"],
  },
  "a renewal": {
    only: ["websocket", "longpoll"],
    act: (_, visitor) => visitor.send("phoenix", "reauth", { auth_query: `token=${sign({ sub: "7" })}` }),
    lines: ["renewed a token"],
  },
  "a forged renewal": {
    only: ["websocket", "longpoll"],
    act: (_, visitor) => visitor.send("phoenix", "reauth", { auth_query: `token=${sign({ sub: "8" }, OTHER_SECRET)}` }),
    lines: ["refused a renewal: token is invalid"],
  },
  "a channel's renewal with an expired token": {
    only: ["websocket", "longpoll"],
    act: (_, visitor) => visitor.send("inbox:7", "reauth", { token: sign({ sub: "7", exp: now() - 600 }) }),
    lines: ["refused a renewal: token has expired"],
  },
  "a flood of pushes": {
    only: ["websocket", "longpoll"],
    act: (node, visitor) =>
      eventually("the server closes the connection", async () => {
        await Promise.all(Array.from({ length: 500 }, () => visitor.send("inbox:7", "typing")));
        return node.story("7").length > 2;
      }),
    lines: ["disconnected: rate limited"],
  },
};

for (const [transport, visit] of Object.entries(TRANSPORTS)) {
  describe(transport, { concurrency: 4 }, () => {
    for (const [name, ending] of Object.entries(ENDINGS)) {
      if (ending.only && !ending.only.includes(transport)) continue;
      test(`the log gives the reason for ${name}`, limit, async (t) => {
        const node = await start(t, ending.flags, "debug");
        const visitor = await visit(node, sign({ sub: "7", exp: now() + (ending.lifetime ?? 600) }), "inbox:7");
        await node.untilStory("7", "joined");
        await ending.act?.(node, visitor);
        const expected = ["connected", "joined a topic", ...(ending[/** @type {"sse"} */ (transport)] ?? ending.lines)];
        await eventually("the lines come", () => node.story("7").length >= expected.length);
        assert.deepEqual(node.story("7"), expected);

        // The transport writes its own line later. No line about the connection may lack the id.
        visitor.vanish();
        await node.stop("SIGTERM");
        await node.untilPrints(/a connection closed/);
        const { connection } = node.lines.find(({ target }) => target === TARGET);
        const lines = node.lines.filter((line) => line.connection === connection || line.target.endsWith("fed_response") || /exceeded a limit|JWT: the token('s| expired)/.test(line.message));
        for (const line of lines) assert.equal(line.socket_id, "7", JSON.stringify(line));
        const story = node.lines.filter(({ target }) => target === TARGET);
        for (const line of story) assert.equal(line.transport, transport);
        assert.equal(story.filter(({ message }) => message === "disconnected").length, 1);
        assert.doesNotMatch(JSON.stringify(story), /eyJ|own words|xxx/);
      });
    }

    test("a refusal names the user only if the signature is valid", limit, async (t) => {
      const node = await start(t);
      const revoked = sign({ sub: "revoked" });
      await api(node, "revoke", { id: "revoked" });
      for (const token of [
        sign({ sub: "forged" }, OTHER_SECRET),
        sign({ sub: "forged", exp: now() - 600 }, OTHER_SECRET),
        sign({ sub: "expired", exp: now() - 600 }),
        sign({ sub: "odd", topics: 5 }),
        sign({ sub: "early", nbf: now() + 600 }),
        sign({ sub: "foreign", aud: "shop" }),
        revoked,
      ]) {
        await visit(node, token, "news:1").catch(String);
      }
      await node.untilStory("revoked", "refused a connection: token is revoked");
      assert.deepEqual(node.story(undefined), Array(2).fill("refused a connection: token is invalid"));
      assert.deepEqual(node.story("expired"), ["refused a connection: token has expired"]);
      assert.match(node.story("odd").join(), /^refused a connection: .*topics/);
      assert.match(node.story("early").join(), /^refused a connection: the token's nbf is \d+ s ahead/);
      assert.match(node.story("foreign").join(), /^refused a connection: the token has the wrong audience/);
      assert.doesNotMatch(JSON.stringify(node.lines), /forged|eyJ/);
    });

    test("a refused join has its reason, and is no lost connection", limit, async (t) => {
      const node = await start(t, "", "debug");
      await visit(node, sign({ sub: "7" }), "inbox:8");
      await node.untilStory("7", transport === "sse" ? "disconnected" : "refused a join");
      const [, refusal, ...rest] = node.story("7");
      assert.match(refusal ?? "", /^refused a join: missing the permission join in inbox:8/);
      assert.deepEqual(rest, transport === "sse" ? ["disconnected: a topic was refused or has ended"] : []);
      if (transport === "sse") assert.match(await node.untilPrints(/.*a handshake was refused.*/), /"socket_id":"7"/);
    });

    test("a token in a topic is masked, and an id is not", limit, async (t) => {
      const node = await start(t);
      const token = sign({ sub: "7" });
      const id = crypto.randomUUID();
      for (const [sub, topic, shown] of /** @type {const} */ ([
        ["joins", `news:${token}`, "news:[FILTERED]"],
        ["refused", `team:${token}`, "team:[FILTERED]"],
        ["query", "news:1?token=opaque", "news:1?token=[FILTERED]"],
        ["id", `news:${id}`, `news:${id}`],
      ])) {
        await visit(node, sign({ sub }), topic);
        const line = await eventually("the join is logged", () => node.lines.find((it) => it.socket_id === sub && it.topic));
        assert.equal(line.topic, shown);
      }
      assert.doesNotMatch(JSON.stringify(node.lines), /eyJ|opaque/);
    });

    test("the API describes a connection, and the bytes that wait for it", limit, async (t) => {
      const node = await start(t);
      const before = now();
      const exp = now() + 600;
      const visitor = await visit(node, sign({ sub: "7", exp }), "inbox:7");
      await visit(node, sign({ sub: "8" }), "inbox:8");
      await node.untilStory("7", "joined");
      const { connections, ...rest } = await ask(node, "7");
      const [{ node: name, connected_at, waiting_bytes }] = connections;
      assert.deepEqual(connections, [{ node: name, transport, connected_at, expires_at: exp, waiting_bytes, topics: ["inbox:7"] }]);
      assert.deepEqual(rest, {});
      assert.ok(before <= connected_at && connected_at <= now(), `${connected_at}`);
      visitor.stopReading();
      await flood(node, async () => (await ask(node, "7")).connections[0].waiting_bytes > 100_000);
    });
  });
}

test("a client cannot forge a line, or make it long", limit, async (t) => {
  const node = await serve(t, "--allow news:*", { RUST_LOG: `off,${TARGET}=debug` });
  const user = await User.connect(node, sign({ sub: 'a"b' }));
  await user.join(`x\nDEBUG forged\u001b${"y".repeat(5_000)}`);
  const line = await node.untilPrints(/.*refused a join.*/);
  assert.match(line, /socket_id="a\\"b" topic="x\\nDEBUG forged\\u\{1b\}y+" reason="topic or join_ref too long"/);
  assert.ok(line.length < 600, line);
});

test("an upgrade that a proxy has spoilt is a refusal of its user", limit, async (t) => {
  const node = await start(t);
  const [response] = await once(get(`${node.url}/socket/websocket?vsn=2.0.0&token=${sign({ sub: "7" })}`), "response");
  assert.equal(response.resume().statusCode, 400);
  await node.untilStory("7", "refused a connection: invalid WebSocket handshake");
});

test("the API needs an id, and shows the expiry of the newest token", limit, async (t) => {
  const node = await start(t);
  for (const query of ["", "id=", "id[]=7", `id=${"7".repeat(2_000)}`]) assert.equal((await call(node, `user?${query}`)).status, 400, query);
  assert.equal((await call(node, "user", { id: "7" })).status, 405);
  assert.equal((await fetch(`${node.url}/api/user?id=7`)).status, 401);
  const user = await User.connect(node, sign({ sub: "7" }));
  const exp = now() + 5_000;
  await user.renew(sign({ sub: "7", exp }));
  assert.equal((await ask(node, "7")).connections[0].expires_at, exp);
  // The members of a topic are not the sockets with the same id.
  await user.join("news:1");
  assert.deepEqual(await ask(node, "news:1"), { connections: [] });
});

for (const { name, skip } of brokersFor(["nats"])) {
  test(`the API asks all nodes, limits its answer, and names a silent node: ${name}`, { ...limit, skip }, async (t) => {
    const broker = await Broker.start(t, name);
    const relay = await FaultyProxy.start(broker.url, t);
    const first = await start(t, `${optionOf(name)} ${broker.url}`);
    const second = await start(t, `${optionOf(name)} ${relay.reroute(broker.url)}`);
    for (const node of [first, second]) await User.connect(node, sign({ sub: "7" }));
    await eventually("both nodes answer", async () => (await ask(first, "7")).connections.length === 2);
    const { connections, ...rest } = await ask(second, "7");
    assert.deepEqual([new Set(connections.map((/** @type {any} */ it) => it.node)).size, rest], [2, {}]);
    const names = await Promise.all([first, second].map((node) => node.untilPrints(/this node joins its cluster.*"node":"([^"]+)"/)));
    assert.deepEqual(connections.map((/** @type {any} */ it) => it.node).sort(), names.sort());

    for (const node of [second, second, second, second, first]) {
      const user = await User.connect(node, sign({ sub: "many" }));
      await Promise.all(Array.from({ length: 90 }, (_, index) => user.join(`news:${index}:${'"'.repeat(450)}`)));
    }
    const body = await (await call(first, "user?id=many")).text();
    assert.ok(200_000 < body.length && body.length <= 256 << 10, `${body.length} bytes`);
    assert.deepEqual(Object.keys(JSON.parse(body)), ["connections", "truncated"]);

    await api(first, "revoke", { id: "7" });
    for (const node of [first, second]) await node.untilStory("7", "disconnected");
    for (const node of [first, second]) assert.equal(node.story("7").at(-1), "disconnected: token revoked");

    relay.refuse();
    assert.equal((await ask(first, "7")).unanswered.length, 1);
  });
}
