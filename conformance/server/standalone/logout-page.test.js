// Runs the `curl` commands of docs/guide/server-auth.md.

import assert from "node:assert/strict";
import { tmpdir } from "node:os";
import { test } from "node:test";

import { limit } from "../../kit/wait.js";
import { Reader } from "../../manual/projects/reader.js";
import { API_KEY, serve, sign } from "./server.js";
import { User } from "./user.js";

test("the page's commands remove a user from a topic, and log the user out", limit, async (t) => {
  const server = await serve(t, "--allow inbox:{sub}");
  const reader = new Reader(t, tmpdir(), "server-auth.md", { 4000: server.port });
  /** @param {string} text */
  const run = (text) => reader.run(`WINGBEAT_API_KEY=${API_KEY}\n${reader.take(text)}`);
  const token = sign({ sub: "7", topics: { "team:1": ["join"] } });
  const user = await User.connect(server, token);
  assert.equal((await user.join("team:1")).status, "ok");

  await run('"topic"');
  await user.first("team:1", "phx_close");
  assert.equal((await user.join("team:1")).status, "error");
  assert.equal((await user.join("inbox:7")).status, "ok");

  await run('"id"');
  await user.closed;
  await assert.rejects(User.connect(server, token), /403/);
});
