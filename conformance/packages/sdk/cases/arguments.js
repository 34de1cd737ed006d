// Wrong settings and wrong claims fail at once, and no error shows a secret.

import assert from "node:assert/strict";

import { holdAddress } from "../../../kit/port.js";
import { API_KEY, now, SECRET } from "../../../server/standalone/server.js";
import { special } from "../driver.js";
import { page } from "../gateway.js";
import { grants } from "./tokens.js";

const MISTAKE = { kind: "argument" };

const BAD_PATTERNS = ["", "room:*:news", "room:**", "{sub}", "inbox-{sub}", "inbox:{sub}*"];

/** @typedef {[secret: unknown, user: unknown, options?: object]} Token */

/** @type {Token[]} */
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
  [SECRET, "ë".repeat(128)],
  [SECRET, "7", { session: "" }],
  [SECRET, "7", { session: "ë".repeat(128) }],
  [SECRET, "7", { session: true }],
  [SECRET, "7", { session: ["a"] }],
  [SECRET, "7", { session: "a", claims: { sid: "b" } }],
  [SECRET, "7", { info: ["Ann"] }],
  [SECRET, "7", { info: { n: "x".repeat(4089) } }],
  [SECRET, "7", { info: { n: "ë".repeat(2045) } }],
  [SECRET, "7", { issuedAt: special.time(-1) }],
  [SECRET, "7", { issuedAt: special.time(now() + 86_400) }],
  [SECRET, "7", { lifetimeSeconds: 100_000_000_000 }],
  [SECRET, "7", { topics: { "": ["join"] } }],
  [SECRET, "7", { topics: { "room:1": ["write"] } }],
  [SECRET, "7", { topics: grants("room:", 101) }],
  [SECRET, "7", { topics: grants("room:", 100), patterns: { "doc:*": ["join"] } }],
  [SECRET, "7", { patterns: ["room:*"] }],
  [SECRET, "7", { patterns: { "room:*": ["write"] } }],
  ...BAD_PATTERNS.map((pattern) => /** @type {Token} */ ([SECRET, "7", { patterns: { [pattern]: ["join"] } }])),
];

/** Expects an error that does not show the secret. @param {Promise<unknown>} call @param {string} secret */
async function failure(call, secret) {
  const error = await call.then(() => assert.fail("expected an error"), (error) => error);
  assert.ok(!error.report.includes(secret), error.report);
  return error;
}

/** @type {import("../scene.js").Cases} */
export const ARGUMENTS = {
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

  async "a secret or a key can be the text of its file"({ driver, server, connect, topic }) {
    for (const [start, end] of [["", "\n"], ["", "\r\n"], ["", "\n\n"], ["\ufeff", "\r\n"]]) {
      await connect(await driver.signToken(start + SECRET + end, "7"));
      const api = await driver.open(server.url, { key: start + API_KEY + end });
      await api.call("broadcast", topic, "news");
    }
  },

  async "a space around a secret or a key is an error"({ driver, server }) {
    for (const [start, end] of [[" ", ""], ["", " "], ["", "\t\n"]]) {
      const secret = await failure(driver.signToken(start + SECRET + end, "7"), SECRET);
      const key = await failure(driver.open(server.url, { key: start + API_KEY + end }), API_KEY);
      for (const { kind, message } of [key, secret]) {
        assert.equal(kind, "argument");
        assert.match(message, /space/);
      }
    }
  },

  async "a secret in the place of another argument is not quoted"({ driver }) {
    await failure(driver.signToken("7", SECRET), SECRET);
    await failure(driver.signToken(SECRET, "7", { lifetimeSeconds: SECRET }), SECRET);
    await failure(driver.signToken(SECRET, "7", { info: SECRET }), SECRET);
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
