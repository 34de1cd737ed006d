// Broadcasts with the Python package from the forked workers of gunicorn and Celery, while both nodes are replaced.

import assert from "node:assert/strict";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { WebSocket } from "ws";

import { Broker } from "../../kit/brokers.js";
import { next } from "../../kit/channel.js";
import { client } from "../../kit/clients.js";
import { skipWithout } from "../../kit/installed.js";
import { Program } from "../../kit/program.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { eventually, PATIENCE } from "../../kit/wait.js";
import { API_KEY, api, inFlight, serve, sign } from "../../server/standalone/server.js";

const { Socket } = await client("wingbeat");
const HERE = fileURLToPath(new URL(".", import.meta.url));
const MESSAGES = Number(process.env.MESSAGES ?? 10_000);
const WORKERS = 4;
const OPTIONS = { skip: skipWithout("redis-server"), timeout: 15 * PATIENCE };

/**
 * Two nodes behind one address. After a third of the calls, one node is replaced in an orderly way, and after two
 * thirds the other is killed. Before each of these, the answer to a call is lost, so a retry is certain.
 */
async function startCluster(t) {
  const broker = await Broker.start(t, "redis");
  const start = () => serve(t, `--redis ${broker.url} --allow work:* --history work:*=${2 * MESSAGES}/1h`);
  // The successors are ready beforehand. Otherwise a fast machine could finish its calls while they start.
  const [first, second, ...successors] = await Promise.all([start(), start(), start(), start()]);
  const nodes = [first, second];
  let connections = 0;
  const proxy = await FaultyProxy.start(() => nodes[connections++ % nodes.length].port, t);

  const faults = [];
  function replace(index, signal) {
    const [old] = nodes.splice(index, 1, successors[index]);
    return old.stop(signal);
  }
  const plan = new Map([
    [Math.floor(MESSAGES / 6), () => proxy.loseAnswer(/^POST \/api/)],
    [Math.floor(MESSAGES / 3), () => replace(0, "SIGTERM")],
    [Math.floor(MESSAGES / 2), () => proxy.loseAnswer(/^POST \/api/)],
    [Math.floor((2 * MESSAGES) / 3), () => replace(1, "SIGKILL")],
  ]);
  /** The process and the connection of each call, including retries. */
  const calls = [];
  proxy.on("up", (chunk, connection) => {
    for (const [, pid] of chunk.toString("latin1").matchAll(/"pid": ?(\d+)/g)) {
      const fault = plan.get(calls.push({ pid, connection }));
      if (fault) faults.push(fault());
    }
  });
  return { broker, proxy, calls, faults, url: `http://${proxy.address}` };
}

/** A client that reaches the nodes through the same address. */
async function listen(t, { proxy }) {
  const socket = new Socket(`ws://${proxy.address}/socket`, { transport: WebSocket, authToken: sign({ sub: "ann" }) });
  t.after(() => socket.disconnect());
  const channel = socket.channel("work:1", {}, { history: true });
  const heard = { loaded: [], number: [], end: [], phx_history: [] };
  for (const [event, payloads] of Object.entries(heard)) channel.on(event, (payload) => payloads.push(payload));
  const lastNumber = new Promise((resolve) => channel.on("number", () => heard.number.length >= MESSAGES && resolve()));
  socket.connect();
  channel.join();
  await next(channel, "phx_history");
  return { heard, lastNumber };
}

/** Starts a program of the virtual environment. At SIGQUIT, gunicorn and Celery also end their workers. */
function python(t, { broker, url }, command) {
  const variables = { API_URL: url, WINGBEAT_API_KEY: API_KEY, JOBS_URL: `${broker.url}/1` };
  const env = { ...variables, PYTHONDONTWRITEBYTECODE: "1", PYTHONUNBUFFERED: "1" };
  const options = { t, cwd: HERE, env, isQuiet: true, stopSignal: "SIGQUIT" };
  return new Program([`${HERE}.venv/bin/python`, ...command.split(" ")], options);
}

/** Waits for the last number and for the end of the backend, and checks what the client and the proxy have seen. */
async function checkDelivery(t, cluster, { heard, lastNumber }, backend) {
  await Promise.race([lastNumber, backend.untilPrints(/\w+Error.*/, OPTIONS.timeout).then(assert.fail)]);
  // The workers finish their calls first, so no repeated number can follow `end`.
  assert.equal(await backend.stop("SIGTERM"), 0, backend.output);
  await api(cluster, "broadcast", { topic: "work:1", event: "end" });
  await eventually("the client has the end", () => heard.end.length > 0);

  const numbers = heard.number.map(({ n }) => n).toSorted((a, b) => a - b);
  assert.deepEqual(numbers, [...Array(MESSAGES).keys()]);
  assert.deepEqual(heard.phx_history.filter(({ state }) => state === "gap"), []);
  assert.equal((await Promise.all(cluster.faults)).length, 4);
  assert.deepEqual(heard.loaded, [{ pid: backend.child.pid }], "expected one call before the fork");
  assert.ok(new Set(heard.number.map(({ pid }) => pid)).size > 1, "expected calls from several workers");
  // Processes that share a connection read each other's responses.
  const owners = new Map(cluster.calls.map(({ connection, pid }) => [connection, pid]));
  const shared = cluster.calls.filter(({ connection, pid }) => owners.get(connection) !== pid);
  assert.equal(shared.length, 0, "expected no call on the connection of another process");
  t.diagnostic(`${MESSAGES} broadcasts took ${cluster.calls.length - 1} calls on ${owners.size} connections`);
}

test(`${MESSAGES} broadcasts from gunicorn with --preload arrive exactly once`, OPTIONS, async (t) => {
  const cluster = await startCluster(t);
  const listener = await listen(t, cluster);
  const flags = `--preload --workers ${WORKERS} --threads 2 --bind 127.0.0.1:0 --keep-alive 0 --no-control-socket`;
  const gunicorn = await python(t, cluster, `-m gunicorn ${flags} backend:web`).untilListening(/Listening at: (\S+)/);
  await inFlight(4 * WORKERS, MESSAGES, async (n) => {
    const { status } = await fetch(`${gunicorn.url}/?${n}`);
    assert.equal(status, 204, gunicorn.output);
  });
  await checkDelivery(t, cluster, listener, gunicorn);
});

test(`${MESSAGES} broadcasts from a Celery worker arrive exactly once`, OPTIONS, async (t) => {
  const cluster = await startCluster(t);
  const listener = await listen(t, cluster);
  const flags = `--pool prefork --concurrency ${WORKERS} --without-mingle --without-gossip`;
  const celery = python(t, cluster, `-m celery --app backend:jobs worker ${flags}`);
  const queue = python(t, cluster, `enqueue.py ${MESSAGES}`);
  assert.equal((await queue.exited)[0], 0, queue.output);
  await checkDelivery(t, cluster, listener, celery);
});
