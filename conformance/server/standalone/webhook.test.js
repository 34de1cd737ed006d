// Tests the webhook of the standalone server: its requests, and a crowd of users in a deploy and in a crash.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Webhook } from "standardwebhooks";
import { WebSocket } from "ws";

import { Broker, brokersFor, optionOf } from "../../kit/brokers.js";
import { next } from "../../kit/channel.js";
import { client } from "../../kit/clients.js";
import { holdAddress } from "../../kit/port.js";
import { eventually, limit } from "../../kit/wait.js";
import { api, serve, sign, startBackend, WEBHOOK_SECRET } from "./server.js";
import { User } from "./user.js";

const { Socket } = await client("wingbeat");
const USERS = Number(process.env.USERS ?? 1_000);

/** All tabs share one thread. On a busy machine, it needs more than the default of 10 s to reconnect them. */
const OFFLINE_AFTER = process.env.OFFLINE_AFTER ?? "20s";

test("events are signed with each secret, keep their order, and keep their id in a retry", limit, async (t) => {
  const times = [];
  const backend = await startBackend(t, (response, count) => {
    times.push(performance.now());
    if (count === 1) response.writeHead(302, { location: "/other" }).end();
    else if (count === 2) response.writeHead(429, { "retry-after": "4", connection: "close" }).end();
    // The body of this response never comes.
    else if (count === 3) response.writeHead(410, { "content-length": 9 }).flushHeaders();
    else response.writeHead(204).end();
  });
  const secrets = [`whsec_${btoa("an older secret of the webhook")}`, WEBHOOK_SECRET];
  const server = await serve(t, "--offline-after 1s --metrics 0", { ...backend.variables, WINGBEAT_WEBHOOK_SECRET: secrets.join() });
  const id = 'Zoë "\n';
  const user = await User.connect(server, sign({ sub: id }));
  await server.untilPrints(/webhook.*302/);
  user.socket.close();
  await eventually("the user is offline", () => backend.requests.length >= 4);
  assert.deepEqual(backend.events(), ["online", "online", "online", "offline"].map((type) => `user.${type} ${id}`));
  assert.ok(times[2] - times[1] >= 3_900);
  const ids = backend.requests.map(({ headers }) => headers["webhook-id"]);
  assert.deepEqual(ids.map((it) => it === ids[0]), [true, true, true, false]);
  for (const { url, headers, body, event } of backend.requests) {
    assert.equal(url, "/hook?app=1");
    assert.ok(Math.abs(Date.parse(event.timestamp) - Date.now()) < limit.timeout);
    for (const secret of secrets) new Webhook(secret).verify(body, headers);
  }
  const metrics = await server.untilPrints(/^metrics at (\S+)/);
  const counts = ['"failed"} 2', '"dropped"} 1', '"ok"} 1'].map((end) => `wingbeat_webhook_calls_total{result=${end}\n`);
  await eventually("the calls are counted", async () => {
    const text = await (await fetch(metrics)).text();
    return counts.every((line) => text.includes(line));
  });
});

test("a backend that hangs holds up no client, and gets more than four requests only once it answers", limit, async (t) => {
  const open = [];
  const backend = await startBackend(t, (response) => open.push(response));
  const server = await serve(t, "--allow inbox:{sub}", backend.variables);
  await Promise.all(Array.from({ length: 100 }, (_, sub) => User.connect(server, sign({ sub }))));
  await eventually("the backend has the first requests", () => open.length >= 4);
  assert.equal((await (await User.connect(server, sign({ sub: "late" }))).join("inbox:late")).status, "ok");
  assert.equal(open.length, 4);
  await eventually("the backend has more requests at once", () => {
    if (open.length > 4) return true;
    for (const response of open.splice(0)) response.end();
    return false;
  });
});

for (const { name, skip } of brokersFor(["redis"])) {
  for (const [signal, repeated] of [
    ["SIGTERM", []],
    ["SIGKILL", ["user.online back"]],
  ]) {
    test(`the list of online users survives a ${signal} of all nodes: ${name}`, { ...limit, skip }, async (t) => {
      const [broker, backend] = [await Broker.start(t, name), await startBackend(t)];
      const start = () => serve(t, `${optionOf(name)} ${broker.url} --allow inbox:{sub} --offline-after 3s`, backend.variables);
      const nodes = [await start(), await start()];
      await Promise.all(["back", "gone"].map((sub, index) => User.connect(nodes[index], sign({ sub }))));
      await eventually("both users are online", () => backend.requests.length === 2);
      await Promise.all(nodes.map((node) => node.stop(signal)));

      const next = await start();
      await User.connect(next, sign({ sub: "back" }));
      await eventually("the absent user is offline", () => backend.events().includes("user.offline gone"));
      assert.deepEqual(backend.events().slice(2), [...repeated, "user.offline gone"]);
      assert.deepEqual((await api(next, "online")).users, ["back"]);
    });
  }
}

/** A page that follows the inbox of its user. `route` chooses the node for each connection, as a load balancer does. */
class Tab {
  heard = [];
  longestAbsence = 0;

  constructor(user, route) {
    this.user = user;
    this.transport = class extends WebSocket {
      constructor(url, protocols) {
        super(url.replace("balancer", route().address), protocols);
      }
    };
  }

  /** Opens the page, or reloads it with its position in the history. */
  async load() {
    const history = this.channel?.history ?? true;
    this.channel?.off("note");
    await this.close();
    this.socket = new Socket("ws://balancer/socket", { transport: this.transport, authToken: sign({ sub: this.user }) });
    this.channel = this.socket.channel(`inbox:${this.user}`, {}, { history });
    this.channel.on("note", ({ n }) => this.heard.push(n));
    this.channel.on("phx_history", ({ state }) => state === "gap" && this.heard.push(state));
    this.socket.onClose(() => {
      this.awaySince ??= performance.now();
    });
    this.socket.onOpen(() => {
      this.longestAbsence = Math.max(this.longestAbsence, performance.now() - (this.awaySince ?? Infinity));
      this.awaySince = undefined;
    });
    this.socket.connect();
    this.channel.join();
    await next(this.channel, "phx_history");
  }

  close() {
    return this.socket && new Promise((resolve) => this.socket.disconnect(resolve));
  }
}

/** Reloads both tabs of each user at the same time, a hundred users at once. */
async function loadAll(tabs) {
  for (let at = 0; at < tabs.length; at += 200) await Promise.all(tabs.slice(at, at + 200).map((tab) => tab.load()));
}

for (const { name, skip } of brokersFor(["nats"])) {
  test(`${USERS} users with two tabs, in reloads, a deploy and a crash: ${name}`, { skip, timeout: 600_000 }, async (t) => {
    const [broker, backend] = [await Broker.start(t, name), await startBackend(t)];
    const flags = `${optionOf(name)} ${broker.url} --allow inbox:{sub} --history inbox:* --offline-after ${OFFLINE_AFTER}`;
    const start = async () => serve(t, `${flags} --listen ${await holdAddress()}`, backend.variables);
    const nodes = [await start(), await start()];
    const users = Array.from({ length: USERS }, (_, user) => user);
    // Half of the users have both tabs on one node.
    const tabs = users.flatMap((user) => [user, user >> 1].map((n) => new Tab(user, () => nodes[n % nodes.length])));
    t.after(() => Promise.all(tabs.map((tab) => tab.close())));
    const [sent, expected] = [[], users.map((user) => `user.online ${user}`)];
    const notify = async () => {
      const payload = { n: sent.push(sent.length + 1) };
      const messages = users.map((user) => ({ topic: `inbox:${user}`, event: "note", payload }));
      while (messages.length) await api(nodes[0], "batch", { messages: messages.splice(0, 1_000) });
    };
    const checkInboxes = async (open) => {
      await notify();
      await eventually("all tabs have the last note", () => open.every(({ heard }) => heard.at(-1) === sent.length));
      for (const { heard } of open) assert.deepEqual(heard, sent);
    };
    // A witness leaves after all others, so a wrong event of theirs would come before the witness is offline.
    const checkEvents = async (sub) => {
      const witness = await User.connect(nodes[0], sign({ sub }));
      await eventually("the witness is online", () => backend.events().includes(`user.online ${sub}`));
      witness.socket.close();
      expected.push(`user.online ${sub}`, `user.offline ${sub}`);
      await eventually("the witness is offline", () => backend.events().includes(`user.offline ${sub}`));
      // The next node may repeat the last event of a killed one, with the same id.
      const byId = new Map(backend.events().map((event, at) => [backend.requests[at].headers["webhook-id"], event]));
      t.diagnostic(`${sub}: a tab was away for up to ${Math.round(Math.max(...tabs.map((tab) => tab.longestAbsence)))} ms`);
      assert.deepEqual([...byId.values()].toSorted(), expected.toSorted());
    };

    await loadAll(tabs);
    await eventually("all users are online", () => backend.requests.length >= USERS);
    await Promise.all([loadAll(tabs), notify()]);
    for (const _ of ["first", "second"]) {
      await Promise.all([nodes.shift().stop("SIGTERM").then(notify), notify()]);
      nodes.push(await start());
    }
    await checkInboxes(tabs);
    await loadAll(tabs);
    await checkEvents("after the deploy");

    // Every fourth user has both tabs on the node that sends the events, and half of these stay away.
    const reporting = nodes.findIndex(({ output }) => output.includes("now reports who is online"));
    assert.notEqual(reporting, -1);
    const staysAway = (user) => user % 8 === 3 * reporting;
    const killed = nodes.splice(reporting, 1)[0].stop();
    await Promise.all([killed, ...tabs.filter(({ user }) => staysAway(user)).map((tab) => tab.close())]);
    await checkInboxes(tabs.filter(({ user }) => !staysAway(user)));
    expected.push(...users.filter(staysAway).map((user) => `user.offline ${user}`));
    await eventually("the users who stay away are offline", () => backend.requests.length >= expected.length);
    await checkEvents("after the crash");
    const online = users.filter((user) => !staysAway(user)).map(String);
    assert.deepEqual((await api(nodes[0], "online")).users, online.toSorted().slice(0, 1_000));
  });
}
