// Two habits of libraries that the checker of promises does not reach.

import assert from "node:assert/strict";
import { test } from "node:test";
import polyfill from "event-source-polyfill";

import { holdAddress } from "../../kit/port.js";
import { Program } from "../../kit/program.js";
import { nodeRecipe } from "../../kit/recipes.js";
import { eventually, limit } from "../../kit/wait.js";
import { serve, sign } from "../standalone/server.js";

async function startServer(t) {
  const address = await holdAddress();
  const start = () => serve(t, `--listen ${address} --allow news --history news`, { PORT: undefined });
  const server = await start();
  return { url: `${server.url}/socket/sse?topic=news`, restart: () => server.stop("SIGKILL").then(start) };
}

test("a process that only runs the recipe for eventsource 5 outlives a restart", limit, async (t) => {
  const { url, restart } = await startServer(t);
  const code = `${nodeRecipe(5)} subscribe("${url}", () => "${sign({ sub: "7" })}", ({ payload }) => console.log(payload.state));`;
  const program = new Program([process.execPath, "--input-type=module", "--eval", code], { t });
  await program.untilPrints(/^new$/);
  await restart();
  await program.untilPrints(/^gap$/);
});

test("event-source-polyfill learns of a gap when it reconnects by itself", limit, async (t) => {
  // The library prints each failed request.
  t.mock.method(console, "error", () => {});
  const { url, restart } = await startServer(t);
  const source = new polyfill.EventSourcePolyfill(`${url}&token=${sign({ sub: "7" })}`);
  const states = [];
  source.onmessage = ({ data }) => {
    const { event, payload } = JSON.parse(data);
    if (event === "phx_history" && states.push(payload.state) === 2) source.close();
  };
  await eventually("the stream opens", () => states.length === 1);
  await restart();
  await eventually("the stream opens again", () => states.length === 2);
  assert.deepEqual(states, ["new", "gap"]);
});
