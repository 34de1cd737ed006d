import assert from "node:assert/strict";
import { test } from "node:test";
import { inspect } from "node:util";
import { Socket } from "../wingbeat.js";
import { FakeTransport, latest } from "./fake.js";

test("the logger gets no token and no password", (t) => {
  t.mock.timers.enable({ apis: ["setTimeout", "Date"] });
  /** @type {string[]} */
  const lines = [];
  const socket = new Socket("ws://ada:hush@server/socket", {
    transport: /** @type {any} */ (FakeTransport),
    params: { ticket: "hush" },
    authToken: "hush",
    logger: (...line) => lines.push(inspect(line, { depth: null, breakLength: Infinity, compact: true })),
  });
  socket.connect();
  const conn = latest();
  conn.open();
  const channel = socket.channel("room:1", { ticket: "hush" });
  channel.join();
  conn.reply("ok", { accessToken: "hush" });
  channel.push("login", { users: [{ name: "Ada", password: "hush" }] });
  assert.equal(conn.sent.at(-1)[4].users[0].password, "hush");
  conn.onmessage?.({ data: "hush" });
  conn.onerror?.(new SyntaxError(`cannot connect to ${conn.url}`));
  conn.onerror?.({ type: "error", target: conn });
  conn.onclose?.({ code: 1006, target: conn });

  assert.doesNotMatch(lines.join("\n"), /hush/);
  for (const shown of ["ws://server/socket", "ticket: '[FILTERED]'", "name: 'Ada'", "SyntaxError", "code: 1006"]) {
    assert.ok(lines.some((line) => line.includes(shown)), `${shown} in ${lines.join("\n")}`);
  }
});
