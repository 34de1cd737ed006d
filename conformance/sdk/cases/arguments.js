// Mistakes of the application fail at once and send nothing, and no error shows a secret.

import assert from "node:assert/strict";

import { holdAddress } from "../../kit/port.js";
import { API_KEY, SECRET } from "../../standalone/server.js";
import { special } from "../driver.js";
import { page } from "../gateway.js";

const MISTAKE = { kind: "argument" };

/** @type {[string, ...unknown[]][]} */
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

/** @type {[unknown, unknown, object?][]} */
const WRONG_TOKENS = [
  [null, "7"],
  ["", "7"],
  ["too-short", "7"],
  [SECRET, null],
  [SECRET, ""],
  [SECRET, "7", { lifetimeSeconds: 0 }],
  [SECRET, "7", { lifetimeSeconds: special.number("NaN") }],
  [SECRET, "7", { topics: ["room:1"] }],
  [SECRET, "7", { topics: { "room:1": null } }],
  [SECRET, "7", { claims: { sub: "8" } }],
  [SECRET, "7", { info: { value: special.number("NaN") } }],
  [SECRET, "7", { expiresIn: 60 }],
];

/** Expects an error that does not show the secret. @param {Promise<unknown>} call @param {string} secret */
async function failure(call, secret) {
  const error = await call.then(() => assert.fail("expected an error"), (error) => error);
  assert.ok(!error.report.includes(secret), error.report);
  return error;
}

/** @type {import("../scene.js").Cases} */
export const ARGUMENTS = {
  async "a wrong argument sends nothing, and logs nobody out"({ api, gateway }) {
    for (const call of WRONG_CALLS) await assert.rejects(api.call(...call), MISTAKE, JSON.stringify(call));
    assert.deepEqual(gateway.requests, []);
  },

  async "an empty list sends nothing, and logs nobody out"({ api, gateway }) {
    await api.call("revokeTopics", "7", []);
    await api.call("revokeTopics", "7", special.set([]));
    await api.call("revokeTopics", [], "room:1");
    await api.call("revoke", []);
    await api.call("broadcast", [], "news");
    await api.call("batch", []);
    assert.deepEqual(gateway.requests.map(({ body }) => body), []);
  },

  async "an empty topic logs nobody out"({ api, member, user, topic, received }) {
    const client = await member([topic]);
    for (const topics of ["", [""]]) await assert.rejects(api.call("revokeTopics", user, topics));
    await received(client);
  },

  async "a wrong argument gives no token"({ driver }) {
    for (const args of WRONG_TOKENS) await assert.rejects(driver.signToken(...args), MISTAKE, JSON.stringify(args));
  },

  async "the timeout is above 0, and at most 60 s"({ driver, server }) {
    for (const timeoutMs of [0, -1, 60_001, special.number("NaN")]) {
      await assert.rejects(driver.open(server.url, { timeoutMs }), MISTAKE, JSON.stringify(timeoutMs));
    }
  },

  async "OLD,NEW is refused at once"({ driver, server }) {
    const key = await failure(driver.open(server.url, { key: `${API_KEY},${API_KEY}-2` }), API_KEY);
    const secret = await failure(driver.signToken(`${SECRET},${SECRET}-2`, "7"), SECRET);
    for (const { kind, message } of [key, secret]) {
      assert.equal(kind, "argument");
      assert.match(message, /comma|OLD,NEW/);
    }
  },

  async "a wrong URL or key is refused at once, and is not quoted"({ driver, server }) {
    const { address } = server;
    const badUrls = [`http://me:${API_KEY}@${address}`, `http://http://${address}`];
    for (const url of [null, "", API_KEY, address, `ws://${address}`, ...badUrls]) {
      assert.equal((await failure(driver.open(url), API_KEY)).kind, "argument", `${url}`);
    }
    for (const key of [null, "", `${API_KEY}\nX-Other: 1`, `${API_KEY}é`]) {
      assert.equal((await failure(driver.open(server.url, { key }), API_KEY)).kind, "argument", `${key}`);
    }
  },

  async "neither an Api nor its errors show the key"({ driver, api, gateway, server, topic }) {
    gateway.script = [page(403)];
    await failure(api.call("broadcast", topic, "news"), API_KEY);
    assert.ok(!(await api.describe()).includes(API_KEY));
    const wrong = await driver.open(server.url, { key: `${API_KEY}-wrong` });
    assert.equal((await failure(wrong.call("broadcast", topic, "news"), API_KEY)).code, "unauthorized");
    const absent = await driver.open(`http://${await holdAddress()}`, { timeoutMs: 300 });
    await failure(absent.call("broadcast", topic, "news"), API_KEY);
  },
};
