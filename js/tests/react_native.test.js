// Tests long polling with the globals of React Native: no usable URL, no TextEncoder and TextDecoder, and responses
// whose progress only XMLHttpRequest reports.

import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { LongPoll, Socket } from "../wingbeat.js";
import { settle } from "./fake_fetch.js";

/** @type {any[]} */
const requests = [];
const latest = (/** @type {string} */ method) => requests.filter((request) => request.method === method).at(-1);

class FakeXhr {
  /** @type {Record<string, string>} */
  headers = {};
  responseText = "";
  isAborted = false;
  onloadend = () => {};

  /** @param {string} method @param {string} address */
  open(method, address) {
    Object.assign(this, { method, address });
  }

  /** @param {string} name @param {string} value */
  setRequestHeader(name, value) {
    this.headers[name] = value;
  }

  getResponseHeader() {
    return null;
  }

  /** @param {string} body */
  send(body) {
    requests.push(Object.assign(this, { body }));
  }

  abort() {
    this.isAborted = true;
    this.onloadend();
  }

  /** @param {unknown} json */
  answer(json) {
    this.responseText = JSON.stringify(json);
    this.onloadend();
    return settle();
  }
}

const lacking = { URL: undefined, fetch: undefined, TextEncoder: undefined, TextDecoder: undefined };
// React Native has a WebSocket of its own. That of Node.js fails to load without TextDecoder.
const globals = { WebSocket: class {}, ...lacking, navigator: { product: "ReactNative" }, XMLHttpRequest: FakeXhr };
for (const [name, value] of Object.entries(globals)) Object.defineProperty(globalThis, name, { value });

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
});

test("a client in React Native joins, and exchanges binary messages", async () => {
  const socket = new Socket("ws://server/socket", { transport: LongPoll, authToken: "secret" });
  socket.connect();
  await settle();
  const channel = socket.channel("ż:🐦");
  channel.join();
  await latest("GET").answer({ status: 410, token: "S", messages: [] });
  const { address, headers, body } = latest("POST");
  assert.equal(address, "http://server/socket/longpoll?vsn=2.0.0&phx_history=1&token=S");
  assert.equal(headers["X-Phoenix-AuthToken"], "secret");
  await latest("POST").answer({ status: 200 });

  /** @type {number[]} */
  const heard = [];
  channel.on("é", (payload) => heard.push(...new Uint8Array(payload)));
  const [joinRef, ref] = JSON.parse(body);
  const reply = JSON.stringify([joinRef, ref, "ż:🐦", "phx_reply", { status: "ok", response: {} }]);
  const binary = Buffer.from([2, 7, 2, ...Buffer.from("ż:🐦é"), 255]).toString("base64");
  await latest("GET").answer({ status: 200, token: "S", messages: [reply, { binary }] });
  assert.deepEqual([channel.state, heard], ["joined", [255]]);

  channel.push("é", Uint8Array.of(255).buffer);
  await settle();
  assert.deepEqual([...Buffer.from(latest("POST").body, "base64").subarray(-10)], [...Buffer.from("ż:🐦é"), 255]);
  socket.disconnect();
});

test("in React Native, too, only silence ends a request", async () => {
  const transport = new LongPoll("ws://server/socket/websocket");
  await settle();
  await latest("GET").answer({ status: 410, token: "S", messages: [] });
  const poll = latest("GET");
  for (let part = 0; part < 3; part++) {
    mock.timers.tick(19_999);
    poll.onprogress({});
  }
  mock.timers.tick(19_999);
  assert.equal(poll.isAborted, false);
  mock.timers.tick(1);
  await settle();
  assert.deepEqual([poll.isAborted, transport.readyState], [true, 3]);
});
