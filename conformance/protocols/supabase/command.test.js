// Tests that the code that `wingbeat serve --supabase` prints works without changes.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { test } from "node:test";
import { WebSocket } from "ws";

import { Postgres, skipWithoutPostgres } from "../../kit/postgres.js";
import { Program, variable } from "../../kit/program.js";
import { eventually, limit } from "../../kit/wait.js";
import { next, subscribe } from "./suite.js";

const { RealtimeClient } = createRequire(import.meta.url)("@supabase/realtime-js");

/** Starts the server, and returns it and the values of the printed line that creates a client. */
async function clientExample(t, more = []) {
  const command = [variable("WINGBEAT_BINARY"), "serve", "--supabase", "--listen", "127.0.0.1:0", ...more];
  const server = new Program(command, { t, env: { WINGBEAT_SECRET: "a secret of the tests, long enough" }, isQuiet: true });
  const example = await server.untilPrints(/new RealtimeClient\(.*/);
  const [, url, params] = /\((".*"), \{ params: (\{.*\}) \}\)/.exec(example);
  return { url: JSON.parse(url), key: /apikey: "(.*)"/.exec(params)[1], server };
}

for (const [name, more] of [
  ["with a key made for it", []],
  ["with a publishable key", ["--supabase-anon-key", "sb_publishable_mine"]],
]) {
  test(`a client of what is printed broadcasts and is present, ${name}`, limit, async (t) => {
    const { url, key } = await clientExample(t, more);
    const client = new RealtimeClient(url, { params: { apikey: key }, transport: WebSocket });
    t.after(() => client.disconnect());
    const channel = client.channel("room:1", { config: { broadcast: { self: true, ack: true }, presence: { key: "ada" } } });
    const heard = next(channel, "broadcast", { event: "e" });
    const seen = next(channel, "presence", { event: "join" });
    assert.equal((await subscribe(channel)).status, "SUBSCRIBED");
    assert.equal(await channel.send({ type: "broadcast", event: "e", payload: { n: 1 } }), "ok");
    assert.equal(await channel.track({}), "ok");
    assert.deepEqual((await heard).payload, { n: 1 });
    assert.equal((await seen).key, "ada");
    const hidden = client.channel("hidden", { config: { private: true } });
    assert.equal((await subscribe(hidden)).status, "CHANNEL_ERROR", "nobody said who may be there");
  });
}

test("the guide's realtime.send reaches a private and a public channel", { ...limit, skip: skipWithoutPostgres }, async (t) => {
  const database = await Postgres.prepare(t);
  await database.start();
  const apikey = "sb_secret_of_the_tests_and_long_enough";
  const { url } = await clientExample(t, ["--postgres", database.url, "--supabase-secret-key", apikey, "--supabase-anon-key", "sb_publishable_mine"]);
  const client = new RealtimeClient(url, { params: { apikey }, transport: WebSocket });
  t.after(() => client.disconnect());
  const channels = [client.channel("user:7", { config: { private: true } }), client.channel("all")];
  const heard = channels.map((channel) => next(channel, "broadcast", { event: "news" }));
  for (const channel of channels) assert.equal((await subscribe(channel)).status, "SUBSCRIBED");
  await eventually("the node has created its schema", () => database.sql("SELECT wingbeat.version()"));
  const [, recipe] = /```sql\n([^`]*)```/.exec(readFileSync(new URL("../../../docs/guide/supabase.md", import.meta.url), "utf8"));
  await database.sql(`${recipe} SELECT realtime.send('{"unread": 2}', 'news', 'all', false)`);
  assert.deepEqual((await Promise.all(heard)).map(({ payload }) => payload), [{ unread: 1 }, { unread: 2 }]);
});

test("the server warns of a client that asks for postgres_changes", limit, async (t) => {
  const { url, key, server } = await clientExample(t);
  const client = new RealtimeClient(url, { params: { apikey: key }, transport: WebSocket });
  t.after(() => client.disconnect());
  await subscribe(client.channel("todos").on("postgres_changes", { event: "*", schema: "public" }, () => {}));
  await server.untilPrints(/WARN.*postgres_changes/);
});
