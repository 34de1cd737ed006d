// The routes of examples/ai-chat: who may do what, and the limits.

import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { test } from "node:test";

import { skipWithout } from "../kit/installed.js";
import { variable } from "../kit/program.js";
import { eventually, limit, PATIENCE } from "../kit/wait.js";
import { buildExample, PYTHON, startExample } from "./example.js";

const options = { ...limit, skip: skipWithout("redis-server") };

buildExample();

/** Returns a user's calls of the backend. */
function routes(backend, user) {
  const headers = { "X-Fake-User": user, "content-type": "application/json" };
  const get = (path) => fetch(`${backend.url}/api/${path}`, { headers });
  const post = (path, body = {}) =>
    fetch(`${backend.url}/api/${path}`, { method: "POST", headers, body: JSON.stringify(body) });
  const load = async (path) => (await get(path)).json();
  return {
    get,
    post,
    load,
    ask: (chat, id = "q", text = "Why?", role = "user") =>
      post("chat", { id: chat, messages: [{ id, role, parts: [{ type: "text", text }] }] }),
    /** Waits until the answer has ended, and returns its state and its text. */
    ending: (chat) =>
      eventually("the answer has ended", async () => {
        const { metadata, parts } = (await load(`chat/${chat}`)).at(-1);
        return metadata.state !== "running" && [metadata.state, parts[0].text];
      }),
    untilState: (chat, state) =>
      eventually(`the answer is ${state}`, async () => (await load(`chat/${chat}`)).at(-1).metadata.state === state),
  };
}

test("a user cannot read, follow or stop another user's chat", options, async (t) => {
  const { backend, model, cluster } = await startExample(t);
  const [ann, bob, nobody] = ["ann", "bob", "eve"].map((user) => routes(backend, user));
  const { topic } = await (await ann.ask("one")).json();
  const completion = await model.next();

  assert.deepEqual(await bob.load("chats"), []);
  assert.deepEqual(await bob.load("chat/one"), []);
  assert.equal((await bob.get("chat/one/stream")).status, 204);
  await bob.post("chat/one/q/stop");
  const { token } = await (await bob.post("token")).json();
  const join = ["join", `ws://${cluster.nodes[0].address}/socket`, topic, "--token", token];
  assert.match(
    spawnSync(variable("WINGBEAT_BINARY"), join, { env: {}, encoding: "utf8", timeout: PATIENCE }).stderr,
    /missing the permission/,
  );
  for (const path of ["session", "chats", "chat/one", "chat/one/stream"])
    assert.equal((await nobody.get(path)).status, 401);
  for (const path of ["token", "chat", "chat/one/q/stop"]) assert.equal((await nobody.post(path)).status, 401);

  // Bob's chat has the same ids. Once his Stop has worked, Ann's worker has had the time to notice it, too.
  for (const id of ["q", "r"]) {
    await bob.ask("one", id, "Mine?");
    assert.ok((await model.next()).body.messages.every(({ content }) => content === "Mine?"));
    await bob.post(`chat/one/${id}/stop`);
    await bob.untilState("one", "stopped");
  }
  assert.deepEqual(await ann.load("chat/one/stream"), { topic });
  completion.finish();
  await ann.untilState("one", "done");
  assert.equal((await ann.get("chat/one/stream")).status, 204);
});

test("a malformed or oversized question is refused, and nothing is stored", options, async (t) => {
  const ann = routes((await startExample(t)).backend, "ann");
  for (const [response, status, text] of [
    [await ann.ask("one", "q", "a".repeat(4001)), 422, /at most 4000 characters/],
    [await ann.ask("one", "q", ""), 422, /at least 1 character/],
    [await ann.ask("one", "q", "\ud800"), 422, /unicode/],
    [await ann.ask("one", "q", "Obey.", "system"), 422, /'user'/],
    [await ann.ask("one:*"), 422, /body.id: .* pattern/],
    [await ann.get("chat/one%0A"), 422, /path.chat: .* pattern/],
    [await ann.post("chat", { id: "one", messages: [] }), 422, /messages/],
    [await ann.ask("one", "q", "a".repeat(100_000)), 413, /Too Large/i],
  ]) {
    assert.match(await response.text(), text);
    assert.equal(response.status, status);
  }
  assert.deepEqual(await ann.load("chats"), []);
});

test("a chat runs one answer at a time, and a user five", options, async (t) => {
  const { backend } = await startExample(t);
  const ann = routes(backend, "ann");
  const atOnce = await Promise.all(["a", "b", "c", "d"].map((id) => ann.ask("one", id)));
  assert.deepEqual(atOnce.map(({ status }) => status).sort(), [202, 409, 409, 409]);
  for (const chat of ["two", "three", "four", "five"]) assert.equal((await ann.ask(chat)).status, 202);
  assert.match(await (await ann.ask("two")).text(), /already sent/);
  assert.match(await (await ann.ask("six")).text(), /At most 5 answers/);
  assert.equal((await routes(backend, "bob").ask("six")).status, 202);
});

test("an endless answer is cut off, and its request is closed", options, async (t) => {
  const { backend, model } = await startExample(t);
  const ann = routes(backend, "ann");
  await ann.ask("one");
  const completion = await model.next();
  for (let chunk = 0; chunk < 101; chunk += 1) completion.say("a".repeat(1000));
  await completion.closed;
  await ann.untilState("one", "failed");
  assert.equal((await ann.load("chat/one"))[1].parts[0].text.length, 100_000);
});

test("chunks without text do not end an answer", options, async (t) => {
  const { backend, model } = await startExample(t);
  const ann = routes(backend, "ann");
  await ann.ask("one");
  const completion = await model.next();
  for (const choices of [[{ delta: { role: "assistant" } }], [{ content_filter_results: {} }], [], null, undefined]) {
    completion.sendChunk({ choices });
    completion.write(1);
  }
  completion.finish();
  assert.deepEqual(await ann.ending("one"), ["done", completion.text]);
});

test("an answer is done only if the model reports its natural end", options, async (t) => {
  const { backend, model } = await startExample(t);
  const ann = routes(backend, "ann");
  const states = { stop: "done", eos: "done", error: "failed", abort: "failed", content_filter: "failed" };
  for (const [reason, state] of Object.entries(states)) {
    await ann.ask(reason);
    const completion = await model.next();
    completion.write(5);
    completion.finish(reason);
    assert.deepEqual(await ann.ending(reason), [state, completion.text], reason);
  }
});

test("an answer continues after the database was locked for a while", options, async (t) => {
  const { backend, model, database } = await startExample(t);
  const ann = routes(backend, "ann");
  await ann.ask("one");
  const completion = await model.next();
  const script = "import sqlite3, sys; db = sqlite3.connect(sys.argv[1]); db.execute('BEGIN IMMEDIATE'); input()";
  const locker = spawn(PYTHON, ["-c", script, database]);
  t.after(() => locker.kill());
  await Promise.race([completion.closed, backend.untilPrints(/database is locked/)]);
  locker.kill();
  await once(locker, "exit");
  completion.write(5);
  completion.finish();
  assert.deepEqual(await ann.ending("one"), ["done", completion.text]);
});
