// Tests that the inspector opens what Chromium records about a WebSocket: the HAR file of its developer tools, and the
// debugger's events as lines of JSON. The events are real; the test builds the HAR file from them.

import assert from "node:assert/strict";
import { test } from "node:test";

import { chromiumForFile } from "../../kit/chromium.js";
import { App } from "./app.js";
import { Onlooker, WIDE } from "./onlooker.js";

const browser = await chromiumForFile();

const EVENTS = /** @type {const} */ ([
  "Network.webSocketCreated",
  "Network.webSocketWillSendHandshakeRequest",
  "Network.webSocketHandshakeResponseReceived",
  "Network.webSocketFrameSent",
  "Network.webSocketFrameReceived",
  "Network.webSocketFrameError",
  "Network.webSocketClosed",
]);

/** Opens a socket in a page, sends messages and closes it. Returns the debugger's events. @param {App} app */
async function watched(app) {
  const page = await (await browser.newContext()).newPage();
  await page.goto(`http://${app.app}/wingbeat.js`);
  const debug = await page.context().newCDPSession(page);
  /** @type {{method: string, params: any}[]} */
  const events = [];
  for (const method of EVENTS) debug.on(method, (params) => events.push({ method, params }));
  const over = new Promise((resolve) => debug.on("Network.webSocketClosed", resolve));
  await debug.send("Network.enable");
  await page.evaluate(async (url) => {
    const socket = new WebSocket(url);
    await new Promise((resolve) => (socket.onopen = resolve));
    const answered = new Promise((resolve) => (socket.onmessage = resolve));
    socket.send(JSON.stringify(["1", "1", "room:lobby", "phx_join", {}]));
    socket.send(new Uint8Array([0, 1, 1, 10, 3, ...new TextEncoder().encode("12room:lobbysay"), 255, 0]));
    await answered;
    socket.close();
  }, `ws://${app.app}/socket/websocket?vsn=2.0.0&user=ada`);
  await over;
  return events;
}

/**
 * Returns the HAR file that the developer tools would save for these events.
 * @param {{method: string, params: any}[]} events
 */
function har(events) {
  const one = (/** @type {string} */ name) => events.find(({ method }) => method.endsWith(name))?.params;
  const [created, asked, answered] = ["Created", "WillSendHandshakeRequest", "HandshakeResponseReceived"].map(one);
  const fields = (/** @type {object} */ headers) => Object.entries(headers).map(([name, value]) => ({ name, value }));
  const messages = events.flatMap(({ method, params }) => {
    const type = { FrameSent: "send", FrameReceived: "receive" }[method.replace("Network.webSocket", "")];
    if (type === undefined) return [];
    const time = asked.wallTime + params.timestamp - asked.timestamp;
    return [{ type, time, opcode: params.response.opcode, data: params.response.payloadData }];
  });
  const request = { method: "GET", url: created.url, httpVersion: "HTTP/1.1", headers: fields(asked.request.headers) };
  const response = { status: answered.response.status, statusText: "", headers: fields(answered.response.headers) };
  const entry = {
    _resourceType: "websocket",
    _webSocketMessages: messages,
    startedDateTime: new Date(asked.wallTime * 1000).toISOString(),
    time: 1,
    request: { ...request, queryString: [], cookies: [], headersSize: -1, bodySize: 0 },
    response: { ...response, httpVersion: "HTTP/1.1", cookies: [], content: { size: 0, mimeType: "x-unknown" } },
    cache: {},
    timings: { send: 0, wait: 1, receive: 0 },
  };
  return { log: { version: "1.2", creator: { name: "WebInspector", version: "537.36" }, pages: [], entries: [entry] } };
}

test("cl_har7_har8_har9_har10_har11_what_chromium_has_seen_opens_here", async (t) => {
  const app = await App.start(t);
  const events = await watched(app);
  assert.ok(events.length >= 7, JSON.stringify(events));
  const lines = events.map((event) => `${JSON.stringify(event)}\n`).join("");
  const files = {
    "chromium.har": Buffer.from(JSON.stringify(har(events))),
    "events.ndjson": Buffer.from(lines),
    // The encoding of Windows PowerShell 5.
    "events-utf16.ndjson": Buffer.from(`\ufeff${lines}`, "utf16le"),
  };
  for (const [name, buffer] of Object.entries(files)) {
    const onlooker = new Onlooker(await (await browser.newContext({ viewport: WIDE })).newPage());
    await onlooker.open(app.inspector(app.app));
    const { page } = onlooker;
    await page.getByRole("button", { name: "Files…" }).click();
    const file = { name, mimeType: "application/json", buffer };
    await page.getByLabel(/A recording of this inspector/).setInputFiles(file);
    await page.getByText(`1 socket read from ${name}.`).waitFor();
    await page.getByRole("dialog").getByRole("button", { name: "Close" }).click();
    await page.getByRole("option", { name: /\/socket\/websocket/ }).last().click();
    await onlooker.lines("room:lobby phx_join").first().waitFor();
    await onlooker.lines("room:lobby say").first().waitFor();
    await onlooker.lines("phx_reply ok").first().waitFor();
    assert.deepEqual(onlooker.faults, []);
  }
});
