// The routes of examples/ai-chat: who may do what, and the limits.

import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { test } from "node:test";

import { skipWithout } from "../kit/installed.js";
import { variable } from "../kit/program.js";
import { eventually, limit, PATIENCE } from "../kit/wait.js";
import { User } from "../standalone/user.js";
import { buildExample, EXAMPLE, PYTHON, startExample } from "./example.js";

const options = { ...limit, skip: skipWithout("redis-server") };

buildExample();

/** Logs a user in, and returns their calls of the backend. `shown` is the user that the tab claims to show. */
async function routes(backend, user, shown = user) {
  const headers = { "x-user": shown, "content-type": "application/json", cookie: "" };
  const get = (path) => fetch(`${backend.url}/api/${path}`, { headers });
  const post = (path, body = {}) => fetch(`${backend.url}/api/${path}`, { method: "POST", headers, body: JSON.stringify(body) });
  const load = async (path) => (await get(path)).json();
  headers.cookie = (await post("login", { user })).headers.get("set-cookie")?.split(";")[0] ?? "";
  return {
    get,
    post,
    load,
    cookie: headers.cookie,
    ask: (chat, id = "q", text = "Why?") => post("chat", { chat, id, text }),
    /** Waits until the answer is stored, and returns its reason or else its end, and its text. */
    ending: (chat) =>
      eventually("the answer has ended", async () => {
        const { metadata, parts } = (await load(`chat/${chat}`)).at(-1);
        return metadata.ending && [metadata.ending.reason ?? metadata.ending.end, parts[0]?.text ?? ""];
      }),
  };
}

async function withAnn(t, env = {}) {
  const example = await startExample(t, { env: () => env });
  return { ...example, ann: await routes(example.backend, "ann") };
}

test("a user cannot read, follow or stop another user's chat", options, async (t) => {
  const { ann, backend, model, cluster } = await withAnn(t);
  const bob = await routes(backend, "bob");
  await ann.ask("one");
  const completion = await model.next();
  const ticket = await ann.load("chat/one/stream");

  assert.deepEqual(await bob.load("chats"), []);
  assert.deepEqual(await bob.load("chat/one"), []);
  assert.equal((await bob.get("chat/one/stream")).status, 204);
  await bob.post("chat/one/stop");
  const { token } = await (await bob.post("token")).json();
  const join = ["join", `ws://${cluster.nodes[0].address}/socket`, ticket.topic, "--token", token];
  const { stderr } = spawnSync(variable("WINGBEAT_BINARY"), join, { env: {}, encoding: "utf8", timeout: PATIENCE });
  assert.match(stderr, /missing the permission/);

  await bob.post("logout");
  for (const caller of [bob, await routes(backend, "eve"), await routes(backend, "ann", "bob"), await routes(backend, "ann", "")]) {
    for (const path of ["chats", "chat/one", "chat/one/stream"]) assert.equal((await caller.get(path)).status, 401);
    for (const path of ["token", "chat", "decision", "chat/one/stop", "logout"]) assert.equal((await caller.post(path)).status, 401);
  }

  assert.deepEqual(await ann.load("chat/one/stream"), ticket);
  completion.write(5);
  completion.finish();
  assert.deepEqual(await ann.ending("one"), ["ok", completion.text]);
});

test("a logout revokes the tokens of one session, which do not contain its cookie", options, async (t) => {
  const { backend, cluster } = await startExample(t);
  const laptop = await routes(backend, "ann");
  const phone = await routes(backend, "ann");
  const { token: laptopToken } = await (await laptop.post("token")).json();
  const { token: phoneToken } = await (await phone.post("token")).json();
  const { sid } = JSON.parse(Buffer.from(laptopToken.split(".")[1], "base64url"));
  assert.ok(!laptop.cookie.includes(sid));

  assert.equal((await laptop.post("logout")).status, 204);
  await assert.rejects(User.connect(cluster.nodes[0], laptopToken), /403/);
  (await User.connect(cluster.nodes[0], phoneToken)).socket.close();
});

test("a malformed or oversized question is rejected, and nothing is stored", options, async (t) => {
  const { ann } = await withAnn(t);
  for (const [response, status] of [
    [await ann.ask("one", "q", "a".repeat(4001)), 422],
    [await ann.ask("one", "q", ""), 422],
    [await ann.ask("one", "q", "\ud800"), 422],
    [await ann.ask("one:*"), 422],
    [await ann.get("chat/one%0A"), 422],
    [await ann.post("decision", { chat: "one", id: "call", approved: true }), 409],
    [await ann.ask("one", "q", "a".repeat(100_000)), 413],
  ]) {
    assert.equal(response.status, status, await response.text());
  }
  assert.deepEqual(await ann.load("chats"), []);
});

test("each user has a rate limit, and the list has all chats within it", options, async (t) => {
  const { ann, backend, model } = await withAnn(t, { MAX_ANSWERS_PER_MINUTE: "102" });
  model.respond = (completion) => [completion.write(1), completion.finish()];
  for (let chat = 0; chat < 101; chat += 1) assert.equal((await ann.ask(`${chat}`)).status, 204);
  assert.equal((await ann.ask("0")).status, 204);
  const atOnce = await Promise.all(["a", "b", "c", "d"].map((chat) => ann.ask(chat)));
  assert.deepEqual(atOnce.map(({ status }) => status).sort(), [204, 409, 409, 409]);
  assert.equal((await ann.load("chats")).length, 102);
  assert.equal((await (await routes(backend, "bob")).ask("a")).status, 204);
});

test("copies of a question get one answer, and the next question waits for its end", options, async (t) => {
  const { ann, model } = await withAnn(t);
  const statuses = (...ids) => Promise.all(ids.map(async (id) => (await ann.ask("one", id, id)).status));
  assert.deepEqual(await statuses("a", "a", "a"), [204, 204, 204]);
  const first = await model.next();
  assert.deepEqual(await statuses("b", "a"), [429, 204]);
  first.say("Yes");
  first.finish();
  assert.deepEqual(await ann.ending("one"), ["ok", "Yes"]);
  await eventually("the answer has ended", async () => (await ann.get("chat/one/stream")).status === 204);

  for (const id of ["a", "b", "a"]) assert.deepEqual(await statuses(id), [204]);
  assert.deepEqual((await model.next()).body.messages.map(({ content }) => content), ["a", "Yes", "b"]);
  assert.equal((await ann.load("chat/one")).length, 4);
});

test("a retry gets the answer to a question that a backend stored just before it died", options, async (t) => {
  const { ann, model, env } = await withAnn(t);
  execFileSync(PYTHON, ["-c", 'from backend import store; store.add_question("ann", "one", "q", "Why?", False)'], { cwd: EXAMPLE, env });
  model.respond = (completion) => [completion.say("Yes"), completion.finish()];
  await ann.ask("one");
  assert.deepEqual(await ann.ending("one"), ["ok", "Yes"]);
  assert.equal((await ann.load("chat/one")).length, 2);
});

test("the model gets a question that was stopped before its first word, but none that it has failed on", options, async (t) => {
  const { ann, model } = await withAnn(t);
  const ask = async (text) => {
    await eventually("the chat takes the question", async () => (await ann.ask("one", text, text)).ok);
    return model.next();
  };
  (await ask("filtered")).finish("content_filter");
  await ask("stopped");
  await ann.post("chat/one/stop");
  const { messages } = (await ask("last")).body;
  assert.deepEqual(messages.map(({ role, content }) => `${role}: ${content}`), ["user: stopped", "assistant: (interrupted)", "user: last"]);
});

test("a tool runs only after one approval, which a failed request does not use up", options, async (t) => {
  const { ann, model, cluster } = await withAnn(t);
  await ann.ask("one");
  (await model.next()).rename("New");
  await ann.ending("one");
  const before = await ann.load("chat/one");
  const decide = (id = before[1].parts[0].approval.id) => ann.post("decision", { chat: "one", id, approved: true });
  assert.equal((await decide("other")).status, 409);
  cluster.forApi.refuse();
  assert.equal((await decide()).status, 503);
  cluster.forApi.restore();
  assert.deepEqual((await ann.load("chat/one"))[1].parts[0].state, "approval-requested");
  assert.deepEqual(await ann.load("chats"), [{ id: "one", title: "Why?" }]);

  assert.deepEqual((await Promise.all([decide(), decide()])).map(({ status }) => status).sort(), [202, 409]);
  await model.next();
  assert.deepEqual(await ann.load("chats"), [{ id: "one", title: "New" }]);
});

test("an answer is complete only if the model reports its natural end, and has said something", options, async (t) => {
  const { ann, model } = await withAnn(t);
  const finishWith = (reason) => (completion) => [completion.say("a"), completion.finish(reason)];
  const deltas = (...all) => (completion) => [all.map((delta) => completion.sendDelta(delta)), completion.finish()];
  const withoutText = [[{ delta: { role: "assistant" } }], [{ content_filter_results: {} }], [], null, undefined];
  const cases = [
    [["ok", "a"], finishWith("eos")],
    [["model", "a"], finishWith("abort")],
    [["empty", " "], deltas({ content: " " })],
    [["ok", "I can't."], deltas({ refusal: "I " }, { refusal: "can't." })],
    [["ok", "🦋\ufffd"], deltas({ content: "\ud83e" }, { content: "\udd8b" }, { content: "\ud83e" })],
    [["ok", "a"], (completion) => [withoutText.map((choices) => completion.sendChunk({ choices })), finishWith("stop")(completion)]],
    [["length", "a".repeat(100_000)], (completion) => [completion.say("a".repeat(100_000)), completion.say("b")]],
  ];
  for (const [chat, [ending, respond]] of cases.entries()) {
    await ann.ask(`${chat}`);
    const completion = await model.next();
    respond(completion);
    assert.deepEqual(await ann.ending(chat), ending);
    await completion.closed;
  }
});

test("a model that hangs times out, with or without keep-alive messages", options, async (t) => {
  const { ann, model } = await withAnn(t, { MODEL_TIMEOUT: "0.5" });
  for (const [chat, respond] of [() => {}, (completion) => completion.hang()].entries()) {
    model.respond = respond;
    await ann.ask(`${chat}`);
    assert.deepEqual(await ann.ending(chat), ["timeout", ""]);
  }
});

test("a worker that saves late does not overwrite a complete answer", options, async (t) => {
  const { ann, model, env } = await withAnn(t);
  await ann.ask("one");
  const { answer } = await ann.load("chat/one/stream");
  const completion = await model.next();
  completion.write(5);
  completion.finish();
  await ann.ending("one");
  const script = `import sys; from backend import store
store.save_answer("ann", "one", {"id": "q", "parts": []}, sys.argv[1], {"end": "failed", "reason": "error"})`;
  execFileSync(PYTHON, ["-c", script, answer], { cwd: EXAMPLE, env });
  assert.deepEqual(await ann.ending("one"), ["ok", completion.text]);
});
