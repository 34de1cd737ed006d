// What a call rejects before it sends anything. These cases also run against the fake.

import assert from "node:assert/strict";

import { call as callDirectly } from "../../../server/standalone/server.js";
import { special } from "../driver.js";

/** @typedef {[name: string, ...args: any[]]} Call */

/** @param {string} prefix @param {number} length */
const names = (prefix, length) => Array.from({ length }, (_, n) => `${prefix}${n}`);

/** A payload with this many levels. @param {number} depth @returns {object} */
const nested = (depth) => (depth === 1 ? {} : { inner: nested(depth - 1) });

/** @param {number} length */
const messages = (length) => names("checks:", length).map((topic) => ({ topic, event: "news" }));

/** The limit counts characters, and this one takes two UTF-16 units and four bytes. */
const LONGEST = "🐦".repeat(1024);

const TOO_LONG = "x".repeat(1025);

const RESERVED_TOPICS = ["phoenix", "phx_nodes"];
const RESERVED_EVENTS = [
  "phx_close",
  "phx_other",
  "chan_reply_1",
  "disconnect",
  "heartbeat",
  "reauth",
  "presence_state",
  "presence_diff",
  "presence_count",
  "wingbeat_dropped",
];

/** The calls that send to a topic, or look at its history. @param {string} topic @returns {Call[]} */
const usesOfTopic = (topic) => [
  ["broadcast", topic, "news"],
  ["broadcast", ["checks:1", topic], "news"],
  ["batch", [...messages(2), { topic, event: "news" }]],
  ["revokeTopics", "checks", topic],
  ["topicInfo", topic],
];

/** The calls that take reserved topics, too. @param {string} topic @returns {Call[]} */
const usesOfAnyTopic = (topic) => [["kick", "checks", topic], ["presence", topic]];

/** @param {string} event @returns {Call[]} */
const usesOfEvent = (event) => [["broadcast", "checks:1", event], ["batch", [{ topic: "checks:1", event }]]];

/** @param {unknown} payload @returns {Call[]} */
const usesOfPayload = (payload) => [
  ["broadcast", "checks:1", "news", payload],
  ["batch", [{ topic: "checks:1", event: "news", payload }]],
];

/** @param {string} user @returns {Call[]} */
const usesOfUser = (user) => [
  ["revoke", ["checks", user]],
  ["revokeSession", user, "phone"],
  ["revokeTopics", user, "checks:1"],
  ["disconnect", user],
  ["kick", user, "checks:1"],
  ["userInfo", user],
];

/** @param {string} name @returns {Call[]} */
const usesOfName = (name) => [...usesOfTopic(name), ...usesOfAnyTopic(name), ...usesOfEvent(name), ...usesOfUser(name)];

/** @param {string} topic @returns {Call} */
const revocationOf = (topic) => ["revokeTopics", "checks", ["checks:1", topic]];

/** The calls that the server rejects, by what its message says. @type {[RegExp, Call[]][]} */
const BAD_FORMS = [
  [/characters/, ["", TOO_LONG].flatMap(usesOfName)],
  [/is reserved/, [...RESERVED_TOPICS.flatMap(usesOfTopic), ...RESERVED_EVENTS.flatMap(usesOfEvent)]],
  [/pattern/, ["room:*", "*", "org:*:news", "inbox:{sub}", "org:{org_id}:news"].map(revocationOf)],
  [/session: .*characters/, ["", TOO_LONG].map((session) => ["revokeSession", "checks", session])],
  [/nesting/, usesOfPayload(nested(101))],
  [/messages\[0\]/, [["batch", [{ topic: "checks:1", event: "news", data: {} }]]]],
  [
    /at most 1,?000/,
    [
      ["broadcast", names("checks:", 1001), "news"],
      ["batch", messages(1001)],
      ["revoke", names("checks-", 1001)],
      ["revokeTopics", "checks", names("checks:", 1001)],
      ["revokeTopics", names("checks-", 2), names("checks:", 501)],
    ],
  ],
];

/** The neighbors of `BAD_FORMS` that the server accepts. @type {Call[]} */
const GOOD_FORMS = [
  ...usesOfName("x".repeat(1024)),
  ["broadcast", LONGEST, LONGEST],
  ["disconnect", LONGEST],
  ...["phoenix:1", "phx", "room:a*b"].flatMap(usesOfTopic),
  ...RESERVED_TOPICS.flatMap(usesOfAnyTopic),
  ...["phx", "presence", "disconnected", "chan_reply"].flatMap(usesOfEvent),
  ...["doc:{8f3a-01}", "doc:{}", "doc:{"].map(revocationOf),
  ["broadcast", "room:*", "news"],
  ["kick", "checks", "room:*"],
  ["disconnect", -7],
  ["revokeSession", "checks", LONGEST],
  ...[null, [], nested(100), { text: "{[".repeat(200) }, { list: Array(200).fill({}) }].flatMap(usesOfPayload),
  ...usesOfPayload({ cut: "🐦".slice(0, 1) }),
  ["broadcast", names("checks:", 1000), "news"],
  ["batch", messages(1000)],
  ["revokeTopics", Array(600).fill("checks"), names("checks:", 2)],
];

/** Either a `TypeError` or the server's `invalid` fits these calls. @type {Call[]} */
const BAD_SHAPES = [
  ...["text", 7, true, [1]].flatMap(usesOfPayload),
  ["batch", [{ topic: "checks:1" }]],
  ["batch", [{ event: "news" }]],
  ["batch", [{ topic: 7, event: "news" }]],
];

/** @type {Call[]} */
const WRONG_CALLS = [
  ["revokeTopics", "7", null],
  ["revokeTopics", "7", special.undefined],
  ["revokeTopics", "7"],
  ["revokeTopics", "7", [null]],
  ["revokeTopics", "7", [special.undefined]],
  ["revokeTopics", null, "room:1"],
  ["revoke", "7", "room:1"],
  ["revoke", null],
  ["revoke", special.undefined],
  ["revoke", ["7", null]],
  ["revoke", true],
  ["revoke", 7.5],
  ["revoke", { id: 7 }],
  ["revoke", special.bytes(Buffer.from("78"))],
  ["revokeSession", "7"],
  ["revokeSession", "7", null],
  ["revokeSession", "7", special.undefined],
  ["revokeSession", "7", ["phone"]],
  ["revokeSession", ["7", "8"], "phone"],
  ["revokeSession", null, "phone"],
  ["disconnect", null],
  ["kick", "7", null],
  ["broadcast", null, "news"],
  ["broadcast", "room:1", "news", { value: special.number("NaN") }],
  ["broadcast", "room:1", "news", { values: [special.number("Infinity")] }],
  ["broadcast", "room:1", "news", { values: special.set([1]) }],
  ["batch", null],
  ["batch", { topic: "room:1", event: "news" }],
  ["batch", [{ topic: "room:1", event: "news", payload: { value: special.number("NaN") } }]],
  ["presence", null],
  ["topicInfo", null],
  ["userInfo", null],
];

/** The route and the body with which a backend makes a call without a package. */
const REQUESTS = /** @type {Record<string, (...args: any[]) => [string, object?]>} */ ({
  broadcast: (topics, event, payload) => ["broadcast", { topics: [topics].flat(), event, payload }],
  batch: (messages) => ["batch", { messages }],
  revoke: (ids) => ["revoke", { ids }],
  revokeSession: (id, session) => ["revoke", { id, session }],
  revokeTopics: (ids, topics) => ["revoke", { ids: [ids].flat(), topics: [topics].flat() }],
  disconnect: (id) => ["disconnect", { id }],
  kick: (id, topic) => ["kick", { id, topic }],
  presence: (topic) => [`presence?${new URLSearchParams({ topic })}`],
  topicInfo: (topic) => [`topic?${new URLSearchParams({ topic })}`],
  userInfo: (id) => [`user?${new URLSearchParams({ id })}`],
});

/** @param {Call} call */
const label = (call) => JSON.stringify(call).slice(0, 150);

/** @type {import("../scene.js").Cases} */
export const CHECKS = {
  async "a wrong type sends nothing, and logs nobody out"({ api, sent }) {
    for (const call of WRONG_CALLS) await assert.rejects(api.call(...call), { kind: "argument" }, label(call));
    for (const call of BAD_SHAPES) {
      const isExpected = (/** @type {any} */ error) => error.kind === "argument" || error.code === "invalid";
      await assert.rejects(api.call(...call), isExpected, label(call));
    }
    assert.deepEqual(await sent(), []);
  },

  async "a bad value gets the server's error without being sent"({ api, server, sent }) {
    for (const [message, calls] of BAD_FORMS) {
      for (const call of calls) {
        const [name, ...args] = call;
        const response = await callDirectly(server, ...(REQUESTS[name]?.(...args) ?? assert.fail(name)));
        const failure = /** @type {{ error: string, message: string }} */ (await response.json());
        assert.match(failure.message, message, label(call));
        const expected = { code: failure.error, status: response.status, message, maybeDone: false };
        await assert.rejects(api.call(...call), expected, label(call));
      }
    }
    assert.deepEqual(await sent(), []);
  },

  async "a value that the server accepts is not rejected"({ api }) {
    await Promise.all(GOOD_FORMS.map((call) => assert.doesNotReject(api.call(...call), label(call))));
  },

  async "a stream to a reserved topic sends nothing"({ api, topic, sent }) {
    const stream = api.stream(`phx_${topic}`);
    // The package may fail before it reads the iterator, which then never takes this step.
    stream.end().catch(() => {});
    await assert.rejects(stream.result, { code: "invalid", maybeDone: false });
    assert.deepEqual(await sent(), []);
  },

  async "an empty list sends nothing, and logs nobody out"({ api, sent }) {
    await api.call("revokeTopics", "7", []);
    await api.call("revokeTopics", "7", special.set([]));
    await api.call("revokeTopics", [], "room:1");
    await api.call("revoke", []);
    await api.call("broadcast", [], "news");
    await api.call("batch", []);
    assert.deepEqual(await sent(), []);
  },
};
