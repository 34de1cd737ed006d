// `cachedToken`, alone and as the token of a socket and of `follow`.

import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { setImmediate as settle } from "node:timers/promises";
import { cachedToken, follow } from "../wingbeat.js";
import { FakeTransport, fakeSocket, latest } from "./fake.js";

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
});

const LOGGED_OUT = /the user has logged out/;

/** @param {number} ms */
async function pass(ms) {
  mock.timers.tick(ms);
  await settle();
}

/** The page of user 7, and a backend whose requests wait until the test answers them. */
class Page {
  /** @type {((response: Response | Promise<Response>) => void)[]} */ requests = [];
  logouts = 0;
  token = cachedToken(() => new Promise((resolve) => this.requests.push(resolve)), { user: 7, onLogout: () => this.logouts++ });

  /** Answers a request, by default the latest. @param {object | number} answer JSON, or a status */
  async answer(answer, index = -1) {
    this.requests.at(index)?.(typeof answer === "number" ? new Response("", { status: answer }) : Response.json(answer));
    await settle();
  }

  /** Asks for a fresh token, and answers that request. @param {object | number} answer */
  async refresh(answer) {
    const [token] = await Promise.all([this.token(true), this.answer(answer)]);
    return token;
  }
}

test("keeps its token, however old, until the client skips the cache", async () => {
  const page = new Page();
  assert.equal((await Promise.all([page.token(), page.answer({ token: "a", id: 7 })]))[0], "a");
  await pass(86_400_000);
  assert.deepEqual([await page.token(), page.requests.length], ["a", 1]);
  assert.equal(await page.refresh({ token: "b", id: "7" }), "b");
  assert.deepEqual([await page.token(), page.requests.length, page.logouts], ["b", 2, 0]);
});

test("a hanging request blocks no later one, and its late response changes nothing", async () => {
  for (const late of [{ token: "old", id: 7 }, { token: "old", id: 8 }, 401, 500]) {
    const page = new Page();
    const hanging = page.token();
    assert.equal((await Promise.all([page.token(), page.answer({ token: "new", id: 7 })]))[0], "new");
    await page.answer(late, 0);
    assert.deepEqual([await hanging, await page.token(), page.logouts], ["new", "new", 0]);
  }
});

test("the cache serves while a request hangs, and takes a late token if no newer one has come", async () => {
  const page = new Page();
  await page.refresh({ token: "a", id: 7 });
  const slow = page.token(true);
  await assert.rejects(page.refresh(502));
  assert.equal(await page.token(), "a");
  await page.answer({ token: "b", id: 7 }, 1);
  assert.deepEqual([await slow, await page.token()], ["b", "b"]);
});

for (const [name, answer] of Object.entries({ 401: 401, "another user": { token: "b", id: 8 } })) {
  test(`after ${name}, it reports one logout, and gives no token again`, async () => {
    const page = new Page();
    await page.refresh({ token: "a", id: 7 });
    const running = [page.token(true), page.token(true)].map((call) => assert.rejects(call, LOGGED_OUT));
    await assert.rejects(page.refresh(answer), LOGGED_OUT);
    await page.answer(answer, 1);
    await page.answer({ token: "late", id: 7 }, 2);
    await Promise.all(running);
    for (const skipCache of [false, true]) await assert.rejects(page.token(skipCache), LOGGED_OUT);
    assert.deepEqual([page.logouts, page.requests.length], [1, 4]);
  });
}

test("any other failure keeps the cache, is no logout, and quotes no token", async () => {
  const page = new Page();
  await page.refresh({ token: "a", id: 7 });
  const bodies = [{ token: "secret" }, { token: "secret", id: null }, { token: "secret", id: {} }, { id: 7 }, { token: 1, id: 7 }];
  const responses = [
    ...bodies.map((body) => Response.json(body)),
    new Response('{"token": "secret", "id": 9007199254740993}'),
    ...["secret", "<html>Log in</html>", "null"].map((body) => new Response(body)),
    ...[403, 502].map((status) => Response.json({ token: "secret", id: 8 }, { status })),
  ];
  for (const response of responses) {
    const call = page.token(true);
    page.requests.at(-1)?.(response);
    const message = `expected JSON with token and id, or the status 401, got another response with the status ${response.status}`;
    await assert.rejects(call, { message });
  }
  const offline = page.token(true);
  page.requests.at(-1)?.(Promise.reject(new TypeError("fetch failed")));
  await assert.rejects(offline, /fetch failed/);
  assert.deepEqual([await page.token(), page.logouts], ["a", 0]);
});

test("a page that does not name its user fails at once", () => {
  for (const user of /** @type {any[]} */ ([undefined, null, { id: 7 }, NaN, 2 ** 53])) {
    assert.throws(() => cachedToken(assert.fail, { user, onLogout() {} }), /a string or a safe integer as user/);
  }
});

/** The tokens of all connections so far. */
const dialled = () => FakeTransport.dialled.map(({ protocols }) => atob(protocols?.[1]?.split(".").at(-1) ?? ""));

/** A socket that has connected with the token `a`, and has then lost its connection. @param {Page} page */
async function reconnecting(page) {
  const socket = fakeSocket({ authToken: page.token, reconnectAfterMs: () => 100 });
  socket.connect();
  await page.answer({ token: "a", id: 7 });
  latest().open();
  latest().drop();
  await pass(100);
  return socket;
}

async function refuseToken() {
  latest().drop(3003, "token has expired");
  await pass(100);
}

test("a socket reconnects without a request, and replaces a token that has expired meanwhile", async () => {
  const page = new Page();
  await reconnecting(page);
  assert.equal(page.requests.length, 1);
  await refuseToken();
  await page.answer({ token: "b", id: 7 });
  assert.deepEqual(dialled(), ["a", "a", "b"]);
});

test("an expired token is no final refusal while the backend is down, and is replaced when the backend is back", async () => {
  const page = new Page();
  const socket = await reconnecting(page);
  /** @type {string[]} */
  const reasons = [];
  socket.onError(({ reason }) => reasons.push(reason));
  for (let round = 0; round < 60; round++) {
    await refuseToken();
    await page.answer(502);
    await pass(1000);
  }
  await refuseToken();
  await page.answer({ token: "b", id: 7 });
  assert.equal(dialled().at(-1), "b");
  assert.deepEqual([reasons.includes("token_refused"), page.logouts], [false, 0]);
});

test("a socket never connects with the token of another user", async () => {
  const page = new Page();
  await reconnecting(page);
  await refuseToken();
  await page.answer({ token: "b", id: 8 });
  for (let round = 0; round < 10; round++) await pass(1000);
  assert.deepEqual([dialled(), page.logouts, page.requests.length], [["a", "a"], 1, 2]);
});

test("follow reuses the token after an outage, and fetches one after a refusal", async (t) => {
  const page = new Page();
  const statuses = [502, 403, 502];
  /** @type {(string | null)[]} */
  const tokens = [];
  t.mock.method(globalThis, "fetch", async (/** @type {string} */ _, /** @type {RequestInit} */ { headers }) => {
    tokens.push(new Headers(headers).get("authorization"));
    return new Response("", { status: statuses.shift() });
  });
  t.after(follow("http://server/sse?topic=a", page.token, () => {}));
  await page.answer({ token: "a", id: 7 });
  for (const ms of [5000, 5000]) await pass(ms);
  await page.answer({ token: "b", id: 7 });
  assert.deepEqual([tokens, page.requests.length], [["Bearer a", "Bearer a", "Bearer b"], 2]);
});
