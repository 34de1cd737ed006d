// What only the fake has: it records calls, and fails on request.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";

import { special } from "../driver.js";

const STATES = JSON.parse(readFileSync(new URL("../answer-states.json", import.meta.url), "utf8"));

/** @type {import("../scene.js").Cases} */
export const FAKE = {
  async "the fake records the messages that clients get from the server"({ driver, api, member, topic, received }) {
    const fake = await driver.openFake();
    const topics = [topic, `${topic}:2`];
    const client = await member(topics);
    for (const target of [api, fake]) {
      await target.call("broadcast", topics, "news", { text: "Zoë 🐦", list: [1, 2.5, null] });
      await target.call("broadcast", topic, "news");
      await target.call("batch", [null, [], { n: 1 }].map((payload) => ({ topic, event: "news", payload })));
    }
    /** @type {{ topic: string }[]} */
    const messages = await fake.control("messages");
    assert.equal(messages.length, 6);
    for (const topic of topics) {
      const expected = (await received(client, topic)).map((payload) => ({ topic, event: "news", payload }));
      assert.deepEqual(messages.filter((message) => message.topic === topic), expected);
    }
    assert.deepEqual(await fake.control("calls"), []);
  },

  async "the fake records removals in order"({ driver }) {
    const fake = await driver.openFake();
    await fake.call("kick", 7, "team:1");
    await fake.call("disconnect", 7);
    await fake.call("revoke", [7, "8"]);
    await fake.call("revokeSession", 7, 12);
    await fake.call("revokeTopics", 7, "team:1");
    await fake.call("presence", "team:1");
    assert.deepEqual(await fake.control("calls"), [
      { route: "kick", body: { id: "7", topic: "team:1" } },
      { route: "disconnect", body: { id: "7" } },
      { route: "revoke", body: { ids: ["7", "8"] } },
      { route: "revoke", body: { id: "7", session: "12" } },
      { route: "revoke", body: { ids: ["7"], topics: ["team:1"] } },
    ]);
    assert.deepEqual(await fake.control("messages"), []);
  },

  async "the fake reads like an empty server, until a test fills it"({ driver, api, user, topic }) {
    const fake = await driver.openFake();
    for (const [name, value] of Object.entries({ presence: topic, topicInfo: topic, userInfo: user })) {
      assert.deepEqual(await fake.call(name, value), await api.call(name, value));
    }
    assert.deepEqual(await fake.call("online"), special.set([]));

    const presences = { 7: { metas: [{ phx_ref: "a", name: "Ann" }] } };
    await fake.control("setPresences", { topic, presences });
    await fake.control("setOnline", { users: ["7", "8"] });
    assert.deepEqual(await fake.call("presence", topic), presences);
    assert.deepEqual(await fake.call("presence", `${topic}:2`), {});
    assert.deepEqual(await fake.call("online"), special.set(["7", "8"]));
  },

  async "the fake keeps the text of a topic's latest stream"({ driver, topic }) {
    const fake = await driver.openFake();
    assert.equal(await fake.control("streamed", { topic }), "");
    const bird = Buffer.from("🐦");
    const answers = [["first"], ["a", special.bytes(bird.subarray(0, 2)), special.bytes(bird.subarray(2)), "b"]];
    for (const chunks of answers) {
      const stream = fake.stream(topic);
      for (const chunk of chunks) await stream.yield(chunk);
      await stream.end();
      await stream.result;
    }
    assert.equal(await fake.control("streamed", { topic }), "a🐦b");
  },

  async "the fake derives the state of an answer by the server's rule"({ driver }) {
    const fake = await driver.openFake();
    for (const { name: topic, steps, state } of STATES.cases) {
      // The fake has no clock.
      if (steps.some((/** @type {any} */ step) => step.wait_seconds)) continue;
      for (const step of steps) await fake.call("broadcast", topic, "piece", step);
      const ending = state?.end ? { end: state.end, reason: state.reason } : null;
      assert.deepEqual(await fake.control("ending", { topic }), ending, topic);
      const ticket = state?.answer && !state.end ? { topic, answer: state.answer } : null;
      assert.deepEqual(await fake.call("findAnswer", topic), ticket, topic);
    }
  },

  async "the fake ignores a payload that is not a piece"({ driver }) {
    const fake = await driver.openFake();
    for (const [index, payload] of STATES.not_pieces.entries()) {
      const topic = `other:${index}`;
      await fake.call("broadcast", topic, "piece", payload);
      const seen = [await fake.control("ending", { topic }), await fake.call("findAnswer", topic)];
      assert.deepEqual([...seen, await fake.control("streamed", { topic })], [null, null, ""], JSON.stringify(payload));
    }
  },

  async "the fake shows the text and the ending of the latest attempt"({ driver, topic }) {
    const fake = await driver.openFake();
    const ticket = await fake.call("beginAnswer", topic);
    for (const text of ["first", "second"]) {
      const stream = fake.stream(ticket);
      await stream.yield(text);
      assert.equal(await fake.control("ending", { topic }), null);
      await stream.fail(text);
      await assert.rejects(stream.result);
      assert.equal(await fake.control("streamed", { topic }), text);
      assert.deepEqual(await fake.control("ending", { topic }), { end: "failed", reason: text });
    }
  },

  async "the fake passes on the error of a stream's iterator"({ driver, topic }) {
    const fake = await driver.openFake();
    const stream = fake.stream(topic);
    await stream.yield("Hello");
    await stream.raise("the model has failed");
    await assert.rejects(stream.result, { kind: "other", message: "the model has failed" });
    assert.equal(await fake.control("streamed", { topic }), "Hello");
  },

  async "a failing fake fails every call, and records nothing"({ driver, user, topic }) {
    const fake = await driver.openFake();
    await fake.control("fail");
    const expected = { kind: "wingbeat", code: "connection", maybeDone: false };
    await assert.rejects(fake.call("broadcast", topic, "news"), expected);
    await assert.rejects(fake.call("revoke", user), expected);
    await assert.rejects(fake.call("presence", topic), expected);
    await assert.rejects(fake.call("broadcast", topic, "phx_close"), { code: "invalid" });

    const stream = fake.stream(topic);
    await stream.yield("Hello");
    await stream.end();
    await assert.rejects(stream.result, { kind: "wingbeat" });
    assert.deepEqual([await fake.control("messages"), await fake.control("calls")], [[], []]);
  },

  async "the fake fails a number of calls with a given error, without retries"({ driver, topic }) {
    const fake = await driver.openFake();
    const error = { code: "unavailable", status: 503 };
    await fake.control("fail", { error, times: 2 });
    for (const n of [1, 2]) await assert.rejects(fake.call("broadcast", topic, "news", { n }), error);
    await fake.call("broadcast", topic, "news", { n: 3 });
    assert.deepEqual(await fake.control("messages"), [{ topic, event: "news", payload: { n: 3 } }]);
  },

  async "reset clears all that the fake has"({ driver, user, topic }) {
    const fake = await driver.openFake();
    await fake.call("broadcast", topic, "news");
    await fake.call("disconnect", user);
    const stream = fake.stream(topic);
    await stream.yield("Hello");
    await stream.end();
    await stream.result;
    await fake.control("setPresences", { topic, presences: { 7: { metas: [] } } });
    await fake.control("setOnline", { users: ["7"] });
    await fake.control("fail");

    await fake.control("reset");
    assert.deepEqual([await fake.control("messages"), await fake.control("calls")], [[], []]);
    assert.equal(await fake.control("streamed", { topic }), "");
    assert.deepEqual(await fake.call("presence", topic), {});
    assert.deepEqual(await fake.call("online"), special.set([]));
  },
};
