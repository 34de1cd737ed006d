// The tests that each version of @supabase/realtime-js must pass in Node. `can` names the features that not all
// versions have; without them, their tests are left out.

import assert from "node:assert/strict";
import { after, afterEach, before, describe, test } from "node:test";

import { limit, PATIENCE } from "../../kit/wait.js";
import { anon, API_KEY, start, token, user } from "./server.js";

/** Subscribes, and returns the first status that the callback gets. */
export function subscribe(channel) {
  return new Promise((resolve) => channel.subscribe((status, error) => resolve({ status, error: error?.message })));
}

/** Returns the next message of this type on the channel that `wanted` accepts. */
export function next(channel, type, filter, wanted = () => true) {
  return new Promise((resolve) => channel.on(type, filter, (payload) => wanted(payload) && resolve(payload)));
}

const subscribed = { status: "SUBSCRIBED", error: undefined };

/** Subscribes. Returns a function that waits for a status of the channel. */
function statuses(channel) {
  const told = [];
  const waiting = new Set();
  channel.subscribe((status, error) => {
    told.push({ status, error: error?.message });
    for (const look of waiting) look();
  });
  return (wanted) =>
    new Promise((resolve) => {
      const look = () => {
        const index = told.findIndex((one) => one.status === wanted);
        if (index < 0) return;
        waiting.delete(look);
        resolve(told.splice(0, index + 1).at(-1));
      };
      waiting.add(look);
      look();
    });
}

/** The tests of one client: its name, its class, its options, and what it supports. */
export function suite({ name, RealtimeClient, options = {}, can }) {
  describe(name, () => {
    const run = { can, clients: [] };
    run.client = (key = anon(), more = {}) => {
      const client = new RealtimeClient(`ws://${run.server.address}/realtime/v1`, {
        reconnectAfterMs: () => 50,
        ...options,
        ...more,
        params: { apikey: key, ...more.params },
      });
      run.clients.push(client);
      return client;
    };
    before(async () => {
      run.server = await start();
    });
    afterEach(() => {
      for (const client of run.clients) client.disconnect();
      run.clients = [];
    });
    after(() => run.server.stop());
    for (const part of [subscribing, broadcasting, bytes, sendingByHttp, presence, privacy, tokens, changes, recovering]) part(run);
  });
}

function subscribing(run) {
  test("subscribes, unsubscribes, and is told that it is closed", limit, async () => {
    const channel = run.client().channel("life");
    const told = statuses(channel);
    assert.deepEqual(await told("SUBSCRIBED"), subscribed);
    assert.equal(await channel.unsubscribe(), "ok");
    assert.equal((await told("CLOSED")).status, "CLOSED");
  });

  test("a publishable key is as good as an anonymous token", limit, async () => {
    assert.deepEqual(await subscribe(run.client(API_KEY).channel("published")), subscribed);
  });

  test("a channel without a name is refused with a reason", limit, async () => {
    const { status, error } = await subscribe(run.client().channel(""));
    assert.equal(status, "CHANNEL_ERROR");
    assert.match(error, /TopicNameRequired: You must provide a topic name/);
  });

  test("a key that is not believed does not connect", limit, async () => {
    for (const key of ["nonsense", token({ role: "anon" }, 600, "another secret that is long enough too")]) {
      const { status } = await subscribe(run.client(key).channel("nobody"));
      assert.equal(status, "CHANNEL_ERROR");
      const url = new URL(`http://${run.server.address}/realtime/v1/websocket`);
      url.search = new URLSearchParams({ apikey: key, vsn: "2.0.0" });
      const answer = await fetch(url);
      assert.equal(answer.status, 401);
      assert.equal(typeof (await answer.json()).error, "string");
    }
  });
}

function broadcasting(run) {
  test("what one broadcasts the other hears, and oneself only who wants it", limit, async () => {
    const [one, other] = [run.client().channel("hear"), run.client().channel("hear", { config: { broadcast: { self: true } } })];
    const heard = [];
    one.on("broadcast", { event: "cursor" }, ({ payload }) => heard.push(payload.n));
    const toOther = next(other, "broadcast", { event: "cursor" }, ({ payload }) => payload.n === 1);
    assert.deepEqual(await Promise.all([subscribe(one), subscribe(other)]), [subscribed, subscribed]);
    const payload = { n: 1, text: "wörld 🐦", nested: [1, 2.5, null] };
    assert.equal(await one.send({ type: "broadcast", event: "cursor", payload }), "ok");
    const { event, payload: got, type } = await toOther;
    assert.deepEqual({ event, got, type }, { event: "cursor", got: payload, type: "broadcast" });
    const toSelf = next(other, "broadcast", { event: "*" }, ({ payload }) => payload.n === 2);
    const toOne = next(one, "broadcast", { event: "cursor" }, ({ payload }) => payload.n === 2);
    await other.send({ type: "broadcast", event: "cursor", payload: { n: 2 } });
    await Promise.all([toSelf, toOne]);
    assert.deepEqual(heard, [2], "nothing of its own came to who does not want it");
  });

  test("a broadcast is acknowledged to who asks for that", limit, async () => {
    const channel = run.client().channel("ack", { config: { broadcast: { ack: true } } });
    await subscribe(channel);
    assert.equal(await channel.send({ type: "broadcast", event: "e", payload: { n: 1 } }, { timeout: PATIENCE }), "ok");
    const large = { text: "x".repeat(300_000) };
    assert.equal(await channel.send({ type: "broadcast", event: "e", payload: large }, { timeout: PATIENCE }), "error");
  });

  test("who sends too much without asking for an answer is told why", limit, async () => {
    const channel = run.client().channel("large");
    const told = next(channel, "system", {});
    await subscribe(channel);
    channel.send({ type: "broadcast", event: "e", payload: { text: "x".repeat(300_000) } });
    assert.deepEqual(await told, {
      extension: "broadcast",
      status: survivable(run),
      message: "payload_size_exceeded",
      channel: "large",
    });
  });
}

/** The status of an error after which the channel continues. Only clients of protocol 2 can read bytes. */
const survivable = (run) => (run.can.bytes ? "error" : "warning");

function bytes(run) {
  if (!run.can.bytes) return;

  test("bytes travel, and who cannot read them is told", limit, async () => {
    const [one, other] = [run.client().channel("bytes"), run.client().channel("bytes")];
    const old = run.client(anon(), { vsn: "1.0.0" }).channel("bytes");
    const [toOther, toOld] = [next(other, "broadcast", { event: "é" }), next(old, "system", {})];
    await Promise.all([subscribe(one), subscribe(other), subscribe(old)]);
    const sent = Uint8Array.from([0, 1, 127, 128, 255]);
    await one.send({ type: "broadcast", event: "é", payload: sent.buffer });
    const { payload } = await toOther;
    assert.deepEqual([...new Uint8Array(payload)], [...sent]);
    assert.match((await toOld).message, /cannot be read with protocol 1\.0\.0/);
  });

  test("clients of both versions of the wire hear each other", limit, async () => {
    const [one, old] = [run.client().channel("both"), run.client(anon(), { vsn: "1.0.0" }).channel("both")];
    const [toOne, toOld] = [next(one, "broadcast", { event: "up" }), next(old, "broadcast", { event: "down" })];
    await Promise.all([subscribe(one), subscribe(old)]);
    await one.send({ type: "broadcast", event: "down", payload: { n: 1 } });
    await old.send({ type: "broadcast", event: "up", payload: { n: 2 } });
    assert.deepEqual([(await toOld).payload, (await toOne).payload], [{ n: 1 }, { n: 2 }]);
  });

  test("what is to be stored is refused: there is nowhere to store it", limit, async () => {
    const channel = run.client(user("7")).channel("of:7", { config: { private: true, broadcast: { ack: true } } });
    assert.deepEqual(await subscribe(channel), subscribed);
    const answer = await channel.send({ type: "broadcast", event: "e", payload: {}, persist: true });
    assert.match(answer, /does not keep the broadcasts/);
  });
}

function sendingByHttp(run) {
  test("what is sent before the channel has joined goes by HTTP", limit, async () => {
    const hearing = run.client().channel("by http");
    const heard = next(hearing, "broadcast", { event: "early" });
    await subscribe(hearing);
    const channel = run.client().channel("by http");
    assert.equal(await channel.send({ type: "broadcast", event: "early", payload: { n: 1 } }), "ok");
    assert.deepEqual((await heard).payload, { n: 1 });
  });

  test("a private message by HTTP is taken from who may send it, and no other", limit, async () => {
    const hearing = run.client(user("7")).channel("of:7", { config: { private: true } });
    const stranger = run.client().channel("of:7");
    const heard = next(hearing, "broadcast", { event: "early" });
    const overheard = [];
    stranger.on("broadcast", { event: "*" }, (payload) => overheard.push(payload));
    const known = next(stranger, "broadcast", { event: "public" });
    await Promise.all([subscribe(hearing), subscribe(stranger)]);
    const send = (key) => run.client(key).channel("of:7", { config: { private: true } });
    const message = { type: "broadcast", event: "early", payload: { n: 1 } };
    assert.equal(await send(user("8")).send(message), "error");
    assert.equal(await send(user("7")).send(message), "ok");
    assert.deepEqual((await heard).payload, { n: 1 });
    await run.client().channel("of:7").send({ type: "broadcast", event: "public", payload: {} });
    await known;
    assert.equal(overheard.length, 1, "a public channel of the same name hears nothing of the private one");
  });

  if (!run.can.httpSend) return;

  test("httpSend takes JSON and bytes, names of any kind, and says what is wrong", limit, async () => {
    const channel = run.client().channel("http: a/b c%é?&+#");
    const [json, bytes] = [next(channel, "broadcast", { event: "j/s é+" }), next(channel, "broadcast", { event: "bytes" })];
    await subscribe(channel);
    assert.deepEqual(await channel.httpSend("j/s é+", { n: 1 }), { success: true });
    assert.deepEqual((await json).payload, { n: 1 });
    const sent = Uint8Array.from([0, 255]);
    assert.deepEqual(await channel.httpSend("bytes", sent), { success: true });
    assert.deepEqual([...new Uint8Array((await bytes).payload)], [...sent]);
    const denied = run.client().channel("of:7", { config: { private: true } });
    await assert.rejects(denied.httpSend("e", {}), /You do not have permissions to write to this Channel topic: of:7/);
    await assert.rejects(run.client("nonsense").channel("a").httpSend("e", {}), /not a valid JWT/);
  });
}

function presence(run) {
  const keys = (channel) => Object.keys(channel.presenceState()).sort();

  test("two see each other come, change and go", limit, async () => {
    const make = (key) => run.client().channel("who", { config: { presence: { key } } });
    const [alice, bob] = [make("alice"), make("bob")];
    const until = (channel, event, wanted) => next(channel, "presence", { event }, wanted);
    const firstSync = until(alice, "sync");
    const aliceJoins = until(bob, "join", ({ key, newPresences }) => key === "alice" && newPresences[0].mood === "calm");
    const bobJoins = until(alice, "join", ({ key }) => key === "bob");
    const aliceChanges = until(bob, "join", ({ key, newPresences }) => key === "alice" && newPresences[0].mood === "gay");
    const aliceLeaves = until(bob, "leave", ({ key, currentPresences }) => key === "alice" && currentPresences.length === 0);
    const bobLeaves = until(alice, "leave", ({ key }) => key === "bob");
    assert.deepEqual(await Promise.all([subscribe(alice), subscribe(bob)]), [subscribed, subscribed]);
    await firstSync;
    assert.equal(await alice.track({ mood: "calm" }), "ok");
    const { newPresences } = await aliceJoins;
    assert.equal(typeof newPresences[0].presence_ref, "string");
    assert.equal(await bob.track({}), "ok");
    await bobJoins;
    assert.deepEqual(keys(alice), ["alice", "bob"]);
    assert.equal(await alice.track({ mood: "gay" }), "ok");
    await aliceChanges;
    assert.equal(bob.presenceState().alice.length, 1);
    assert.equal(await alice.untrack(), "ok");
    await aliceLeaves;
    assert.deepEqual(keys(bob), ["bob"]);
    await bob.unsubscribe();
    await bobLeaves;
  });

  test("who comes late sees who is there, and who has no key gets one", limit, async () => {
    const early = run.client().channel("late");
    const tracked = next(early, "presence", { event: "join" });
    await subscribe(early);
    await early.track({ n: 1 });
    await tracked;
    const late = run.client().channel("late");
    const seen = next(late, "presence", { event: "join" });
    await subscribe(late);
    const { key, newPresences } = await seen;
    assert.ok(key.length >= 16, `the key ${key} is nobody else's`);
    assert.equal(newPresences[0].n, 1);
  });

  test("a client that is gone has left", limit, async () => {
    const [leaving, staying] = [run.client(), run.client().channel("gone")];
    const channel = leaving.channel("gone", { config: { presence: { key: "leaving" } } });
    const [came, left] = ["join", "leave"].map((event) => next(staying, "presence", { event }, ({ key }) => key === "leaving"));
    await Promise.all([subscribe(channel), subscribe(staying)]);
    await channel.track({});
    await came;
    leaving.disconnect();
    await left;
  });

  test("what is tracked too often ends the channel, and says why", limit, async () => {
    const channel = run.client().channel("restless");
    const told = next(channel, "system", {});
    const status = statuses(channel);
    await status("SUBSCRIBED");
    for (let n = 0; n < 9; n += 1) channel.track({ n });
    assert.deepEqual(await told, {
      extension: "system",
      status: "error",
      message: "Client presence rate limit exceeded",
      channel: "restless",
    });
    await status("CLOSED");
  });
}

function privacy(run) {
  const open = (key, name, config = {}) => run.client(key).channel(name, { config: { private: true, ...config } });

  test("a private channel lets in whom the policy lets in", limit, async () => {
    assert.deepEqual(await subscribe(open(user("7"), "of:7")), subscribed);
    const { status, error } = await subscribe(open(user("8"), "of:7"));
    assert.equal(status, "CHANNEL_ERROR");
    assert.match(error, /Unauthorized: You do not have permissions to read from this Channel topic: of:7/);
  });

  test("who may only listen hears, and is refused when it speaks", limit, async () => {
    const acked = { broadcast: { ack: true } };
    const [listener, sender] = [open(anon(), "listen:1", acked), open(anon(), "listen:1")];
    await Promise.all([subscribe(listener), subscribe(sender)]);
    assert.equal(await listener.send({ type: "broadcast", event: "e", payload: {} }), "error");
    assert.equal(await listener.track({}), "error");
    assert.equal(await run.client(user("7")).channel("listen:1", { config: { private: true } }).send({ type: "broadcast", event: "e", payload: {} }), "error");
  });

  test("who may see but not hear hears nothing", limit, async () => {
    const [deaf, other] = [open(user("7"), "quiet:1"), open(user("8"), "quiet:1", { broadcast: { self: true, ack: true } })];
    const heard = [];
    deaf.on("broadcast", { event: "*" }, (payload) => heard.push(payload));
    const seen = next(deaf, "presence", { event: "join" });
    await Promise.all([subscribe(deaf), subscribe(other)]);
    assert.equal(await other.send({ type: "broadcast", event: "e", payload: {} }), "ok");
    assert.equal(await other.track({}), "ok");
    await seen;
    assert.deepEqual(heard, []);
  });

  test("a public channel of the same name is another one", limit, async () => {
    const [hidden, shown] = [open(user("7"), "of:7"), run.client(user("7")).channel("of:7")];
    const heard = { hidden: [], shown: [] };
    hidden.on("broadcast", { event: "*" }, ({ event }) => heard.hidden.push(event));
    shown.on("broadcast", { event: "*" }, ({ event }) => heard.shown.push(event));
    await Promise.all([subscribe(hidden), subscribe(shown)]);
    const helpers = [open(user("7"), "of:7", { broadcast: { ack: true } }), run.client().channel("of:7", { config: { broadcast: { ack: true } } })];
    await Promise.all(helpers.map(subscribe));
    const toBoth = [next(hidden, "broadcast", { event: "end" }), next(shown, "broadcast", { event: "end" })];
    await helpers[0].send({ type: "broadcast", event: "hidden", payload: {} });
    await helpers[1].send({ type: "broadcast", event: "shown", payload: {} });
    for (const helper of helpers) await helper.send({ type: "broadcast", event: "end", payload: {} });
    await Promise.all(toBoth);
    assert.deepEqual(heard, { hidden: ["hidden", "end"], shown: ["shown", "end"] });
  });
}

function tokens(run) {
  test("a new token keeps a channel alive beyond the old one", limit, async () => {
    const client = run.client();
    client.setAuth(user("7", 2));
    const channel = client.channel("of:7", { config: { private: true } });
    const status = statuses(channel);
    assert.deepEqual(await status("SUBSCRIBED"), subscribed);
    await client.setAuth(user("7", 600));
    // A channel with the old token. The server reports when that token has expired.
    const other = run.client();
    other.setAuth(user("7", 2));
    const doomed = other.channel("of:7", { config: { private: true } });
    const told = next(doomed, "system", {});
    await subscribe(doomed);
    assert.match((await told).message, /Token has expired/);
    const heard = next(channel, "broadcast", { event: "alive" });
    const sender = run.client(user("7"));
    assert.equal(await sender.channel("of:7", { config: { private: true } }).send({ type: "broadcast", event: "alive", payload: {} }), "ok");
    await heard;
  });

  test("a token that expires ends its channel with a reason", limit, async () => {
    const client = run.client();
    client.setAuth(user("7", 2));
    const channel = client.channel("expiring");
    const told = next(channel, "system", {});
    const status = statuses(channel);
    await status("SUBSCRIBED");
    const { message, ...rest } = await told;
    assert.match(message, /^Token has expired \d+ seconds ago$/);
    assert.deepEqual(rest, { extension: "system", status: "error", channel: "expiring" });
    await status("CLOSED");
    assert.deepEqual(await subscribe(client.channel("other")).then(({ status }) => status), "CHANNEL_ERROR");
  });

  test("a token that takes the right to read away ends the channel", limit, async () => {
    const client = run.client();
    client.setAuth(user("7"));
    const channel = client.channel("of:7", { config: { private: true } });
    const told = next(channel, "system", {});
    const status = statuses(channel);
    await status("SUBSCRIBED");
    client.setAuth(user("8"));
    assert.equal((await told).message, "You no longer have permission to read from this Channel topic: of:7");
    await status("CLOSED");
  });

  test("an expired token is refused with a reason", limit, async () => {
    const client = run.client();
    // Simulates a client that has slept. `setAuth` of the old version would check the time itself.
    client.accessTokenValue = user("7", -5);
    const { status, error } = await subscribe(client.channel("expired"));
    assert.equal(status, "CHANNEL_ERROR");
    assert.match(error, /InvalidJWTToken: Token has expired \d+ seconds ago/);
  });
}

function changes(run) {
  test("postgres_changes are answered: not supported; and the rest of the channel works", limit, async () => {
    const channel = run.client().channel("changes", { config: { broadcast: { self: true, ack: true }, presence: { key: "me" } } });
    channel.on("postgres_changes", { event: "*", schema: "public", table: "messages" }, () => {});
    channel.on("postgres_changes", { event: "INSERT", schema: "public", table: "messages", filter: "id=eq.1" }, () => {});
    const [told, heard] = [next(channel, "system", {}), next(channel, "broadcast", { event: "e" })];
    const seen = next(channel, "presence", { event: "join" });
    assert.deepEqual(await subscribe(channel), subscribed);
    const { message, ...rest } = await told;
    assert.deepEqual(rest, { extension: "postgres_changes", status: survivable(run), channel: "changes" });
    assert.match(message, /postgres_changes is not supported/);
    assert.equal(await channel.send({ type: "broadcast", event: "e", payload: {} }), "ok");
    assert.equal(await channel.track({}), "ok");
    await Promise.all([heard, seen]);
  });

  if (!run.can.waits) return;

  test("who waits for changes is refused at once", limit, async () => {
    const channel = run.client().channel("waiting", { config: { postgres_changes_options: { wait: true } } });
    channel.on("postgres_changes", { event: "*", schema: "public" }, () => {});
    const { status, error } = await subscribe(channel);
    assert.equal(status, "CHANNEL_ERROR");
    assert.match(error, /postgres_changes is not supported/);
  });
}

function recovering(run) {
  test("comes back when the server does", limit, async () => {
    const own = { ...run, server: await start() };
    const client = new (run.client().constructor)(`ws://${own.server.address}/realtime/v1`, {
      reconnectAfterMs: () => 50,
      ...(run.can.options ?? {}),
      params: { apikey: anon() },
    });
    run.clients.push(client);
    const channel = client.channel("again", { config: { broadcast: { self: true }, presence: { key: "me" } } });
    const seen = [];
    channel.on("presence", { event: "sync" }, () => seen.push(Object.keys(channel.presenceState())));
    const heard = next(channel, "broadcast", { event: "after" });
    const status = statuses(channel);
    await status("SUBSCRIBED");
    await own.server.stop();
    await status("CHANNEL_ERROR");
    own.server = await start(own.server.address);
    try {
      await status("SUBSCRIBED");
      assert.equal(await channel.track({}), "ok");
      await channel.send({ type: "broadcast", event: "after", payload: {} });
      await heard;
    } finally {
      client.disconnect();
      await own.server.stop();
    }
  });
}
