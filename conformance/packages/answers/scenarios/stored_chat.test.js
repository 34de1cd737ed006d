// What `storedChat` does when the application's functions fail, are slow or are wrong. It runs on the fake `Api`.

import assert from "node:assert/strict";
import { describe, test } from "node:test";

import { eventually } from "../../../kit/wait.js";
import { bundle, SDKS } from "./sdks.js";

const QUESTION = { seen: null, message: { id: "q", role: "user", parts: [{ type: "text", text: "Why?" }] } };
const TEXT = [
  { type: "text-start", id: "t" },
  { type: "text-delta", id: "t", delta: "one" },
];
const FINISH = { type: "finish" };
const never = new Promise(() => {});

// The runner exits when it has run all known tests, so nothing may wait between their definitions.
const bundles = await Promise.all(Object.keys(SDKS).map(async (sdk) => [sdk, await import(await bundle("fake.js", sdk))]));

for (const [sdk, { AnswerFailed, FakeApi, storedChat }] of bundles) {
  /** A chat in one row, with the `save` that takes two arguments. */
  function start(options = {}) {
    const api = new FakeApi();
    const row = { version: 0, messages: [] };
    const errors = [];
    const work = [];
    const save = (version, messages) => {
      if (version !== row.version) return false;
      Object.assign(row, { version: version + 1, messages: structuredClone(messages) });
      return true;
    };
    const chat = storedChat(api, "answer:1", {
      load: async () => structuredClone(row),
      save,
      onError: (error) => errors.push(error.message),
      waitUntil: (promise) => work.push(promise),
      ...options,
      ...(options.save && { save: (...values) => options.save(save, ...values) }),
    });
    /** Returns the response's text when the answer is stored. */
    async function ask(generate, body = QUESTION) {
      const text = await (await chat.ask(body, generate)).text().catch(() => "cut");
      await Promise.all(work);
      return text;
    }
    return { api, chat, row, errors, ask, answer: () => row.messages.at(-1) };
  }

  describe(`with the ${sdk} SDK`, () => {
    test("an answer is stored, with the application's metadata beside the package's", async () => {
      const { chat, row, ask, answer, errors } = start();
      await ask(() => [...TEXT, { ...FINISH, messageMetadata: { tokens: 3, answer: 42, ending: "happy", deadline: "soon" } }]);
      const { metadata, parts } = answer();
      assert.deepEqual([parts[0].text, metadata.tokens, metadata.ending], ["one", 3, { end: "ok", reason: null }]);
      assert.match(`${metadata.answer} ${metadata.deadline}`, /^[0-9a-f]{20} \d+$/);
      assert.deepEqual(await (await chat.get()).json(), row.messages);
      assert.deepEqual(errors, []);
    });

    test("an answer's ID exceeds the stored one, even if the clock is behind", async () => {
      const { row, ask, answer } = start();
      const seen = "f0000000000000000000";
      row.messages = [{ id: "a", role: "assistant", parts: [], metadata: { answer: seen, ending: { end: "ok", reason: null } } }];
      let prompt;
      await ask((turn) => {
        ({ prompt } = turn);
        return [...TEXT, FINISH];
      }, { ...QUESTION, seen });
      assert.ok(answer().metadata.answer > seen);
      assert.deepEqual(prompt, [{ role: "user", content: [{ type: "text", text: "Why?" }] }]);
    });

    for (const [name, thrown, reason, logged] of [
      ["an error", new Error("SECRET"), "model", ["SECRET"]],
      ["a provider's error", Object.assign(new Error("SECRET"), { statusCode: 401 }), "key", ["SECRET"]],
      ["an AnswerFailed", new AnswerFailed("credits"), "credits", []],
    ]) {
      for (const before of [[], TEXT]) {
        test(`${name} after ${before.length} chunks gives the page only a reason`, async () => {
          const { ask, answer, errors } = start();
          const text = await ask(async function* () {
            yield* before;
            throw thrown;
          });
          assert.match(text, /"errorText":"An error occurred."/);
          assert.doesNotMatch(text, /SECRET/);
          assert.deepEqual(answer().metadata.ending, { end: "failed", reason });
          assert.equal(answer().parts.length, before.length / 2);
          assert.deepEqual(errors, logged);
        });
      }
    }

    test("maxMs ends a source that ignores its signal", async () => {
      async function* hangsLater() {
        yield* TEXT;
        await never;
      }
      for (const generate of [hangsLater, () => never]) {
        const { ask, answer } = start({ maxMs: 20 });
        await ask(generate);
        assert.deepEqual(answer().metadata.ending, { end: "failed", reason: "timeout" });
      }
    });

    test("chunks of the wrong kind fail the answer, and the error names the fix", async () => {
      for (const chunk of ["one", { type: "text-delta", id: "t", text: "one" }]) {
        const { ask, answer, errors } = start();
        await ask(() => [chunk]);
        assert.equal(answer().metadata.ending.end, "failed");
        assert.match(errors[0], /use toUIMessageStream/);
      }
    });

    test("text without its start still ends the stored answer", async () => {
      const { ask, answer, errors } = start();
      await ask(() => [TEXT[1], FINISH]);
      assert.deepEqual(answer().metadata.ending, { end: "failed", reason: "error" });
      assert.equal(errors.length, 1);
    });

    test("an approved tool's result is stored at the end if its own save fails", async () => {
      let saves = 0;
      const { row, ask, answer, errors } = start({
        save(save, ...values) {
          if (++saves === 2) throw new Error("the database is busy");
          return save(...values);
        },
      });
      const call = { type: "tool-pay", toolCallId: "c", input: {} };
      const message = (part) => ({ id: "a", role: "assistant", parts: [{ ...call, ...part }] });
      row.messages = [QUESTION.message, message({ state: "approval-requested", approval: { id: "p" } })];
      const decision = message({ state: "approval-responded", approval: { id: "p", approved: true } });
      await ask(() => [{ type: "tool-output-available", toolCallId: "c", output: "paid" }, FINISH], { seen: null, message: decision });
      assert.deepEqual([answer().parts[0].output, answer().metadata.ending.end], ["paid", "ok"]);
      assert.deepEqual(errors, ["the database is busy"]);
    });

    for (const [name, failing, commits] of [
      ["the answer's save fails twice", [2, 3], false],
      ["the answer's save fails after its commit", [2], true],
      ["the question's save fails after its commit", [1], true],
    ]) {
      test(`an answer is stored although ${name}`, async () => {
        let saves = 0;
        const { ask, answer, errors } = start({
          save(save, ...values) {
            if (!failing.includes(++saves)) return save(...values);
            if (commits) save(...values);
            throw new Error("the database is busy");
          },
        });
        assert.match(await ask(() => [...TEXT, FINISH]), /"finish"/);
        assert.deepEqual([answer().parts[0].text, answer().metadata.ending.end], ["one", "ok"]);
        assert.deepEqual(errors, failing.map(() => "the database is busy"));
      });
    }

    test("the response fails if no try can store the answer", async () => {
      let saves = 0;
      const { ask, errors } = start({ save: (save, ...values) => (++saves === 1 ? save(...values) : assert.fail("down")) });
      assert.equal(await ask(() => [...TEXT, FINISH]), "cut");
      assert.deepEqual(errors, Array(5).fill("down"));
    });

    test("a save that loses against another writer is repeated", async () => {
      let saves = 0;
      const { ask, answer } = start({ save: (save, ...values) => ++saves % 3 === 0 && save(...values) });
      await ask(() => [...TEXT, FINISH]);
      assert.deepEqual([answer().metadata.ending.end, saves], ["ok", 6]);
    });

    test("a wrong load or save fails the request before the model runs", async () => {
      for (const [options, error] of [
        [{ save: () => false }, /refused 10 times/],
        [{ save: () => assert.fail("the database is busy") }, /the database is busy/],
        [{ save: () => undefined }, /true or false as the result of save/],
        [{ save: () => ({ rowCount: 0 }) }, /true or false as the result of save/],
        [{ load: () => undefined }, /an array as the `messages` that load returns/],
        [{ load: () => ({ version: 0, messages: "[]" }) }, /an array as the `messages` that load returns/],
      ]) {
        await assert.rejects(start(options).chat.ask(QUESTION, assert.fail), error);
      }
    });

    test("wrong options are named", () => {
      for (const [options, error] of [
        [{ load: undefined }, /load as a function/],
        [{ maxMs: 0 }, /maxMs from 1/],
        [{ maxMs: "5" }, /maxMs as a number/],
        [{ waitUntil: true }, /waitUntil as a function/],
        [{ timeout: 5 }, /timeout/],
      ]) {
        assert.throws(() => start(options), error);
      }
    });

    test("a Stop for an earlier answer leaves the running one alone", async () => {
      const { chat, ask, answer } = start();
      const release = Promise.withResolvers();
      const asked = ask(async function* () {
        yield* TEXT;
        await release.promise;
        yield FINISH;
      });
      await eventually("the question is stored", answer);
      assert.equal((await chat.stop({ answer: "0".repeat(20) })).status, 204);
      release.resolve();
      await asked;
      assert.equal(answer().metadata.ending.end, "ok");
    });
  });
}
