// Tests the example `replay` of `crates/supabase`: @supabase/realtime-js requests the recent messages of a private
// channel.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { after, test } from "node:test";
import { WebSocket } from "ws";

import { Program, variable } from "../../kit/program.js";
import { limit } from "../../kit/wait.js";
import { token } from "./server.js";
import { subscribe } from "./suite.js";

const { RealtimeClient } = createRequire(import.meta.url)("@supabase/realtime-js");

const SECRET = "a secret of the example, as long as it has to be";

const server = await Program.start([variable("REPLAY_EXAMPLE")], { env: { PORT: "0", SUPABASE_JWT_SECRET: SECRET } });
after(() => server.stop());

for (const vsn of ["1.0.0", "2.0.0"]) {
  test(`what was said is replayed, then comes what is new, with version ${vsn}`, limit, async (t) => {
    const open = (replay) => {
      const params = { apikey: token({ role: "authenticated", sub: "7" }, 600, SECRET) };
      const client = new RealtimeClient(`ws://${server.address}/realtime/v1`, { vsn, transport: WebSocket, params });
      t.after(() => client.disconnect());
      const channel = client.channel(`chat:${vsn}`, { config: { private: true, broadcast: { ack: true, replay } } });
      const heard = [];
      const waiting = new Set();
      channel.on("broadcast", { event: "said" }, ({ payload: { n }, meta }) => {
        heard.push([n, meta?.replayed ?? false, typeof meta?.id]);
        for (const look of waiting) look();
      });
      const until = (count) =>
        new Promise((resolve) => {
          const look = () => heard.length >= count && resolve(heard);
          waiting.add(look);
          look();
        });
      return { channel, until };
    };
    const speaker = open();
    assert.equal((await subscribe(speaker.channel)).status, "SUBSCRIBED");
    // Version 1 has no `persist`, but the server keeps its messages, too.
    const more = vsn === "1.0.0" ? {} : { persist: true };
    const say = (n) => speaker.channel.send({ type: "broadcast", event: "said", payload: { n }, ...more });
    for (const n of [1, 2, 3]) assert.equal(await say(n), "ok");

    const listener = open({ since: Date.now() - 60_000, limit: 2 });
    assert.equal((await subscribe(listener.channel)).status, "SUBSCRIBED");
    assert.equal(await say(4), "ok");
    const replayed = [2, 3].map((n) => [n, true, "string"]);
    assert.deepEqual(await listener.until(3), [...replayed, [4, false, "undefined"]]);

    const late = open({ since: Date.now() + 60_000 });
    assert.equal((await subscribe(late.channel)).status, "SUBSCRIBED");
    assert.equal(await say(5), "ok");
    assert.deepEqual(await late.until(1), [[5, false, "undefined"]]);
  });
}
