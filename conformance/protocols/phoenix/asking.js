// The tests of `suite.js` for questions of the server. The reference app asks `question` while it handles the push `ask`.

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";

import { answer, join, next } from "../../kit/channel.js";
import { limit } from "../../kit/wait.js";

const guide = await readFile(new URL("../../../docs/guide/sending.md", import.meta.url), "utf8");
const block = guide.split("```").find((block) => block.includes("export function answerQuestions")) ?? "";
/** The code that users of npm `phoenix` copy from the guide. */
const { answerQuestions } = await import(`data:text/javascript,${encodeURIComponent(block.replace(/^js/, ""))}`);

/**
 * Answers with the method of our client, or else as the guide says.
 * @param {import("../../kit/clients.js").Library} channel
 * @param {(payload: any) => unknown} question
 */
function answerWith(channel, question) {
  if (channel.answer) channel.answer("question", question);
  else answerQuestions(channel, { question });
}

/** @param {{ connect: () => import("../../kit/clients.js").Library }} run */
export function asking(run) {
  test("answers questions that handle_in awaits, while pushes wait in the mailbox", limit, async () => {
    const channel = await join(run.connect(), "room:asked");
    answerWith(channel, async ({ n }) => ({ doubled: 2 * n }));
    const pushes = [1, 2, 3].flatMap((n) => [channel.push("ask", { n }), channel.push("echo", { n })]);
    const expected = [1, 2, 3].flatMap((n) => [{ answer: { doubled: 2 * n } }, { n }]);
    assert.deepEqual(await Promise.all(pushes.map(answer)), expected.map((response) => ({ status: "ok", response })));
  });

  test("answers with one `on` and one `push`, and gets a reply to the answer", limit, async () => {
    const channel = await join(run.connect(), "room:asked-by-hand");
    const [question, asked] = [next(channel, "phx_ask"), answer(channel.push("ask", { text: "Delete?" }))];
    const { id, ...rest } = await question;
    assert.deepEqual(rest, { event: "question", payload: { text: "Delete?" } });
    assert.deepEqual(await answer(channel.push("phx_answer", { id, status: "ok", response: true })), { status: "ok", response: {} });
    assert.deepEqual(await asked, { status: "ok", response: { answer: true } });
  });

  test("answers with an error if its handler fails", limit, async () => {
    const channel = await join(run.connect(), "room:asked-in-vain");
    answerWith(channel, () => Promise.reject(new Error("no")));
    const response = { reason: "the client answered the question with an error" };
    assert.deepEqual(await answer(channel.push("ask", {})), { status: "error", response });
  });

  test("answers with an error if the answer is not JSON", limit, async () => {
    const channel = await join(run.connect(), "room:asked-for-a-bigint");
    answerWith(channel, async () => 1n);
    const response = { reason: "the client answered the question with an error" };
    assert.deepEqual(await answer(channel.push("ask", {})), { status: "error", response });
  });

  test("a slow handler does not answer the question of a later connection", limit, async () => {
    const socket = run.connect();
    const channel = await join(socket, "room:asked-twice");
    /** @type {((response: string) => void)[]} */
    const waiting = [];
    await new Promise((asked) => {
      answerWith(channel, async ({ isOld }) => {
        if (isOld) return new Promise((resolve) => asked(waiting.push(resolve)));
        waiting[0]?.("old");
        await setImmediate();
        return "new";
      });
      channel.push("ask", { isOld: true });
    });
    assert.equal(waiting.length, 1);
    await new Promise((resolve) => socket.disconnect(resolve));
    socket.connect();
    assert.deepEqual(await answer(channel.push("ask", {})), { status: "ok", response: { answer: "new" } });
  });
}
