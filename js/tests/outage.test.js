// Firefox delays a WebSocket after each one that has failed, so the client waits for the server with plain requests.

import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { connected, FakeTransport, latest } from "./fake.js";
import { settle } from "./fake_fetch.js";

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
});

const up = async () => ({ status: 200 });
const badGateway = async () => ({ status: 502 });
const failure = () => Promise.reject(new TypeError("NetworkError"));
const timeout = () => Promise.reject(new DOMException("", "TimeoutError"));

/**
 * Connects in a page, and loses the connection. The socket then makes an attempt each second.
 * @param {() => Promise<unknown>} respond to the requests before the loss
 */
async function lose(respond, userAgent = "Gecko Firefox/140.0", origin = "http://page") {
  const fetch = mock.fn((/** @type {string} */ _) => respond());
  for (const [name, value] of Object.entries({ fetch, WebSocket: FakeTransport, navigator: { userAgent }, location: { origin } })) {
    Object.defineProperty(globalThis, name, { value, configurable: true });
  }
  const socket = connected({ reconnectAfterMs: () => 1000 });
  await settle();
  latest().drop();
  return { socket, fetch };
}

/** Refuses the handshakes of some seconds, and counts them. @param {number} seconds */
async function handshakes(seconds) {
  const before = FakeTransport.dialled.length;
  for (let second = 0; second < seconds; second++) {
    mock.timers.tick(1000);
    await settle();
    latest().refuse();
  }
  return FakeTransport.dialled.length - before;
}

test("an outage costs one handshake in three minutes, and the next follows its end at once", async () => {
  for (const down of [badGateway, failure]) {
    const { socket, fetch } = await lose(up);
    fetch.mock.mockImplementation(down);
    assert.deepEqual([await handshakes(170), await handshakes(20)], [1, 1]);
    fetch.mock.mockImplementation(up);
    assert.equal(await handshakes(1), 1);
    socket.disconnect();
  }
});

test("requests that hang or have never worked hold back no handshake", async () => {
  for (const [before, after] of /** @type {const} */ ([[up, timeout], [failure, failure], [badGateway, badGateway]])) {
    const { socket, fetch } = await lose(before);
    fetch.mock.mockImplementation(after);
    assert.equal(await handshakes(5), 5);
    socket.disconnect();
  }
});

test("only Firefox makes requests, and they carry no params", async () => {
  for (const { userAgent, origin, addresses } of [
    { origin: "http://page", addresses: ["http://server/wingbeat.js"] },
    { origin: "http://server", addresses: ["http://server/socket/"] },
    { userAgent: "Chrome/140.0", addresses: [] },
  ]) {
    const { socket, fetch } = await lose(up, userAgent, origin);
    assert.deepEqual(fetch.mock.calls.map((call) => call.arguments[0]), addresses);
    socket.disconnect();
  }
});

test("a disconnect during a request ends the attempt", async () => {
  const { socket } = await lose(up);
  await handshakes(1);
  mock.timers.tick(1000);
  socket.disconnect();
  assert.equal(await handshakes(5), 0);
});

test("an application that counts failed attempts can change to another server", async () => {
  for (const hook of /** @type {const} */ (["onError", "onClose", "params"])) {
    const { socket, fetch } = await lose(up);
    fetch.mock.mockImplementation(failure);
    let calls = 0;
    const count = () => {
      if (++calls === 4) socket.endPoint = "ws://other/socket";
      return {};
    };
    if (hook === "params") socket.params = count;
    else if (hook === "onError") socket.onError(count);
    else socket.onClose(count);
    await handshakes(5);
    assert.match(latest().url, /^ws:..other/, hook);
    assert.equal(await handshakes(3), 3, "no request to the other server has worked yet");
    socket.disconnect();
  }
});
