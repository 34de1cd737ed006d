// Tests that `wingbeat join` prints each message of a history once and in order, although its connection is cut at
// random.

import assert from "node:assert/strict";
import { test } from "node:test";

import { skipIfChosen } from "../../kit/brokers.js";
import { startReferenceApp, variable } from "../../kit/program.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { limit } from "../../kit/wait.js";
import { RustListener, Speaker } from "./fleet.js";

const TOPIC = "log:terminal";

const CUTS = 3;

/** The messages of one burst. They are more bytes than a connection may carry. */
const BURST = 20;

test("wingbeat join misses nothing when it is cut off", { skip: skipIfChosen, ...limit }, async (t) => {
  const node = await startReferenceApp({ t });
  const proxy = await FaultyProxy.start(node.address, t);
  const listener = new RustListener(variable("WINGBEAT_BINARY"), proxy.address, TOPIC);
  const speaker = await Speaker.start(node.address, [TOPIC]);
  t.after(() => {
    listener.leave();
    speaker.disconnect();
  });
  await listener.joined;
  proxy.cutWithin(1_000);
  let said = 0;
  while (proxy.cuts < CUTS) {
    await Promise.all(Array.from({ length: BURST }, () => speaker.say(TOPIC, ++said)));
    await listener.hears(said);
  }
  assert.equal(listener.fault(said), undefined);
});
