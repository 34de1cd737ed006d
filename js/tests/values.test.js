// The client sends the values that it was given, or reports that it cannot.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { runInNewContext } from "node:vm";

import { connected, fakeSocket, FakeTransport, joined, latest } from "./fake.js";

/** @type {Record<string, (value: unknown) => any>} */
const THENABLES = {
  "a promise of another realm": (value) => runInNewContext("Promise.resolve(value)", { value }),
  // biome-ignore lint/suspicious/noThenProperty: the test needs a thenable
  "an object with only then": (value) => ({ then: (/** @type {Function} */ resolve) => void resolve(value) }),
};

for (const [name, later] of Object.entries(THENABLES)) {
  test(`params and tokens may be ${name}`, async (t) => {
    t.mock.timers.enable({ apis: ["setTimeout"] });
    const socket = fakeSocket({ params: () => later({ user: "ann" }), authToken: () => later("abc") });
    socket.connect();
    await setImmediate();
    assert.match(latest().url, /\?user=ann&/);
    assert.deepEqual(latest().protocols, ["phoenix", "base64url.bearer.phx.YWJj", "wingbeat.refusal"]);
    latest().open();
    socket.channel("room:1", () => later({ last: 5 })).join();
    await setImmediate();
    assert.deepEqual(latest().sent[0][4], { last: 5 });
  });
}

for (const vsn of ["1.0.0", "2.0.0"]) {
  test(`version ${vsn} sends null as null, and a missing payload as an object`, (t) => {
    t.mock.timers.enable({ apis: ["setTimeout"] });
    const socket = connected({ vsn });
    for (const payload of [null, undefined]) socket.push({ join_ref: null, ref: "1", topic: "t", event: "e", payload });
    assert.deepEqual(latest().sent.map((message) => message[vsn === "1.0.0" ? "payload" : 4]), [null, {}]);
  });
}

test("an ArrayBuffer of another realm is binary", (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  joined(connected()).push("e", runInNewContext("new Uint8Array([7, 8]).buffer"));
  assert.deepEqual([...new Uint8Array(latest().sent[1]).slice(-2)], [7, 8]);
});

test("a push fails if JSON would lose its content", (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const channel = joined(connected());
  const payloads = { Blob: new Blob(["a"]), Map: new Map([[1, 2]]), Set: [new Set([1])], ArrayBuffer: { file: new ArrayBuffer(1) } };
  for (const [name, payload] of Object.entries(payloads)) {
    const response = channel.push("e", payload).received?.response;
    assert.deepEqual([response?.reason, response?.error.message], ["cannot_encode", `expected a JSON value, found ${name}`]);
  }
  channel.push("e", Object.assign(new Set([1]), { toJSON: () => [1] }));
  assert.deepEqual(latest().sent.map((message) => message[4]), [{}, [1]]);
});

test("a date in the params is sent as in JSON", (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  connected({ params: { since: new Date(0) } });
  assert.equal(new URL(latest().url).searchParams.get("since"), "1970-01-01T00:00:00.000Z");
});

test("params fail if the query would lose their content", (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  for (const params of [{ token: Promise.resolve("not awaited") }, { token: new Proxy({}, { get: (_, key) => (key === "then" ? () => {} : undefined) }) }, new URLSearchParams("token=1")]) {
    const socket = fakeSocket({ params });
    let message = "";
    socket.onError(({ cause }) => (message = cause.message));
    socket.connect();
    assert.match(message, /found (Promise|URLSearchParams)$/);
    assert.deepEqual(FakeTransport.dialled, []);
  }
});
