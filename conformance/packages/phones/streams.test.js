// Runs each scenario with both files. The scenarios run at the same time, because several must outlast 35 s of silence.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { before, describe, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";

import { BROKERS, Broker } from "../../kit/brokers.js";
import { holdAddress } from "../../kit/port.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { limit } from "../../kit/wait.js";
import { api, now, serve, sign } from "../../server/standalone/server.js";
import { PLATFORMS } from "./builds.js";
import { Phone } from "./phone.js";

const FLAGS = "--allow news* --history news*=1000/1h";
const NEVER = new Promise(() => {});

const range = (first, last) => Array.from({ length: last - first + 1 }, (_, index) => first + index);

function send(server, numbers, { topic = "news", event = "said", text = "é🙂" } = {}) {
  return api(server, "batch", { messages: numbers.map((n) => ({ topic, event, payload: { n, text } })) });
}

async function serveBehindProxy(t, flags = FLAGS) {
  const server = await serve(t, flags);
  return { server, proxy: await FaultyProxy.start(server.address, t) };
}

/** Cuts the connection once, `offset` bytes after the start of a text. */
function cutAt(proxy, text, offset) {
  proxy.on("down", function look(chunk, connection) {
    if (!chunk.includes(text)) return;
    proxy.off("down", look);
    connection.down.cutAfter(chunk.indexOf(text) + offset);
  });
}

/** Plays a gateway that answers in the server's place. Keeps the time of each request. */
async function startGateway(t, answer) {
  const times = [];
  const server = createServer((_, response) => answer(response, times.push(performance.now())));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return { address: `127.0.0.1:${server.address().port}`, times };
}

const SILENCES = {
  async "a dead connection is replaced"(t, phone) {
    const { server, proxy } = await serveBehindProxy(t);
    await phone.join(proxy);
    proxy.forget();
    await send(server, [1]);
    await phone.expect([1]);
    assert.match(phone.errors[0], /timeout/i);
  },

  async "a request without a response is repeated"(t, phone) {
    const { proxy } = await serveBehindProxy(t);
    proxy.once("connection", (connection) => connection.silence());
    await phone.join(proxy);
    assert.match(phone.errors[0], /timeout/i);
  },

  async "a token function that hangs is called again"(t, phone) {
    phone.token = (call) => (call === 1 ? NEVER : sign({ sub: "7" }));
    await phone.join(await serve(t, FLAGS));
    assert.match(phone.errors[0], /timeout/i);
  },

  async "a large message may take longer than the limit of silence"(t, phone) {
    const { server, proxy } = await serveBehindProxy(t);
    await phone.join(proxy);
    proxy.slow(1_000, "down");
    await send(server, [1], { text: "x".repeat(38_000) });
    await phone.expect([1]);
    assert.deepEqual(phone.errors, []);
  },

  async "keep-alives keep a quiet stream open, and are not delivered"(t, phone) {
    const { server, proxy } = await serveBehindProxy(t);
    let keepAlives = 0;
    proxy.on("down", (chunk) => {
      if (chunk.includes("event: phx_stream")) keepAlives += 1;
    });
    await phone.join(proxy);
    for (const count of [1, 2, 3]) await phone.until("gets a keep-alive", () => keepAlives >= count);
    await send(server, [1]);
    await phone.expect([1]);
    assert.deepEqual(phone.reports, ["token", "gap", "message", "message"]);
  },
};

const MESSAGES = {
  async "1,000 messages come once and in order, through expiries, a restart and a killed node"(t, phone) {
    const { skip } = BROKERS.find(({ name }) => name === "redis");
    if (skip) return t.skip(skip);
    const redis = await Broker.start(t, "redis");
    const addresses = [await holdAddress(), await holdAddress()];
    const startNode = (i) => serve(t, `--listen ${addresses[i]} ${FLAGS} --redis ${redis.url}`, { PORT: undefined });
    const nodes = await Promise.all([0, 1].map(startNode));
    const proxy = await FaultyProxy.start(addresses[0], t);
    const expiries = () => phone.messages.filter(({ payload }) => payload.reason === "token_expired").length;
    let sent = 0;
    /** Sends messages one by one during the fault, and then a batch. */
    async function round(node, fault) {
      const first = sent + 1;
      sent += 200;
      const sending = async () => {
        for (const n of range(first, first + 99)) await send(node, [n]);
      };
      await Promise.all([sending(), fault()]);
      await send(node, range(first + 100, sent));
      await phone.expect(range(1, sent));
    }

    phone.token = () => sign({ sub: "7", exp: now() + (expiries() < 3 ? 3 : 3_600) });
    await phone.join(proxy);
    for (const count of [1, 2, 3]) {
      await round(nodes[1], () => phone.until("sees its token expire", () => expiries() >= count));
    }
    const { tokenCalls } = phone;
    await round(nodes[1], async () => {
      await nodes[0].stop("SIGTERM");
      nodes[0] = await startNode(0);
    });
    proxy.target = addresses[1];
    await round(nodes[1], () => nodes[0].stop("SIGKILL"));
    assert.equal(sent, 1_000);
    assert.deepEqual(phone.gaps, ["news"], "only the first start loads the data");
    assert.equal(phone.tokenCalls, tokenCalls, "a valid token outlasts its node");
  },

  async "a topic whose history has overflowed reports a gap"(t, phone) {
    const { server, proxy } = await serveBehindProxy(t, "--allow news* --history news*=2/1h");
    await phone.join(proxy, { topics: ["news:a", "news:b"] });
    await phone.until("joins both topics", () => phone.joins === 2);
    proxy.refuse();
    await send(server, [1, 2, 3], { topic: "news:a" });
    await send(server, [4], { topic: "news:b" });
    proxy.restore();
    await phone.expect([4]);
    await phone.until("reports the gap", () => phone.gaps.length > 2);
    assert.deepEqual(phone.gaps, ["news:a", "news:b", "news:a"]);
  },

  async "the first start loads the data, even if the stream is cut before phx_history"(t, phone) {
    const { server, proxy } = await serveBehindProxy(t);
    cutAt(proxy, "phx_history", 0);
    phone.start(proxy);
    await phone.until("joins again", () => phone.joins === 2);
    await send(server, [1]);
    await phone.expect([1]);
    assert.deepEqual(phone.gaps, ["news"]);
  },

  async "half an event is not delivered, and does not move the id"(t, phone) {
    const { server, proxy } = await serveBehindProxy(t);
    await phone.join(proxy);
    // Within a character, within the id, and before the empty line.
    const cuts = [["🙂", 2], ["}}\nid: ", 12], ["\n\n", 1]];
    for (const [index, [text, offset]] of cuts.entries()) {
      await send(server, [2 * index + 1]);
      await phone.expect(range(1, 2 * index + 1));
      cutAt(proxy, text, offset);
      await send(server, [2 * index + 2]);
      await phone.until("joins again", () => phone.joins === index + 2);
      await phone.expect(range(1, 2 * index + 2));
    }
    assert.deepEqual(phone.gaps, ["news"]);
  },

  async "topics, split characters and large messages arrive unchanged"(t, phone) {
    const { server, proxy } = await serveBehindProxy(t);
    const topic = "news:a+b &topic=%41#é🙂";
    const texts = ["🙂é\u2028\r\n\ndata: ".repeat(20), "🙂é€".repeat(50_000)];
    await phone.join(proxy, { topics: [topic] });
    proxy.slow(350, "down");
    for (const [index, text] of texts.entries()) {
      await send(server, [index + 1], { topic, text });
      await phone.expect(range(1, index + 1));
      assert.deepEqual(phone.messages.at(-1), { topic, event: "said", payload: { n: index + 1, text } });
      proxy.restore();
    }
  },

  async "a callback that throws is reported, and affects no other message"(t, phone) {
    const { server, proxy } = await serveBehindProxy(t);
    await phone.join(proxy);
    await send(server, [1, 2], { event: "throw" });
    await phone.until("reports both errors", () => phone.errors.length === 2);
    for (const error of phone.errors) assert.match(error, /the callback has failed/);
    assert.equal(phone.joins, 1);
    proxy.cut();
    await send(server, [3]);
    await phone.expect([1, 2, 3]);
  },

  async "a line without an end does not fill the memory"(t, phone) {
    phone.start(await startGateway(t, (response) => response.write(`data: ${"x".repeat(17 << 20)}`)));
    await phone.until("gives up", () => phone.errors.length > 0);
    assert.match(phone.errors[0], /16777216/);
  },
};

const RETRIES = {
  async "a token that fails, is malformed or is refused is replaced, and is in no error"(t, phone) {
    const tokens = [null, `${sign({ sub: "7" })}\né`, sign({ sub: "7" }, "another secret"), sign({ sub: "7" })];
    phone.token = (call) => tokens[call - 1];
    await phone.join(await serve(t, FLAGS));
    assert.match(phone.errors.join("\n"), /^.*backend is down\n.*visible ASCII.*\n.*got 403$/);
    assert.doesNotMatch(phone.errors.join(), /eyJ/);
  },

  async "a revoked token is replaced without being tried again"(t, phone) {
    const server = await serve(t, FLAGS);
    await phone.join(server);
    const revoked = api(server, "revoke", { id: "7" });
    phone.token = () => revoked.then(() => sign({ sub: "7" }));
    await revoked;
    await send(server, [1]);
    await phone.until("joins again", () => phone.joins === 2);
    await phone.expect([1]);
    assert.equal(phone.tokenCalls, 2);
    assert.equal(phone.errors.length, 1);
  },

  async "a topic that was revoked during an outage returns with the next connection"(t, phone) {
    const { server, proxy } = await serveBehindProxy(t);
    await phone.join(proxy, { topics: ["news:a", "news:b"] });
    await phone.until("joins both topics", () => phone.joins === 2);
    proxy.refuse();
    await phone.until("loses its stream", () => phone.errors.length > 0);
    await api(server, "revoke", { id: "7", topic: "news:b" });
    await send(server, [1], { topic: "news:b" });
    proxy.restore();
    await phone.until("is refused one topic", () => phone.joins === 4);
    assert.equal(phone.tokenCalls, 1);
    proxy.cut();
    await phone.until("joins again", () => phone.joins === 6);
    assert.equal(phone.tokenCalls, 2);
    await phone.expect([1]);
  },

  async "delays are random"(t, phone) {
    // Each `retry` resets the backoff, so all delays after a 502 have the same range.
    const gateway = await startGateway(t, (response, count) => {
      if (count % 2) response.end("retry: 1\n\n");
      else response.writeHead(502).end();
    });
    phone.start(gateway);
    await phone.until("has waited 16 times", () => gateway.times.length > 32);
    const delays = range(1, 16).map((n) => gateway.times[2 * n] - gateway.times[2 * n - 1]);
    // With a range of 1 s, this fails by chance in less than one of a million runs.
    assert.ok(Math.max(...delays) - Math.min(...delays) > 300, `expected different delays, got ${delays}`);
  },

  async "an empty token follows a public topic, and the URL keeps its query"(t, phone) {
    const server = await serve(t, "--public news --history news");
    await send(server, [1, 2, 3]);
    phone.token = () => "";
    phone.start(server, { url: `${server.url}/socket/sse?last=2` });
    await phone.expect([2, 3]);
  },

  async "delays double, and the server's retry replaces them"(t, phone) {
    const gateway = await startGateway(t, (response, count) => {
      if (count === 1) response.end("retry: 5000\n\n");
      else response.writeHead(502).end("<h1>Bad Gateway</h1>");
    });
    phone.start(gateway);
    await phone.until("tries five times", () => gateway.times.length >= 5);
    for (const [index, least] of [5_000, 1_000, 2_000, 4_000].entries()) {
      const delay = gateway.times[index + 1] - gateway.times[index];
      assert.ok(delay > least - 10, `expected a delay of at least ${least} ms, got ${delay}`);
    }
    assert.match(phone.errors[1], /got 502/);
    assert.equal(phone.tokenCalls, 1);
  },
};

const TEAM = { sub: "7", topics: { "team:1": ["join"] } };

/** Joins the topics with a token that allows `team:1`. */
async function joinTeam(t, phone, topics) {
  const server = await serve(t, `${FLAGS} --history team:*`);
  phone.token = () => sign(TEAM);
  await phone.join(server, { topics });
  await phone.until("joins all topics", () => phone.joins === topics.length);
  return server;
}

async function expectEnd(phone) {
  await phone.until("gives up", () => /removed the client from all topics/.test(phone.errors.at(-1)));
  await phone.ends();
}

const REMOVALS = {
  async "a revoked topic returns with one fresh token, and misses nothing"(t, phone) {
    const server = await joinTeam(t, phone, ["news", "team:1"]);
    await api(server, "revoke", { id: "7", topic: "team:1" });
    await send(server, [1], { topic: "team:1" });
    await phone.expect([1]);
    assert.equal(phone.tokenCalls, 2);
    assert.ok(phone.messages.some(({ event, payload }) => event === "phx_close" && payload.reason === "revoked"));
  },

  async "the only topic returns, even if the first fresh token is revoked, too"(t, phone) {
    const server = await joinTeam(t, phone, ["team:1"]);
    const old = sign(TEAM);
    phone.token = (call) => (call === 2 ? old : sign(TEAM));
    await api(server, "revoke", { id: "7", topic: "team:1" });
    await send(server, [1], { topic: "team:1" });
    await phone.expect([1]);
    assert.equal(phone.tokenCalls, 3);
  },

  async "the stream goes on without a topic that the next token doesn't allow"(t, phone) {
    const server = await joinTeam(t, phone, ["news", "team:1"]);
    phone.token = () => sign({ sub: "7" });
    await api(server, "revoke", { id: "7", topic: "team:1" });
    await phone.until("is refused one topic", () => phone.joins === 4);
    await send(server, [1]);
    await phone.expect([1]);
    assert.deepEqual([phone.tokenCalls, phone.errors.length], [2, 1]);
  },

  async "a fixed token is given up for a revoked topic"(t, phone) {
    const server = await joinTeam(t, phone, ["news", "team:1"]);
    const fixed = sign(TEAM);
    phone.token = () => fixed;
    await api(server, "revoke", { id: "7", topic: "team:1" });
    const refusals = () => phone.messages.filter(({ payload }) => payload.status === "error").length;
    await phone.until("is refused three times", () => refusals() === 3);
    await send(server, [1]);
    await phone.expect([1]);
    assert.deepEqual([phone.tokenCalls, phone.errors.length], [4, 3]);
  },

  async "a fixed token ends the stream if its only topic is revoked"(t, phone) {
    const server = await joinTeam(t, phone, ["team:1"]);
    const fixed = sign(TEAM);
    phone.token = () => fixed;
    await api(server, "revoke", { id: "7", topic: "team:1" });
    await expectEnd(phone);
    assert.equal(phone.tokenCalls, 4);
  },

  async "a kick is final, and the last one ends the stream"(t, phone) {
    const { server, proxy } = await serveBehindProxy(t);
    await phone.join(proxy, { topics: ["news:a", "news:b"] });
    await phone.until("joins both topics", () => phone.joins === 2);
    await api(server, "kick", { id: "7", topic: "news:a" });
    await phone.until("is kicked", () => phone.messages.some(({ event }) => event === "phx_close"));
    proxy.cut();
    await phone.until("joins again", () => phone.joins >= 3);
    await api(server, "kick", { id: "7", topic: "news:b" });
    await expectEnd(phone);
    assert.equal(phone.joins, 3);
  },
};

const STOPS = {
  async "a stop in a callback ends the delivery, and a new process resumes there"(t, phone, { command }) {
    const server = await serve(t, FLAGS);
    await phone.join(server);
    const events = ["said", "stop", "said", "said"];
    const messages = events.map((event, index) => ({ topic: "news", event, payload: { n: index + 1 } }));
    await api(server, "batch", { messages });
    await phone.until("stops", () => phone.lastId);
    await phone.exit();
    assert.deepEqual(phone.numbers, [1, 2]);
    const restarted = new Phone(t, command);
    restarted.start(server, { lastId: phone.lastId });
    await restarted.expect([3, 4]);
    assert.deepEqual(restarted.gaps, []);
  },

  async "stops and starts during a burst lose and double nothing"(t, phone) {
    const server = await serve(t, FLAGS);
    await phone.join(server);
    for (let sent = 0; sent < 1_000; sent += 100) {
      await Promise.all([send(server, range(sent + 1, sent + 100)), phone.stop()]);
      const { joins } = phone;
      phone.start(server, { lastId: phone.lastId });
      await phone.until("joins again", () => phone.joins > joins);
    }
    await phone.expect(range(1, 1_000));
    await phone.stop();
    await phone.exit();
  },

  async "a stop at any step of connecting leaves nothing behind"(t, phone) {
    const server = await serve(t, FLAGS);
    for (const milliseconds of range(0, 30)) {
      phone.start(server);
      await pause(milliseconds);
      await phone.stop();
    }
    await phone.exit();
    assert.deepEqual(phone.errors, []);
  },

  async "a stop closes the connection"(t, phone) {
    const { proxy } = await serveBehindProxy(t);
    const connected = once(proxy, "connection");
    await phone.join(proxy);
    const [{ client }] = await connected;
    await phone.stop();
    await phone.until("closes its connection", () => client.readableEnded || client.destroyed);
    await phone.exit();
  },

  async "a stop ends the wait for a token"(_, phone) {
    phone.token = () => NEVER;
    phone.start({ address: await holdAddress() });
    await phone.until("asks for a token", () => phone.tokenCalls === 1);
    await phone.stop();
    await phone.exit();
  },

  async "a stop ends the wait for a response"(t, phone) {
    const gateway = await startGateway(t, () => {});
    phone.start(gateway);
    await phone.until("sends its request", () => gateway.times.length === 1);
    await phone.stop();
    await phone.exit();
  },

  async "a stop ends a TLS handshake"(t, phone, { name }) {
    if (name === "Dart") return t.skip("dart:io cannot cancel a TLS handshake");
    const proxy = await FaultyProxy.start(() => undefined, t);
    proxy.silence();
    phone.start(proxy, { url: `https://${proxy.address}/socket/sse` });
    await phone.until("begins the handshake", () => proxy.sentBytes > 0);
    await phone.stop();
    await phone.exit();
  },

  async "a stop ends the delay before a retry"(t, phone) {
    phone.start(await startGateway(t, (response) => response.end("retry: 600000\n\n")));
    await phone.until("loses its stream", () => phone.errors.length === 1);
    await phone.stop();
    await phone.exit();
  },
};

for (const { name, build, skip } of PLATFORMS) {
  describe(name, { skip, concurrency: 10 }, () => {
    let command;
    before(async () => {
      command = await build();
    });
    for (const [rule, scenario] of Object.entries({ ...SILENCES, ...MESSAGES, ...RETRIES, ...REMOVALS, ...STOPS })) {
      test(rule, limit, (t) => scenario(t, new Phone(t, command), { name, command }));
    }
  });
}
