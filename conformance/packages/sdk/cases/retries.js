// Which failures a call repeats, for how long, and what its error says.

import assert from "node:assert/strict";
import { once } from "node:events";

import { holdPort } from "../../../kit/port.js";
import { FaultyProxy } from "../../../kit/proxy.js";
import { eventually } from "../../../kit/wait.js";
import { launch, serve } from "../../../server/standalone/server.js";
import { afterDelivery, Gateway, hang, page, refuse } from "../gateway.js";

/** @typedef {import("../scene.js").Cases} Cases */

/** Ends a call at once, because no timeout is this long. */
const TOO_LATE = { "retry-after": "105" };

/** @type {[number, string][]} */
const REPEATED = [[408, "timeout"], [429, "rate_limited"], [502, "other"], [503, "unavailable"], [504, "unconfirmed"]];
const NOT_REPEATED = [400, 401, 403, 404, 405, 409, 413, 415, 422, 500, 501];

/** @type {Cases} */
const STATUSES = {};
for (const [status, code] of REPEATED) {
  STATUSES[`${status} is repeated with the same key and bytes`] = async ({ api, gateway, member, topic, received }) => {
    const client = await member([topic]);
    gateway.script = [refuse(status, code), page(status)];
    await api.call("broadcast", topic, "news", { n: 1 });
    assert.deepEqual(await received(client), [{ n: 1 }]);
    const attempts = gateway.requests.map(({ headers, body }) => `${headers["idempotency-key"]} ${body}`);
    assert.deepEqual(attempts, Array(3).fill(attempts[0]));
  };
}

/** @type {Cases} */
export const RETRIES = {
  ...STATUSES,

  async "no other status is repeated"({ api, gateway, topic }) {
    for (const status of NOT_REPEATED) {
      gateway.script = [refuse(status, "some_code"), page(status)];
      await assert.rejects(api.call("broadcast", topic, "news"), { kind: "wingbeat", code: "some_code", status });
      await assert.rejects(api.call("broadcast", topic, "news"), { kind: "wingbeat", code: "connection", status });
    }
    assert.equal(gateway.requests.length, 2 * NOT_REPEATED.length);
  },

  async "every route is repeated"({ api, gateway, user, topic }) {
    /** @type {[string, ...unknown[]][]} */
    const calls = [
      ["revoke", user],
      ["revokeTopics", user, topic],
      ["disconnect", user],
      ["kick", user, topic],
      ["topicInfo", topic],
    ];
    for (const call of calls) {
      gateway.script = [page(502)];
      await api.call(...call);
    }
    assert.equal(gateway.requests.length, 2 * calls.length);
  },

  async "a response that is lost after delivery doubles nothing"({ t, driver, server, member, topic, received }) {
    const client = await member([topic]);
    const proxy = await FaultyProxy.start(server.port, t);
    const api = await driver.open(proxy.reroute(server.url));
    await Promise.all([proxy.loseAnswer(/^POST /), api.call("broadcast", topic, "news", { n: 1 })]);
    await Promise.all([proxy.loseAnswer(/^POST /), api.call("batch", [{ topic, event: "news", payload: { n: 2 } }])]);
    assert.deepEqual(await received(client), [{ n: 1 }, { n: 2 }]);
  },

  async "a proxy's 502 or half a response after delivery doubles nothing"({ api, gateway, member, topic, received }) {
    const client = await member([topic]);
    /** @type {import("../gateway.js").Answer} */
    const half = ({ response }) => {
      response.writeHead(200, { "content-length": 10 }).write("{", () => response.destroy());
    };
    gateway.script = [afterDelivery(page(502)), afterDelivery(half)];
    await api.call("broadcast", topic, "news");
    assert.equal(gateway.requests.length, 3);
    assert.deepEqual(await received(client), [{}]);
  },

  async "equal calls have different keys, so both arrive"({ api, member, topic, received }) {
    const client = await member([topic]);
    for (let n = 0; n < 2; n++) await api.call("broadcast", topic, "news");
    for (let n = 0; n < 2; n++) await api.call("batch", [{ topic, event: "news" }]);
    assert.deepEqual(await received(client), [{}, {}, {}, {}]);
  },

  async "a stale pooled connection fails no call"({ t, driver, server, member, topic, received }) {
    const client = await member([topic]);
    const proxy = await FaultyProxy.start(server.port, t);
    const api = await driver.open(proxy.reroute(server.url));
    const used = new Set();
    let resets = 0;
    proxy.on("down", (_, connection) => used.add(connection));
    proxy.on("up", (_, connection) => {
      if (!used.delete(connection)) return;
      resets += 1;
      connection.reset();
    });
    let calls = 0;
    while (resets === 0) await api.call("broadcast", topic, "news", { n: calls++ });
    proxy.cut();
    await api.call("broadcast", topic, "news", { n: calls++ });
    assert.deepEqual(await received(client), Array.from({ length: calls }, (_, n) => ({ n })));
  },

  async "a call waits for a server that starts late"({ t, driver, topic }) {
    const port = await holdPort();
    const api = await driver.open(`http://127.0.0.1:${port}`);
    const call = api.call("broadcast", topic, "news");
    await api.describe();
    await Promise.all([call, serve(t, `--allow inbox:{sub} --listen 127.0.0.1:${port}`, { PORT: undefined })]);
  },

  async "the pauses grow, and Retry-After adds to them"({ api, gateway, topic }) {
    gateway.script = [refuse(429, "rate_limited", { "retry-after": "1" }), ...Array(5).fill(page(502))];
    await api.call("broadcast", topic, "news");
    const times = gateway.requests.map(({ at }) => at);
    const pauses = times.slice(1).map((time, index) => time - Number(times[index]));
    assert.ok(Number(pauses[0]) >= 1000, `${pauses}`);
    assert.ok(Number(pauses.at(-1)) >= 400, `${pauses}`);
  },

  async "a Retry-After beyond the deadline fails at once"({ api, gateway, topic }) {
    gateway.script = [refuse(429, "rate_limited", TOO_LATE)];
    const expected = { code: "rate_limited", status: 429, retryAfterMs: 105_000, maybeDone: false };
    await assert.rejects(api.call("broadcast", topic, "news"), expected);
    assert.equal(gateway.requests.length, 1);
  },

  async "a malformed Retry-After is ignored"({ api, gateway, topic }) {
    gateway.script = ["soon", "-5", "NaN"].map((value) => page(503, { "retry-after": value }));
    await api.call("broadcast", topic, "news");
  },

  async "no redirect is followed"({ t, api, gateway, server, topic }) {
    const elsewhere = await Gateway.start(t, server);
    for (const status of [301, 302, 303, 307, 308]) {
      gateway.otherwise = page(status, { location: `${elsewhere.url}/api/broadcast` });
      await assert.rejects(api.call("broadcast", topic, "news"), { code: "connection", status, maybeDone: false });
      await assert.rejects(api.call("topicInfo", topic), { code: "connection", status });
    }
    assert.deepEqual([gateway.requests.length, elsewhere.requests.length], [10, 0]);
  },

  async "a certificate error is not repeated"({ t, driver, topic }) {
    const node = await launch(t, "--allow inbox:{sub} --dev-cert").untilListening();
    const proxy = await FaultyProxy.start(node.port, t);
    let connections = 0;
    proxy.on("connection", () => connections++);
    const api = await driver.open(`https://${proxy.address}`);
    const expected = { code: "connection", status: null, maybeDone: false, message: /certificate/i };
    await assert.rejects(api.call("broadcast", topic, "news"), expected);
    assert.equal(connections, 1);
  },

  async "another program's 200 is no success"({ api, gateway, user, topic }) {
    gateway.otherwise = page(200);
    await assert.rejects(api.call("revoke", user), { code: "connection", status: 200 });
    await assert.rejects(api.call("presence", topic), { code: "connection", status: 200 });
  },

  async "an endless response is cut off"({ api, gateway, topic }) {
    gateway.otherwise = async ({ response }) => {
      const spaces = Buffer.alloc(1 << 20, " ");
      for (response.write("{"); !response.destroyed; ) {
        if (!response.write(spaces)) await once(response, "drain");
      }
    };
    await assert.rejects(api.call("presence", topic), { code: "connection" });
    assert.equal(gateway.requests.length, 1);
  },

  async "the timeout ends a call that gets no response"({ driver, gateway, topic }) {
    const api = await driver.open(gateway.url, { timeoutMs: 2000 });
    gateway.otherwise = hang;
    const error = await api.call("broadcast", topic, "news").catch((error) => error);
    assert.deepEqual([error.code, error.status, error.maybeDone], ["timeout", null, true]);
    assert.doesNotMatch(error.message, /never sent/);
  },

  async "the timeout covers a response that trickles in, and a list without end"({ driver, gateway, topic }) {
    const open = () => driver.open(gateway.url, { timeoutMs: 500 });
    gateway.otherwise = ({ response }) => {
      const timer = setInterval(() => response.write(" "), 50);
      response.on("close", () => clearInterval(timer));
    };
    await assert.rejects((await open()).call("topicInfo", topic), { code: "timeout" });
    gateway.otherwise = ({ response }) => {
      setTimeout(() => response.end(JSON.stringify({ users: [], next: `${performance.now()}` })), 50);
    };
    await assert.rejects((await open()).call("online"), { code: "timeout" });
  },

  async "a call that could not connect says that it was never sent"({ driver, topic }) {
    const url = `http://127.0.0.1:${await holdPort()}`;
    // On a busy machine, the deadline can pass during an attempt, whose outcome `fetch` does not report.
    const error = await eventually("a call ends between two attempts", async () => {
      const api = await driver.open(url, { timeoutMs: 500 });
      return api.call("broadcast", topic, "news").catch((error) => error.code !== "timeout" && error);
    });
    assert.deepEqual([error.code, error.status, error.maybeDone], ["connection", null, false]);
    assert.match(error.message, /was never sent/);
  },

  async "a call that was sent once never says otherwise"({ t, driver, gateway, topic }) {
    const proxy = await FaultyProxy.start(gateway.url, t);
    const api = await driver.open(proxy.reroute(gateway.url), { timeoutMs: 3000 });
    gateway.otherwise = () => proxy.close();
    const error = await api.call("broadcast", topic, "news").catch((error) => error);
    assert.equal(error.maybeDone, true);
    assert.doesNotMatch(error.message, /never sent/);
  },

  async "maybeDone stays true after an attempt with an unknown outcome"({ driver, gateway, topic }) {
    /** @type {[import("../gateway.js").Answer, boolean][]} */
    const firstAnswers = [
      [({ response }) => response.destroy(), true],
      [page(502), true],
      [page(504), true],
      [refuse(504, "unconfirmed"), true],
      [refuse(503, "unavailable"), false],
      [refuse(429, "rate_limited"), false],
      [refuse(408, "timeout"), false],
    ];
    for (const [index, [first, maybeDone]] of firstAnswers.entries()) {
      const api = await driver.open(gateway.url);
      gateway.script = [first, refuse(503, "unavailable", TOO_LATE)];
      await assert.rejects(api.call("broadcast", topic, "news"), { code: "unavailable", maybeDone }, `row ${index}`);
    }
  },

  async "a removal that gets 503 is maybeDone"({ api, gateway, user, topic }) {
    gateway.otherwise = refuse(503, "unavailable", TOO_LATE);
    await assert.rejects(api.call("disconnect", user), { maybeDone: true });
    await assert.rejects(api.call("kick", user, topic), { maybeDone: true });
    await assert.rejects(api.call("revoke", user), { maybeDone: true });
  },

  async "a failed call does not stop the retries of later calls"({ api, gateway, topic }) {
    for (const failure of [refuse(400, "invalid"), refuse(503, "unavailable", TOO_LATE)]) {
      gateway.script = [failure, page(502)];
      await assert.rejects(api.call("broadcast", topic, "news"), { kind: "wingbeat" });
      await api.call("broadcast", topic, "news");
    }
  },
};
