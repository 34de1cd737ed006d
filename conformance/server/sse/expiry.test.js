// A stream ends when its token expires. `follow` opens the next one.

import assert from "node:assert/strict";
import { test } from "node:test";

import { follow } from "../../../js/wingbeat.js";
import { eventually, limit } from "../../kit/wait.js";
import { api, now, serve, sign } from "../standalone/server.js";
import { inChromium } from "./readers.js";

const topic = "inbox:7";

test("after its token has expired, a page continues with a new one, and misses nothing", limit, async (t) => {
  const server = await serve(t, "--allow inbox:{sub} --history inbox:*");
  const events = [];
  const hasExpired = () => events.some(({ payload }) => payload.reason === "token_expired");
  let sending;
  await inChromium(t, {
    url: `${server.url}/socket/sse?topic=${topic}`,
    // A busy machine may let a short token expire before it is used. The page then asks for the next one.
    token: async () => {
      if (!hasExpired()) return sign({ sub: "7", exp: now() + 2 });
      // No stream is open now, so only the history can deliver this message.
      sending ??= api(server, "broadcast", { topic, event: "said", payload: { n: 1 } });
      await sending;
      return sign({ sub: "7" });
    },
    onEvent: (envelope) => events.push(envelope),
  });
  await eventually("the page gets the message", () => events.some(({ event }) => event === "said"));
  const { state, missed } = events.findLast(({ event }) => event === "phx_history").payload;
  assert.deepEqual({ state, missed }, { state: "recovered", missed: 1 });
});

test("a user is still in the presence list when the stream has ended with its token", limit, async (t) => {
  const server = await serve(t, "--allow inbox:{sub}=presence");
  const token = () => sign({ sub: "7", exp: now() + 2 });
  await new Promise((resolve) => {
    const stop = follow(`${server.url}/socket/sse?topic=${topic}`, token, ({ payload }) => {
      if (payload.reason === "token_expired") resolve(stop());
    });
    t.after(stop);
  });
  assert.deepEqual(Object.keys((await api(server, `presence?topic=${topic}`)).presences), ["7"]);
});
