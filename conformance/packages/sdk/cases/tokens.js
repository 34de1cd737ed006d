// Tokens that the server accepts, with the claims that the caller asked for.

import assert from "node:assert/strict";

import { now, SECRET, serve } from "../../../server/standalone/server.js";
import { special } from "../driver.js";

/** @param {string} token */
const claimsOf = (token) => JSON.parse(`${Buffer.from(token.split(".")[1] ?? "", "base64url")}`);

/** Permissions for a number of topics. @param {string} prefix @param {number} length */
export function grants(prefix, length) {
  return Object.fromEntries(Array.from({ length }, (_, n) => [prefix + n, ["join"]]));
}

/** @type {import("../scene.js").Cases} */
export const TOKENS = {
  async "a token names its user, and lasts ten minutes"({ driver, connect }) {
    const before = now();
    const token = await driver.signToken(SECRET, 7);
    const { iat, ...rest } = claimsOf(token);
    assert.deepEqual(rest, { sub: "7", exp: iat + 600 });
    assert.ok(before <= iat && iat <= now(), `${iat}`);
    const client = await connect(token);
    assert.equal((await client.join("inbox:7")).status, "ok");
    assert.equal((await client.join("inbox:8")).status, "error");
  },

  async "a token carries topics, info and further claims"({ driver, connect, topic }) {
    const options = { topics: { [topic]: ["presence"] }, info: { name: "Zoë 🐦" }, claims: { org: "acme" } };
    const client = await connect(await driver.signToken(SECRET, "zoë", options));
    assert.equal((await client.join("org:acme:news")).status, "ok");
    assert.equal((await client.join(topic)).status, "ok");
    await client.first(topic, "presence_state");
    const { joins } = await client.first(topic, "presence_diff");
    assert.equal(joins.zoë.metas[0].name, "Zoë 🐦");
  },

  async "a pattern in topics is an error that names the fix"({ driver, user }) {
    for (const name of ["*", "group:*", "group:*:news", "group:a*b", "group:{sub}", "group:a{sub}"]) {
      const token = driver.signToken(SECRET, user, { topics: { [name]: ["join"] } });
      await assert.rejects(token, { kind: "argument", message: /patterns/ }, name);
    }
  },

  async "other braces in topics are plain text"({ driver, connect, user }) {
    const options = { topics: { "group:{org}": ["join"] }, claims: { org: "acme" } };
    const client = await connect(await driver.signToken(SECRET, user, options));
    assert.equal((await client.join("group:{org}")).status, "ok");
    assert.equal((await client.join("group:acme")).status, "error");
  },

  async "patterns grants all topics that match, alongside topics"({ driver, connect, user }) {
    const options = { topics: { "team:1": "join" }, patterns: { "doc:*": "join", "drafts:{sub}:*": ["join"] } };
    const client = await connect(await driver.signToken(SECRET, user, options));
    for (const topic of ["team:1", "doc:1", `drafts:${user}:1`]) assert.equal((await client.join(topic)).status, "ok");
    for (const topic of ["team:12", "drafts:other:1"]) assert.equal((await client.join(topic)).status, "error");
  },

  async "a name in both topics and patterns gets the permissions of both"({ driver, user }) {
    const options = { topics: { "team:1": "send" }, patterns: { "team:1": "presence" } };
    const { topics } = claimsOf(await driver.signToken(SECRET, user, options));
    assert.deepEqual(topics["team:1"].sort(), ["presence", "send"]);
  },

  async "a token can have each claim at the server's limit"({ driver, connect }) {
    /** @type {[string, object][]} */
    const tokens = [
      [`${"ë".repeat(127)}x`, {}],
      ["7", { session: `${"ë".repeat(127)}x` }],
      ["7", { info: { n: "x".repeat(4088) } }],
      ["7", { info: { n: "ë".repeat(2044) } }],
      ["7", { topics: grants("room:", 98), patterns: { "*": [], "{sub}:*": ["join"] } }],
      ["7", { issuedAt: special.time(now() + 30) }],
    ];
    for (const [user, options] of tokens) await connect(await driver.signToken(SECRET, user, options));
  },

  async "a string is one permission, not a list of characters"({ driver, user }) {
    const token = await driver.signToken(SECRET, user, { topics: { "room:1": "join" } });
    assert.deepEqual(claimsOf(token).topics, { "room:1": ["join"] });
  },

  async "the lifetime counts from issuedAt, which is rounded down"({ driver, connect, user }) {
    const issued = now() - 100;
    const token = await driver.signToken(SECRET, user, { issuedAt: special.time(issued + 0.9), lifetimeSeconds: 30 });
    assert.deepEqual(claimsOf(token), { sub: user, iat: issued, exp: issued + 30 });
    await assert.rejects(connect(token), /403/);
  },

  async "a revocation also refuses a later token that is dated before it"({ driver, api, connect, user }) {
    const issuedAt = special.time(Date.now() / 1000);
    await api.call("revoke", user);
    await assert.rejects(connect(await driver.signToken(SECRET, user, { issuedAt })), /403/);
    await connect(await driver.signToken(SECRET, user));
  },

  async "the session becomes the sid claim, which claims can also set"({ driver, user }) {
    const sidOf = async (/** @type {object} */ options) => claimsOf(await driver.signToken(SECRET, user, options)).sid;
    assert.equal(await sidOf({ session: 'a "b"' }), 'a "b"');
    assert.equal(await sidOf({ session: 0 }), "0");
    assert.equal(await sidOf({ session: null }), undefined);
    assert.equal(await sidOf({ claims: { sid: "c" } }), "c");
  },

  async "revokeSession logs out one session, even its next token"({ driver, api, connect, user }) {
    const sign = (/** @type {unknown} */ session) => driver.signToken(SECRET, user, { session });
    const laptopToken = await sign(1);
    const phoneToken = await sign("phone");
    const laptop = await connect(laptopToken);
    const phone = await connect(phoneToken);
    await api.call("revokeSession", user, 1);
    await laptop.closed;
    await assert.rejects(connect(laptopToken), /403/);
    await assert.rejects(connect(await sign(1)), /403/);
    assert.equal((await phone.join(`inbox:${user}`)).status, "ok");
    await connect(phoneToken);
    await connect(await sign(2));
  },

  async "a secret can be bytes, even with a comma and a line ending"({ t, driver, connect, user }) {
    const secret = Buffer.from([...Array.from({ length: 32 }, (_, index) => (44 + 37 * index) % 256), 13, 10]);
    const variables = { WINGBEAT_JWT_SECRET: undefined, WINGBEAT_JWT_SECRET_BASE64: secret.toString("base64") };
    const node = await serve(t, "--allow inbox:{sub}", variables);
    await connect(await driver.signToken(special.bytes(secret), user), node);
  },
};
