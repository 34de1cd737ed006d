// `resumableFetch` with tickets: attempts, endings and answers that continue others.

import assert from "node:assert/strict";
import { beforeEach, test } from "node:test";
import { resumableFetch } from "../stream.js";
import { latest } from "./fake.js";
import {
  A, acceptJoin, B, broadcast, C, joined, pass, quietSocket, read, reconnect, replay, resetClock, SECOND, ticketOf, TOPIC, URL, writer,
} from "./fake_answers.js";

beforeEach(resetClock);

const POST = { method: "POST" };
const OK = { end: "ok" };
const [a, b, c, retry] = [writer(A), writer(B), writer(C), writer(A, SECOND)];

/** @param {{text: string, outcome: string}} answer */
const result = ({ text, outcome }) => [text, outcome];

test("a ticket waits for its own answer while the node still shows the previous one", async () => {
  const answer = await read(undefined, POST, ticketOf(B));
  await replay("new", { answer: A }, a(0, "old", OK));
  assert.deepEqual(result(answer), ["", "open"]);
  await broadcast({ answer: B }, b(0, "new", OK));
  assert.deepEqual(result(answer), ["new", "whole"]);
});

test("a failure has its reason, and follows the text so far", async () => {
  const response = await resumableFetch(quietSocket(), ticketOf(A))(URL);
  await replay("new", a(0, "half"), a(1, "", { end: "failed", reason: "quota" }));
  const reader = /** @type {ReadableStream} */ (response.body).getReader();
  assert.equal(`${Buffer.from((await reader.read()).value)}`, "half");
  await assert.rejects(reader.read(), { name: "Error", code: "failed", reason: "quota", message: "The answer couldn't be completed." });
});

test("a Stop is an AbortError, before the first piece, during the text and in the worker's last piece", async () => {
  const stop = { answer: A, end: "stopped", reason: "user" };
  for (const pieces of [[stop], [a(0, "x"), stop, a(1, "y", OK)], [a(0, "x", { end: "stopped", reason: "user" })]]) {
    const answer = await joined(undefined, POST, ticketOf(A));
    await broadcast({ answer: A }, ...pieces);
    assert.deepEqual([answer.name, answer.outcome, answer.reason], ["AbortError", "stopped", "user"]);
    assert.equal(answer.text, pieces[0] === stop ? "" : "x");
  }
});

test("a Stop after the end, or of another answer, changes nothing", async () => {
  const answer = await read(undefined, {}, ticketOf(B));
  await replay("new", b(0, "x"), { answer: A, end: "stopped" }, b(1, "y", OK), { answer: B, end: "stopped" });
  assert.deepEqual(result(answer), ["xy", "whole"]);
});

test("of two questions, the higher one wins in either order of arrival", async () => {
  for (const pieces of [[a(0, "a"), b(0, "b"), a(1, "a", OK)], [b(0, "b"), a(0, "a"), a(1, "a", OK)]]) {
    const lower = await joined(undefined, POST, ticketOf(A));
    const higher = await read(lower.socket, POST, ticketOf(B));
    await broadcast(...pieces, b(1, "b", OK));
    assert.equal(lower.outcome, "superseded");
    assert.deepEqual(result(higher), ["bb", "whole"]);
  }
});

test("a retry fails a body that has text of the earlier attempt, with a ticket or a plain topic", async () => {
  for (const id of [A, undefined]) {
    const answer = await joined(undefined, POST, id && ticketOf(id));
    await broadcast({ ...a(0, "one"), answer: id }, { ...retry(0, "two"), answer: id }, { ...retry(1, "two", OK), answer: id });
    assert.deepEqual(result(answer), ["one", "superseded"]);
  }
});

test("a body without text follows a retry", async () => {
  const answer = await joined(undefined, POST, ticketOf(A));
  await broadcast(a(0, ""), retry(0, "two", OK));
  assert.deepEqual(result(answer), ["two", "whole"]);
});

test("a reload skips to the highest attempt in the history, even past a failure and other events", async () => {
  for (const end of [undefined, "failed"]) {
    const answer = await read(undefined, {}, ticketOf(A));
    await acceptJoin({ state: "new", at: "@0", missed: 5 });
    await broadcast(a(0, "one"), a(1, "one", { end }), { piece: "knight" });
    latest().say(null, "@4", TOPIC, "renamed", {});
    latest().say(null, null, TOPIC, "presence_diff", {});
    assert.deepEqual(result(answer), ["", "open"]);
    await broadcast(retry(0, "two"));
    assert.deepEqual(result(answer), ["two", "open"]);
  }
});

test("a replay that a lost connection interrupts counts only once it is finished", async () => {
  const answer = await read(undefined, {}, ticketOf(A));
  await acceptJoin({ state: "new", at: "@0", missed: 2 });
  await broadcast(a(0, "one", { end: "failed" }));
  await reconnect();
  await replay("recovered", retry(0, "two", OK));
  assert.deepEqual(result(answer), ["two", "whole"]);
});

test("a reload gets the complete answer, whatever a later attempt has sent", async () => {
  for (const end of [undefined, "ok", "failed", "stopped"]) {
    const answer = await read(undefined, {}, ticketOf(A));
    await replay("new", a(0, "one", OK), retry(0, "two"), retry(1, "two", { end }));
    assert.deepEqual(result(answer), ["one", "whole"]);
  }
});

test("a question that removes the rest of a replay from the history ends that replay", async () => {
  const answer = await read(undefined, POST, ticketOf(B));
  await acceptJoin({ state: "new", at: "@0", missed: 1000 });
  await broadcast(a(0, "old"), { answer: B }, b(0, "new", OK));
  assert.deepEqual(result(answer), ["new", "whole"]);
});

test("a zombie adds no text and keeps no answer alive, even if its first piece comes last", async () => {
  const answer = await joined(undefined, POST, ticketOf(A));
  await broadcast(retry(0, "two"));
  await pass(59_999);
  await broadcast(a(0, "one"), a(1, "one", OK));
  assert.deepEqual(result(answer), ["two", "open"]);
  await pass(1);
  assert.deepEqual([answer.outcome, answer.reason], ["silent", "lost"]);
});

test("a resume begins with the answers that this one continues, and a question gets only the new text", async () => {
  const socket = quietSocket();
  const resumed = await read(socket, {}, ticketOf(C));
  const asked = await read(socket, POST, ticketOf(C));
  const history = [a(0, "x"), retry(0, "a", OK), { answer: B, continues: A }, b(0, "b", { continues: A, ...OK })];
  await replay("new", ...history, { answer: C, continues: B });
  assert.equal(resumed.text, "");
  await broadcast(c(0, "c", { continues: B }), c(1, "c", OK));
  assert.deepEqual(result(resumed), ["abcc", "whole"]);
  assert.deepEqual(result(asked), ["cc", "whole"]);
});

test("the ask that continues an answer may overtake that answer's last piece", async () => {
  const answer = await read(undefined, {}, ticketOf(B));
  await replay("new", a(0, "a"), { answer: B, continues: A }, b(0, "b", { continues: A }));
  await broadcast(a(1, "a", OK), b(1, "b", OK));
  assert.deepEqual(result(answer), ["aabb", "whole"]);
});

/** @type {Record<string, [continues: string, ...earlier: object[]]>} */
const BROKEN_LINKS = {
  "has expired": ["0".repeat(20)],
  "has lost its start": [A, a(1, "a", OK)],
  "has failed": [A, a(0, "a", { end: "failed" })],
  "is the answer itself": [B],
};
for (const [name, [continues, ...earlier]] of Object.entries(BROKEN_LINKS)) {
  test(`a resume gets no text if the answer to continue ${name}`, async () => {
    const answer = await read(undefined, {}, ticketOf(B));
    await replay("new", ...earlier, b(0, "b", { continues }));
    assert.deepEqual(result(answer), ["", "open"]);
    await broadcast(b(1, "b", OK));
    assert.deepEqual(result(answer), ["", "incomplete"]);
  });
}

test("after a lone node's restart, an open tab continues, and a reloaded one waits for the end", async () => {
  const open = await joined(undefined, POST, ticketOf(A));
  await broadcast(a(0, "x"));
  await reconnect();
  await replay("gap");
  await broadcast(a(1, "y", OK));
  assert.deepEqual(result(open), ["xy", "whole"]);

  const reloaded = await read(undefined, {}, ticketOf(A));
  await replay("new", a(1, "y"));
  assert.deepEqual(result(reloaded), ["", "open"]);
  await broadcast(a(2, "z", OK));
  assert.deepEqual(result(reloaded), ["", "incomplete"]);
});
