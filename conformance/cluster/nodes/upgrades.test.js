// Tests that the standalone server takes over what the last release has stored, and works beside it.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { test } from "node:test";
import { WebSocket } from "ws";

import { Broker, brokersFor, optionOf } from "../../kit/brokers.js";
import { client } from "../../kit/clients.js";
import { holdAddress } from "../../kit/port.js";
import { dump, sql } from "../../kit/postgres.js";
import { Program, variable } from "../../kit/program.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { eventually, limit } from "../../kit/wait.js";
import { cutoffOf, flood, SMALL_SHARE, spaceIn } from "../../server/standalone/cutoff.js";
import { api, call, launch, now, serve, sign, startBackend } from "../../server/standalone/server.js";
import { User } from "../../server/standalone/user.js";

const folder = process.env.WINGBEAT_EARLIER_RELEASE ?? "";
const earlier = join(folder, "wingbeat");
const NAMES = ["nats", "redis", "postgres"];

const note = (n) => ({ topic: "inbox:ann", event: "note", payload: { n } });

/** Starts a broker, and returns the functions that start a node of each release. */
async function prepare(t, name, variables = {}) {
  const broker = await Broker.start(t, name);
  const flags = `--allow inbox:{sub} --history inbox:*=5/1h/4MiB ${optionOf(name)} ${broker.url}`;
  return { startOld: () => serve(t, flags, variables, earlier), startNew: () => serve(t, flags, variables) };
}

/** Revokes a user, and returns a token from before that. */
async function revoke(node, id) {
  const token = sign({ sub: id });
  await api(node, "revoke", { id });
  return token;
}

async function fill(node, megabytes) {
  const message = JSON.stringify({ topic: "inbox:busy", event: "note", payload: { text: "x".repeat(250_000) } });
  for (let count = 0; count < 4 * megabytes; count++) await api(node, "broadcast", message);
}

/** Returns the answer to a join of Ann's inbox, with the numbers of the notes that she has missed. */
async function visit(node, request) {
  const user = await User.connect(node, sign({ sub: "ann" }));
  await user.join("inbox:ann", { phx_history: request });
  const answer = await user.first("inbox:ann", "phx_history");
  await eventually("the missed notes come", () => user.all("inbox:ann", "note").length >= answer.missed);
  user.socket.close();
  return { ...answer, numbers: user.all("inbox:ann", "note").map(({ n }) => n) };
}

async function expectKept(node, tokens, at) {
  for (const token of tokens) await assert.rejects(User.connect(node, token), /token is revoked/);
  const { state, numbers } = await visit(node, { at });
  assert.deepEqual([state, numbers], ["recovered", [1, 2]]);
}

if (!folder) test("an earlier standalone server is replaced", { skip: "needs `wingbeat` in WINGBEAT_EARLIER_RELEASE" });

/** Checks that the changelog has the upgrade step that starts with these words. @param {string} step */
function expectStep(step) {
  assert.ok(readFileSync(new URL("../../../CHANGELOG.md", import.meta.url), "utf8").includes(step), step);
}

// The deliberate breaks of a deploy. Each test is named after its upgrade step, and follows it.
for (const { skip } of folder ? brokersFor(["redis"], ["redis"]) : []) {
  const step = "If your tokens have no `iat`";
  test(`${step}, new nodes reject them until you add it or disable revocations`, { ...limit, skip }, async (t) => {
    expectStep(step);
    const undated = sign({ sub: "ann", iat: undefined });
    const { startOld, startNew } = await prepare(t, "redis");
    const [old, node] = [await startOld(), await startNew()];
    await User.connect(old, undated);
    await assert.rejects(User.connect(node, undated), /403.*iat/);
    for (const server of [old, node]) await User.connect(server, sign({ sub: "ann" }));
    const withoutRevocations = await prepare(t, "redis", { WINGBEAT_REVOKE_FOR: "off" });
    await User.connect(await withoutRevocations.startNew(), undated);
  });
}

/** Checks that a new server refuses to start. @param {Program} server @param {RegExp} message */
async function expectRefusal(server, message) {
  await server.untilPrints(message);
  assert.notEqual((await server.exited)[0], 0);
}

if (folder) {
  const chatStep = "If you run the demo chat with `wingbeat serve`";
  test(`${chatStep}, it refuses to start and names the new command`, limit, async (t) => {
    expectStep(chatStep);
    const noKey = { WINGBEAT_JWT_SECRET: undefined };
    assert.ok((await fetch((await serve(t, "", noKey, earlier)).url)).ok);
    await expectRefusal(launch(t, "", noKey), /run `wingbeat demo`/);
    const demo = await Program.start([variable("WINGBEAT_BINARY"), "demo"], { t, env: { PORT: "0" }, isQuiet: true });
    assert.ok((await fetch(demo.url)).ok);
  });

  const optionStep = "If you pass `--no-chat`";
  test(`${optionStep}, a new server refuses to start until you remove it`, limit, async (t) => {
    expectStep(optionStep);
    await serve(t, "--supabase --no-chat", {}, earlier);
    await expectRefusal(launch(t, "--supabase --no-chat"), /unexpected argument '--no-chat'/);
    await expectRefusal(launch(t, "--supabase", { WINGBEAT_NO_CHAT: "true" }), /WINGBEAT_NO_CHAT is not a setting; remove it/);
    await serve(t, "--supabase");
  });

  const portStep = "If you use `--shared-port` without a broker";
  test(`${portStep}, remove it, and stop the old server first`, limit, async (t) => {
    expectStep(portStep);
    const flags = `--allow inbox:{sub} --state off --listen ${await holdAddress()}`;
    const old = await serve(t, `${flags} --shared-port`, {}, earlier);
    await expectRefusal(launch(t, `${flags} --shared-port`), /stop the old server before you start the new one/);
    await User.connect(old, sign({ sub: "ann" }));
    await old.stop("SIGTERM");
    await User.connect(await serve(t, flags), sign({ sub: "ann" }));
  });
}

for (const { skip } of folder ? brokersFor(["postgres"], ["postgres"]) : []) {
  const step = "If your nodes have their own PostgreSQL role";
  test(`${step}, backups work once the schema's SQL has run again`, { ...limit, skip }, async (t) => {
    expectStep(step);
    const { url } = await Broker.start(t, "postgres");
    for (const statement of ["CREATE USER shop", "CREATE USER node", "CREATE DATABASE shop OWNER shop"]) await sql(url, statement);
    await sql(url, "GRANT CREATE ON DATABASE shop TO node");
    const [asNode, asShop] = ["node", "shop"].map((role) => url.replace("postgres@", `${role}@`).replace(/postgres$/, "shop"));
    const flags = `--allow inbox:{sub} --history inbox:* --postgres ${asNode}`;
    const old = await serve(t, flags, {}, earlier);
    const { at } = await visit(old, {});
    await api(old, "broadcast", note(1));
    await assert.rejects(dump(asShop), /permission denied/);

    await sql(asNode, execFileSync(variable("WINGBEAT_BINARY"), ["postgres", "schema"], { env: {}, encoding: "utf8" }));
    assert.match(await dump(asShop), /COPY wingbeat\.log/);
    const node = await serve(t, flags);
    await api(node, "broadcast", note(2));
    for (const server of [old, node]) await eventually("the node has both notes", () => expectKept(server, [], at).then(() => true));
  });
}

for (const { name, skip } of folder ? brokersFor(NAMES, NAMES) : []) {
  const step = "If you want to log out single sessions";
  test(`${step}, the call fails until the last old node has stopped: ${name}`, { ...limit, skip }, async (t) => {
    expectStep(step);
    const { startOld, startNew } = await prepare(t, name);
    const [old, node] = [await startOld(), await startNew()];
    const [phone, laptop] = ["phone", "laptop"].map((sid) => sign({ sub: "ann", sid, iat: now() - 5 }));
    const logout = { id: "ann", session: "phone" };
    const refused = await call(node, "revoke", logout);
    assert.match(`${refused.status} ${await refused.text()}`, /^503 .*nothing was revoked.*cannot revoke one session/);
    assert.equal((await call(old, "revoke", logout)).status, 400);
    for (const server of [old, node]) await User.connect(server, phone);

    await old.stop("SIGTERM");
    await eventually("the call succeeds", () => api(node, "revoke", logout));
    await assert.rejects(User.connect(node, phone), /token is revoked/);
    await User.connect(node, laptop);

    // Before a rollback, the logout is repeated without its session.
    await api(node, "revoke", { id: "ann" });
    const rolledBack = await startOld();
    await assert.rejects(User.connect(rolledBack, phone), /token is revoked/);
    await User.connect(rolledBack, sign({ sub: "ann", sid: "tablet" }));
    assert.doesNotMatch(rolledBack.output + node.output, /malformed|ERROR/);
  });
}

for (const { name, skip } of folder ? brokersFor(NAMES, NAMES) : []) {
  const release = `${basename(folder).slice(0, 8)} on ${name}`;

  test(`a node of ${release} lists a user's connections, and never warns`, { ...limit, skip }, async (t) => {
    const { startOld, startNew } = await prepare(t, name);
    const [old, node] = [await startOld(), await startNew()];
    for (const server of [old, node]) await User.connect(server, sign({ sub: "ann" }));
    await eventually("the new node knows the old one", async () => {
      const { connections, unanswered = [] } = await api(node, "user?id=ann");
      return connections.length === 2 && unanswered.length === 0;
    });
    // The old node has handled the earlier messages of the new one once it has carried out this revocation.
    const user = await User.connect(old, sign({ sub: "bob" }));
    await api(node, "revoke", { id: "bob" });
    await user.closed;
    await old.stop("SIGTERM");
    assert.doesNotMatch(old.output, /malformed/);
  });

  test(`a page without options moves between new nodes and a node of ${release}`, { ...limit, skip }, async (t) => {
    const { startOld, startNew } = await prepare(t, name);
    const [old, node] = [await startOld(), await startNew()];
    const proxy = await FaultyProxy.start(old.address, t);
    const { Socket } = await client("wingbeat");
    const socket = new Socket(`ws://${proxy.address}/socket`, { transport: WebSocket, authToken: sign({ sub: "ann" }) });
    t.after(() => socket.disconnect());
    const heard = [];
    const inbox = socket.channel("inbox:ann");
    inbox.on("note", ({ n }) => heard.push(n));
    inbox.onLoad(() => heard.push("load"));
    socket.connect();
    inbox.join();
    await eventually("the page has joined", () => heard.length === 1);
    for (const [n, next] of [node, old, node].entries()) {
      proxy.target = () => undefined;
      proxy.cut();
      await api(next, "broadcast", note(n));
      await eventually("the node has the note", async () => (await visit(next, { last: 1 })).numbers[0] === n);
      proxy.target = next.address;
      await eventually("the page is up to date", () => heard.length >= n + 2);
    }
    assert.deepEqual(heard, ["load", 0, 1, 2]);
    assert.doesNotMatch(old.output + node.output, /has none|malformed|ERROR/);
  });

  test(`a node of ${release} lists the largest presence state`, { ...limit, skip }, async (t) => {
    const { startOld, startNew } = await prepare(t, name);
    const [old, node] = [await startOld(), await startNew()];
    const topics = { "doc:1": ["presence", "send"] };
    const ann = await User.connect(node, sign({ sub: "ann", topics, info: { name: "x".repeat(4_085) } }));
    const bob = await User.connect(old, sign({ sub: "bob", topics }));
    for (const user of [ann, bob]) await user.join("doc:1");
    const state = "x".repeat(1_022);
    assert.equal((await ann.push("doc:1", "phx_presence", { state })).status, "ok");
    await bob.first("doc:1", "presence_diff", ({ joins }) => joins.ann?.metas[0].phx_state === state);
    assert.doesNotMatch(old.output, /malformed|ERROR/);
  });

  test(`a node of ${release} delivers the plain broadcasts of calls with a key unchanged`, { ...limit, skip }, async (t) => {
    const { startOld, startNew } = await prepare(t, name, { WINGBEAT_PUBLIC: "news:*" });
    const [old, node] = [await startOld(), await startNew()];
    const user = await User.connect(old, sign({ sub: "ann" }));
    await user.join("news:1");
    const message = { topic: "news:1", event: "note", payload: { text: 'é"', list: [1.5, null] } };
    await api(node, "broadcast", message, { "idempotency-key": "one" });
    await api(node, "batch", { messages: [message, { ...message, event: "end" }] }, { "idempotency-key": "two" });
    await user.first("news:1", "end");
    assert.deepEqual(user.heard, [message, message, { ...message, event: "end" }]);
    assert.doesNotMatch(old.output, /did not reach|malformed|ERROR/);
  });

  // The log holds 144 MiB, and on NATS a quarter more.
  for (const [log, megabytes] of Object.entries({ short: 0, full: 200 })) {
    test(`a ${log} log of ${release} opens whole, also after the new release has used it`, { ...limit, skip }, async (t) => {
      const { startOld, startNew } = await prepare(t, name);
      let node = await startOld();
      const { at } = await visit(node, {});
      const tokens = [await revoke(node, "early")];
      await api(node, "broadcast", note(1));
      await fill(node, megabytes);
      await api(node, "broadcast", note(2));
      for (const start of [startNew, startNew, startOld]) {
        tokens.push(await revoke(node, `user${tokens.length}`));
        await node.stop("SIGTERM");
        node = await start();
        await expectKept(node, tokens, at);
        await fill(node, megabytes / 10);
      }
    });
  }

  test(`revocations and idempotency keys cross both ways beside ${release}`, { ...limit, skip }, async (t) => {
    const { startOld, startNew } = await prepare(t, name);
    const nodes = [await startOld(), await startNew()];
    const { at } = await visit(nodes[0], {});
    const bystanders = await Promise.all(nodes.map((node) => User.connect(node, sign({ sub: "bob" }))));
    for (const user of bystanders) await user.join("inbox:bob", { phx_history: {} });
    const tokens = [];
    for (const [from, to] of [nodes, nodes.toReversed()]) {
      const n = tokens.length + 1;
      const user = await User.connect(to, sign({ sub: `user${n}` }));
      tokens.push(await revoke(from, `user${n}`));
      assert.equal(await user.closed, 1001);
      for (const node of [from, to]) await api(node, "broadcast", note(n), { "idempotency-key": `key-${n}` });
    }
    // This makes the nodes write checkpoints.
    for (const node of nodes) await fill(node, 30);
    await api(nodes[0], "broadcast", { ...note(3), topic: "inbox:bob" });
    for (const user of bystanders) {
      assert.deepEqual(await Promise.race([user.closed, user.first("inbox:bob", "note")]), { n: 3 });
      assert.ok(user.all("inbox:bob", "phx_history").every(({ state }) => state !== "gap"));
    }
    for (const node of [...nodes, await startOld(), await startNew()]) await expectKept(node, tokens, at);
  });

  test(`${release} enforces the cutoff of a new node`, { ...limit, skip }, async (t) => {
    const variables = { WINGBEAT_REVOKE_FOR: "1s", WINGBEAT_SHARED_LOG_SIZE: `${SMALL_SHARE}`, WINGBEAT_METRICS: "0" };
    const { startOld, startNew } = await prepare(t, name, { ...variables, WINGBEAT_API_RATE: "off" });
    const node = await startNew();
    const [thief, device] = ["thief", "device"].map((sub) => sign({ sub, iat: now() - 600 }));
    await api(node, "revoke", { id: "thief" });
    await flood(node, 1.1 * spaceIn(SMALL_SHARE));
    await eventually("a revocation is evicted", () => cutoffOf(node));
    const expectCutoff = async (server) => {
      await assert.rejects(User.connect(server, device), /403.*token has expired/);
      // The log may still have a copy of the evicted revocation.
      await assert.rejects(User.connect(server, thief), /403.*token (has expired|is revoked)/);
      await User.connect(server, sign({ sub: "thief" }));
      assert.doesNotMatch(server.output, /malformed|ERROR/);
    };
    await expectCutoff(node);
    await node.stop("SIGTERM");
    const old = await startOld();
    await expectCutoff(old);

    // The old node alone must keep the cutoff while the log drops all that the new node has written.
    await fill(old, (3 * SMALL_SHARE) >> 20);
    await old.stop("SIGTERM");
    for (const start of [startNew, startOld]) await expectCutoff(await start());
  });

  test(`${release} enforces a revocation for several topics`, { ...limit, skip }, async (t) => {
    const { startOld, startNew } = await prepare(t, name);
    const [old, node] = [await startOld(), await startNew()];
    const token = sign({ sub: "ann" });
    const user = await User.connect(old, token);
    assert.equal((await user.join("inbox:ann")).status, "ok");
    await api(node, "revoke", { ids: ["ann", "bob"], topics: ["inbox:all", "inbox:ann", "inbox:bob"] });
    await user.first("inbox:ann", "phx_close");
    assert.equal((await user.join("inbox:ann")).status, "error");
    const late = await User.connect(await startOld(), token);
    assert.equal((await late.join("inbox:ann")).status, "error");
  });

  test(`online reports continue through a deploy and its rollback beside ${release}`, { ...limit, skip }, async (t) => {
    const backend = await startBackend(t);
    const { startOld, startNew } = await prepare(t, name, { ...backend.variables, WINGBEAT_OFFLINE_AFTER: "1s" });
    const visitor = (node, sub) => User.connect(node, sign({ sub }));
    const reported = (event) => eventually(event, () => backend.events().includes(event));
    let node = await startOld();
    await visitor(node, "stays");
    for (const [sub, start] of [["ann", startNew], ["bob", startOld]]) {
      await visitor(node, sub);
      await reported(`user.online ${sub}`);
      const next = await start();
      await visitor(next, "stays");
      await node.stop("SIGTERM");
      await reported(`user.offline ${sub}`);
      node = next;
    }
    const expected = ["offline ann", "offline bob", "online ann", "online bob", "online stays"];
    // The next node may repeat an event that a shutdown has cancelled, with the same id.
    const byId = new Map(backend.events().map((event, at) => [backend.requests[at].headers["webhook-id"], event]));
    assert.deepEqual([...byId.values()].toSorted(), expected.map((event) => `user.${event}`));
  });
}
