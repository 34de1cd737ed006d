// Tests that routine work on NATS goes unnoticed: restarts in lame duck mode, and tools that listen to wide subjects.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { describe, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";

import { brokersFor } from "../../kit/brokers.js";
import { holdPort } from "../../kit/port.js";
import { eventually, limit } from "../../kit/wait.js";
import { api, call, launch, serve, sign } from "../../server/standalone/server.js";
import { User } from "../../server/standalone/user.js";
import { startNats } from "./campaign/nats.js";
import { prepareServers } from "./campaign/server.js";
import { Boards, startNodes } from "./rooms/boards.js";

const [nats] = brokersFor(["nats"], ["nats"]);
const options = { ...limit, skip: nats ? nats.skip : "NATS is not in WINGBEAT_BROKERS" };

const CLUSTER = "shop";
const FLAGS = `--cluster ${CLUSTER} --allow plain:* --allow kept:*`;
const MOVED = /has moved to another NATS server/g;
const OUTAGE = /NATS cannot be reached|NATS refuses/;

/** Starts one server with these further lines of configuration. */
async function startServer(t, config = [], { hasJetStream = true } = {}) {
  const [server] = await prepareServers(t, "nats", 1);
  const store = hasJetStream ? [`jetstream { store_dir: "${server.folder}" }`] : [];
  await server.run([`listen: "127.0.0.1:${server.port}"`, ...store, ...config], (file) => ["nats-server", "-c", file]);
  return server;
}

/** Starts a cluster without JetStream. Its servers do not list each other, and stay long in lame duck mode. */
async function startServers(t, count) {
  const servers = await prepareServers(t, "nats", count);
  const routes = JSON.stringify(servers.map(({ peerPort }) => `nats://127.0.0.1:${peerPort}`));
  for (const { run, port, peerPort } of servers) {
    const cluster = `cluster { name: c, listen: "127.0.0.1:${peerPort}", routes: ${routes}, no_advertise: true }`;
    const times = ['lame_duck_grace_period: "5m"', 'lame_duck_duration: "10m"'];
    await run([`listen: "127.0.0.1:${port}"`, cluster, ...times], (file) => ["nats-server", "-c", file]);
  }
  return servers;
}

/** Waits until the broadcasts of each node reach all users. */
async function untilRouted(nodes, users) {
  for (const [index, node] of nodes.entries()) {
    await eventually("the servers know each other's subscriptions", async () => {
      await api(node, "broadcast", { topic: "plain:1", event: `hello${index}`, payload: {} });
      return users.every((user) => user.all("plain:1", `hello${index}`).length > 0);
    });
  }
}

async function member(node, topics = ["plain:1"]) {
  const user = await User.connect(node, sign({ sub: "ann" }));
  for (const topic of topics) {
    assert.equal((await user.join(topic, topic.startsWith("kept") ? { phx_history: {} } : {})).status, "ok");
  }
  return user;
}

/** Calls the API again and again, one call at a time. `stop` returns the number of calls, and the failures. */
function keepCalling(t, node, route, bodyOf, delay) {
  const result = { count: 0, failures: [] };
  let isRunning = true;
  const done = (async () => {
    while (isRunning) {
      const response = await call(node, route, bodyOf(result.count++)).catch((error) => new Response(`${error}`, { status: 599 }));
      const text = await response.text();
      if (!response.ok) result.failures.push(`${route}: ${response.status} ${text}`);
      await pause(delay);
    }
    return result;
  })();
  const stop = () => {
    isRunning = false;
    return done;
  };
  t.after(stop);
  return { result, stop };
}

/** Broadcasts the numbers from 0, with an event that names the sender. */
function keepSending(t, node, topic, event, delay) {
  return { topic, event, ...keepCalling(t, node, "broadcast", (n) => ({ topic, event, payload: { n } }), delay) };
}

/** Stops the senders. No call may have failed, and each user must get each number once and in order. */
async function expectAll(t, senders, users) {
  await Promise.all(senders.map(({ stop }) => stop()));
  assert.deepEqual(senders.flatMap(({ result }) => result.failures).slice(0, 5), []);
  for (const { topic, event, result } of senders.filter(({ topic }) => topic)) {
    for (const user of users) {
      await user.first(topic, event, ({ n }) => n === result.count - 1);
      const numbers = user.all(topic, event).map(({ n }) => n);
      const wrong = numbers.findIndex((n, index) => n !== index);
      assert.equal(wrong, -1, `${event} in ${topic}: expected ${wrong}, got ${numbers.slice(wrong, wrong + 5)}`);
    }
  }
  t.diagnostic(senders.map(({ topic = "revocations", result }) => `${topic}: ${result.count} calls`).join(", "));
}

describe("lame duck mode", () => {
  for (const routing of ["all-nodes", "by-topic"]) {
    test(`a rolling restart fails no call, loses nothing and ends no member, with ${routing}`, options, async (t) => {
      const broker = await startNats(t, `wingbeat-${CLUSTER}`, "10s");
      const more = [...broker.options, "--routing", routing];
      const flags = `${FLAGS} --history kept:*=1000/1h --nats ${broker.url} ${more.join(" ")}`;
      const nodes = [await serve(t, flags), await serve(t, flags)];
      const rooms = await startNodes(t, "nats", broker.url, { options: more });
      const boards = await Boards.open(t, rooms, 3);
      const users = await Promise.all(nodes.map((node) => member(node, ["plain:1", "kept:1"])));
      await broker.untilWhole();
      const senders = nodes.flatMap((node, index) => [
        keepSending(t, node, "plain:1", `from${index}`, 2),
        keepSending(t, node, "kept:1", `from${index}`, 50),
        keepCalling(t, node, "revoke", (n) => ({ id: `user${index}-${n}` }), 200),
      ]);
      for (const server of broker.servers) {
        server.signal("SIGUSR2");
        await server.exited;
        await server.start();
        await broker.untilWhole();
        await boards.recover();
      }
      await expectAll(t, senders, users);
      await boards.check();
      const members = boards.all.flatMap(({ writers, quiet }) => [...writers, quiet]);
      assert.equal(members.filter(({ joins }) => joins > 1).length, 0, "no member of a room has joined again");
      for (const node of nodes) assert.doesNotMatch(node.output, OUTAGE);
      t.diagnostic(`${boards}; ${nodes.map((node) => node.output.match(MOVED)?.length).join(" and ")} moves`);
    });
  }

  test("a node stays with its only server until that closes the connection", options, async (t) => {
    const server = await startServer(t, ['lame_duck_grace_period: "5m"', 'lame_duck_duration: "10m"']);
    const nodes = [await serve(t, `${FLAGS} --nats ${server.url}`), await serve(t, `${FLAGS} --nats ${server.url}`)];
    const user = await member(nodes[1]);
    const sender = keepSending(t, nodes[0], "plain:1", "note", 2);
    server.signal("SIGUSR2");
    for (const node of nodes) await node.untilPrints(/no other NATS server takes this node|cannot be reached/);
    const { count } = sender.result;
    await eventually("further calls are made", () => sender.result.count > count + 100);
    await expectAll(t, [sender], [user]);
    await server.kill();
    await server.start();
    for (const node of nodes) await node.untilPrints(/NATS is connected again/);
  });

  // The other node stays on the third server. It is of the earlier release, if there is one.
  test("a node moves on if its next server announces its end during the move", options, async (t) => {
    const [first, second, third] = await startServers(t, 3);
    const balancer = first.relay;
    const flags = `${FLAGS} --revoke-for off --routing by-topic --nats`;
    const earlier = process.env.WINGBEAT_EARLIER_RELEASE && join(process.env.WINGBEAT_EARLIER_RELEASE, "wingbeat");
    const nodes = [await serve(t, `${flags} nats://${balancer.address}`), await serve(t, `${flags} ${third.url}`, {}, earlier)];
    const users = await Promise.all(nodes.map((node) => member(node)));
    await untilRouted(nodes, users);
    const senders = nodes.map((node, index) => keepSending(t, node, "plain:1", `from${index}`, 1));
    const tool = await listen(t, second, `wingbeat.${CLUSTER}.topic.nobody`);
    balancer.target = () => second.port;
    first.signal("SIGUSR2");
    // A node that routes by topic tests its permissions on each new connection.
    await tool.heard;
    balancer.target = () => third.port;
    second.signal("SIGUSR2");
    await eventually("the node has moved twice", () => nodes[0].output.match(MOVED)?.length === 2);
    await Promise.all([first.kill(), second.kill()]);
    const { count } = senders[0].result;
    await eventually("further calls are made", () => senders[0].result.count > count + 100);
    await expectAll(t, senders, users);
    assert.doesNotMatch(nodes[0].output, OUTAGE);
  });
});

/** Subscribes as a tool that only listens. `heard` settles at the first message. */
async function listen(t, server, subject, login = {}) {
  const socket = connect(server.port, "127.0.0.1").on("error", () => {});
  t.after(() => socket.destroy());
  socket.write(`CONNECT ${JSON.stringify({ verbose: false, ...login })}\r\nSUB ${subject} 1\r\nPING\r\n`);
  createInterface(socket)
    .on("error", () => {})
    .on("line", (line) => socket.emit(`nats ${line.split(" ")[0]}`));
  socket.on("nats PING", () => socket.write("PONG\r\n"));
  const heard = new Promise((resolve) => socket.once("nats MSG", resolve));
  await once(socket, "nats PONG");
  return { heard };
}

/** Waits until the node with its metrics at `port` has measured the delay of NATS twice more. */
async function untilMeasures(port) {
  const count = async () => {
    const text = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
    return Number(/broker_delay_seconds_count (\d+)/.exec(text)?.[1] ?? 0);
  };
  const before = await count();
  await eventually("the node measures the delay", async () => (await count()) > before + 1);
}

describe("wide subjects", () => {
  const own = `"wingbeat.${CLUSTER}.>"`;
  const rights = `{ user: shop, password: secret, permissions: { subscribe: [${own}], publish: [${own}] } }`;
  const exported = [
    "shop { users: [{ user: shop, password: secret }], exports: [{ stream: '>' }] }",
    "audit { users: [{ user: tool, password: secret }], imports: [{ stream: { account: shop, subject: '>' } }] }",
  ];
  const tool = { user: "tool", pass: "secret" };
  const setups = {
    "a subscriber of >, with JetStream": async (t) => {
      const server = await startServer(t);
      await listen(t, server, ">");
      return { server, flags: "--history kept:*=10/1h" };
    },
    "a subscriber of *.>, with narrow permissions and no JetStream": async (t) => {
      const config = `authorization { users = [${rights}, { user: tool, password: secret }] }`;
      const server = await startServer(t, [config], { hasJetStream: false });
      await listen(t, server, "*.>", tool);
      return { server, login: "shop:secret@" };
    },
    "an export of all subjects": async (t) => {
      const server = await startServer(t, [`accounts { ${exported.join("\n")} }`], { hasJetStream: false });
      await listen(t, server, ">", tool);
      return { server, login: "shop:secret@" };
    },
    "a stream of wingbeat.> that acknowledges": async (t) => {
      const server = await startServer(t);
      const body = JSON.stringify({ name: "audit", subjects: ["wingbeat.>"] });
      const create = `PUB $JS.API.STREAM.CREATE.audit answer ${body.length}\r\n${body}\r\n`;
      assert.doesNotMatch(await server.ask(`CONNECT {}\r\nSUB answer 1\r\n${create}`, /\nMSG .*\r\n(.*)\r\n/), /"error"/);
      return { server };
    },
  };

  test("a running node measures the delay and accepts joins after a tool has subscribed to >", options, async (t) => {
    const server = await startServer(t);
    const metrics = await holdPort();
    const flags = `${FLAGS} --revoke-for off --routing by-topic --nats ${server.url}`;
    const [idle, joined] = [await serve(t, `${flags} --metrics 127.0.0.1:${metrics}`), await serve(t, flags)];
    await listen(t, server, ">");
    await member(joined);
    await untilMeasures(metrics);
    for (const node of [idle, joined]) assert.doesNotMatch(node.output, OUTAGE);
  });

  // With all-nodes, only the move makes a round trip. With by-topic, a join does, too.
  for (const [routing, state] of [
    ["all-nodes", "is in lame duck mode"],
    ["by-topic", "is in lame duck mode"],
    ["by-topic", "is full"],
  ]) {
    test(`a tool subscribes to > while a node's server ${state}, with ${routing}`, options, async (t) => {
      const [own, other] = await startServers(t, 2);
      const flags = `${FLAGS} --revoke-for off --routing ${routing} --nats`;
      // The node knows both servers, and reaches only the first at its start.
      other.relay.target = () => undefined;
      const node = await serve(t, `${flags} nats://${own.relay.address},nats://${other.relay.address}`);
      const nodes = [node, await serve(t, `${flags} ${other.url}`)];
      const users = await Promise.all(nodes.map((node) => member(node)));
      await untilRouted(nodes, users);
      own.relay.target = () => undefined;
      other.relay.target = other.port;
      const tool = await listen(t, own, ">");
      if (state === "is in lame duck mode") own.signal("SIGUSR2");
      const senders = nodes.map((node, index) => keepSending(t, node, "plain:1", `from${index}`, 5));
      await tool.heard;
      await member(node, ["plain:2"]);
      if (state === "is in lame duck mode") await node.untilPrints(/has moved|no other NATS server|cannot be reached/);
      assert.doesNotMatch(node.output, /no other NATS server/);
      await eventually("further calls are made", () => senders[0].result.count > 20);
      await expectAll(t, senders, users);
      assert.doesNotMatch(node.output, OUTAGE);
    });
  }

  test("the log says why a node beside a subscriber of > needs one more connection", options, async (t) => {
    const server = await startServer(t, ["max_connections: 2"], { hasJetStream: false });
    await listen(t, server, ">");
    const node = launch(t, `${FLAGS} --revoke-for off --nats ${server.url}`);
    await node.untilPrints(/wide subject|cannot be reached/);
    assert.match(node.output, /wide subject.*maximum connections/);
  });

  for (const [name, setUp] of Object.entries(setups)) {
    test(`nodes connect, subscribe, reconnect and measure the delay beside ${name}`, options, async (t) => {
      const { server, login = "", flags = "--revoke-for off" } = await setUp(t);
      const metrics = await holdPort();
      const common = `${FLAGS} ${flags} --routing by-topic --nats nats://${login}${server.relay.address}`;
      const nodes = [await serve(t, `${common} --metrics 127.0.0.1:${metrics}`), await serve(t, common)];
      const exchange = async (topic) => {
        const user = await member(nodes[1], [topic]);
        await api(nodes[0], "broadcast", { topic, event: "note", payload: {} });
        await user.first(topic, "note");
      };
      await exchange("plain:1");
      await exchange("kept:1");
      for (const node of nodes) assert.doesNotMatch(node.output, OUTAGE);

      server.relay.cut();
      for (const node of nodes) await node.untilPrints(/NATS is connected again/);
      await exchange("plain:2");
      await untilMeasures(metrics);
    });
  }
});
