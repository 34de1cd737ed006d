// `resumableFetch` with the histories of the standalone server. The tests play the worker, and broadcast its pieces.

import assert from "node:assert/strict";
import { test } from "node:test";
import { WebSocket } from "ws";

import { resumableFetch } from "../../../js/stream.js";
import { LongPoll, Socket } from "../../../js/wingbeat.js";
import { socketMaker } from "../../kit/channel.js";
import { holdAddress } from "../../kit/port.js";
import { eventually, limit } from "../../kit/wait.js";
import { api, serve, sign } from "../../server/standalone/server.js";

const TOPIC = "answer:7:a";
const ALLOW = "--allow answer:{sub}:*";
const makeSocket = socketMaker(Socket, WebSocket);

const range = (from, to) => Array.from({ length: to - from }, (_, index) => from + index);
const textOf = (count) => range(0, count).map((n) => `${n}ü `).join("");

/** Sends the pieces `from` up to `to`, which is excluded. */
async function send(server, from, to, end) {
  const piece = (n) => ({ n, text: `${n}ü `, end: n === to - 1 ? end : undefined });
  const messages = range(from, to).map((n) => ({ topic: TOPIC, event: "piece", payload: piece(n) }));
  while (messages.length) await api(server, "batch", { messages: messages.splice(0, 1000) });
}

function connect(server, options) {
  const socket = makeSocket(`ws://${server.address}/socket`, { authToken: () => sign({ sub: "7" }), ...options });
  socket.connect();
  return socket;
}

/** Reads an answer. `text` grows, and `whole` is a promise of the final text. */
function read(socket, { topic = TOPIC, silenceMs } = {}) {
  const fetch = async () => Response.json({ topic }, { status: 202 });
  const answer = { text: "", has: (count) => eventually(`${count} pieces come`, () => answer.text === textOf(count)) };
  answer.whole = resumableFetch(socket, { fetch, silenceMs })("/chat").then(async ({ body }) => {
    for await (const text of body.pipeThrough(new TextDecoderStream())) answer.text += text;
    return answer.text;
  });
  // A test may expect the error only later.
  answer.whole.catch(() => {});
  return answer;
}

/** Checks the error's code, and the details in its cause. */
async function failsWith({ whole }, code, details) {
  await assert.rejects(whole, { code });
  await whole.catch(({ cause }) => assert.match(cause.message, details));
}

const disconnect = (socket) => new Promise((resolve) => socket.disconnect(resolve));
const untilJoined = (socket) => eventually("the page joins", () => socket.channels[0]?.history.at);

for (const [name, transport] of Object.entries({ WebSocket, LongPoll })) {
  const start = async (t, history) => {
    const server = await serve(t, `${ALLOW} --history answer:*=${history}`);
    return { server, socket: connect(server, { transport }) };
  };

  test(`a page gets the whole of a long answer before, during and after its run, over ${name}`, limit, async (t) => {
    const { server, socket } = await start(t, "10000/15m");
    const early = read(socket);
    await untilJoined(socket);
    await send(server, 0, 2500);
    const reloaded = read(connect(server, { transport }));
    await send(server, 2400, 5000, "ok");
    const late = read(connect(server, { transport }));
    for (const { whole } of [early, reloaded, late]) assert.equal(await whole, textOf(5000));
  });

  test(`resumes at once and one after another share a socket, over ${name}`, limit, async (t) => {
    const { server, socket } = await start(t, "100/15m");
    await send(server, 0, 10);
    const answers = [read(socket), read(socket)];
    await answers[0].has(10);
    answers.push(read(socket));
    await send(server, 10, 20, "ok");
    for (const { whole } of answers) assert.equal(await whole, textOf(20));
    assert.equal(await read(socket).whole, textOf(20));
    await eventually("the page has left the topic", () => !socket.channels.length);
  });

  test(`a worker that dies is silent, over ${name}`, limit, async (t) => {
    const { server, socket } = await start(t, "100/15m");
    await send(server, 0, 3);
    await assert.rejects(read(socket, { silenceMs: 200 }).whole, { code: "silent" });
  });
}

test("a page that has followed the start needs no history of it, but a later one does", limit, async (t) => {
  const server = await serve(t, `${ALLOW} --history answer:*=10/15m/1MiB`);
  const socket = connect(server);
  const early = read(socket);
  await untilJoined(socket);
  const text = "x".repeat(32 * 1024);
  const write = (n, end) => api(server, "broadcast", { topic: TOPIC, event: "piece", payload: { n, text, end } });
  for (const n of range(0, 40)) await write(n);
  const resumed = read(socket);
  const reloaded = read(connect(server));
  await write(40, "ok");
  for (const { whole } of [early, resumed]) assert.equal(await whole, text.repeat(41));
  await failsWith(reloaded, "incomplete", /piece 0 is missing/);
  assert.equal(reloaded.text, "");
});

test("a page that was away recovers more pieces than the history's message limit", limit, async (t) => {
  const server = await serve(t, `${ALLOW} --history answer:*=10/15m`);
  const socket = connect(server);
  const answer = read(socket);
  await send(server, 0, 5);
  await answer.has(5);
  await disconnect(socket);
  await send(server, 5, 50, "ok");
  socket.connect();
  assert.equal(await answer.whole, textOf(50));
});

test("a crash loses the history, but not the answer of a page that has all earlier pieces", limit, async (t) => {
  const flags = `${ALLOW} --history answer:* --listen ${await holdAddress()}`;
  const old = await serve(t, flags, { PORT: undefined });
  const socket = connect(old);
  const answer = read(socket);
  await send(old, 0, 5);
  await answer.has(5);
  await disconnect(socket);
  await old.stop();
  await send(await serve(t, flags, { PORT: undefined }), 5, 10, "ok");
  socket.connect();
  assert.equal(await answer.whole, textOf(10));
});

test("an answer whose history has expired is silent, and not empty", limit, async (t) => {
  const server = await serve(t, `${ALLOW} --history answer:*=100/1s`);
  await send(server, 0, 3, "ok");
  const socket = connect(server);
  const error = await eventually("the history expires", () =>
    read(socket, { silenceMs: 200 }).whole.then((text) => assert.equal(text, textOf(3)), (error) => error),
  );
  assert.equal(error.code, "silent");
  assert.match(error.cause.message, /history has expired/);
});

test("a topic without a history fails at once, and the error names the option", limit, async (t) => {
  await failsWith(read(connect(await serve(t, ALLOW))), "no_history", /--history/);
});

test("another user's topic is rejected", limit, async (t) => {
  const socket = connect(await serve(t, `${ALLOW} --history answer:*`));
  await failsWith(read(socket, { topic: "answer:8:a" }), "refused", /answer:8:a.*rejected the join/);
});

for (const route of ["kick", "revoke"]) {
  test(`/api/${route} for the topic fails the answer`, limit, async (t) => {
    const server = await serve(t, `${ALLOW} --history answer:*`);
    const socket = connect(server, { authToken: sign({ sub: "7" }) });
    const answer = read(socket);
    await untilJoined(socket);
    await api(server, route, { id: "7", topic: TOPIC });
    await assert.rejects(answer.whole, { code: "refused" });
  });
}

test("an answer goes on after a revocation if the page gets a new token", limit, async (t) => {
  const server = await serve(t, `${ALLOW} --history answer:*`);
  const answer = read(connect(server));
  await send(server, 0, 5);
  await answer.has(5);
  await api(server, "revoke", { id: "7" });
  await send(server, 5, 10, "ok");
  assert.equal(await answer.whole, textOf(10));
});
