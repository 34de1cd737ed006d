// Seeded schedules that mount, hide and unmount components in StrictMode, cut the link, fail loads, revoke topics and
// change the user. Each component must get each message once and in order, or be told to load. Once the disturbances end,
// the page must recover within a minute, and then send only heartbeats. At the end, no join and no timer may be left.
//
// REACT_SCHEDULES sets the number of schedules for the fake server, and REACT_SEED the first seed.

// biome-ignore-all lint/correctness/noComponentHookFactories: the components depend on the version of React

import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as nextTask, setTimeout as pause } from "node:timers/promises";

import { randomNumbers } from "../../kit/random.js";
import { eventually, PATIENCE } from "../../kit/wait.js";
import { Lag } from "./lagging.js";
import { LIBRARIES } from "./react.js";
import { SERVERS } from "./servers.js";

const FIRST_SEED = Number(process.env.REACT_SEED ?? 1);
const SCHEDULES = Number(process.env.REACT_SCHEDULES ?? 100);
const STEPS = 80;
const SLOTS = 5;
const USERS = ["ann", "bob"];
const MINUTE_MS = 60_000;
/** How much time is skipped at once. It is less than the client waits for any reply. */
const SKIP_MS = 500;
const LOAD_ERROR = "the backend is down";

/** The components of a page, and the checks of what they get. */
function componentsOf({ useEffect, useMemo, usePresence, useState, useTopic }, world) {
  const check = (isTrue, fault) => isTrue || world.faults.push(fault);

  function Listener({ name, user, topic, last }) {
    // `known` is the latest message that the component has, from a load or from the topic.
    const view = useMemo(() => ({ name, topic, loads: 0, failures: 0, hasData: false, known: 0, heard: 0 }), [name, topic]);
    useEffect(() => {
      world.views.add(view);
      return () => void world.views.delete(view);
    }, [view]);
    const [heardBy, setHeardBy] = useState(user);
    check(heardBy === null || heardBy === user, `${name} renders a message of ${heardBy} for ${user}`);

    const onLoad = () => {
      world.trace.push(`  ${name} loads`);
      view.loads += 1;
      view.known = world.sent[topic];
      // After a gap, the server sends the last messages again.
      if (last) view.heard = 0;
      check(view.loads <= 1 + world.breaks + view.failures, `${name} reloads more often than something has failed`);
      // A component with `last` needs no backend.
      view.hasData = Boolean(last) || !world.isBackendDown;
      if (view.hasData) return undefined;
      view.failures += 1;
      return Promise.reject(new Error(LOAD_ERROR));
    };
    const note = (payload) => {
      const { n } = payload;
      world.trace.push(`  ${name} gets ${n}`);
      check(payload.topic === topic, `${name} gets a message of ${payload.topic}`);
      check(view.loads > 0, `${name} gets ${n} before its first load`);
      check(n > view.heard, `${name} gets ${n} after ${view.heard}`);
      check(n <= view.known + 1, `${name} gets ${n}, but has only ${view.known}`);
      view.heard = n;
      view.known = Math.max(view.known, n);
      setHeardBy(user);
    };
    const { error } = useTopic(topic, { history: last ? { last } : undefined, onLoad, on: { note } });
    // On the real server, a token from the second of a revocation is rejected.
    check(!error || error.reason === "load_failed" || error.stale, `${name} has the error ${error?.reason}`);
    useEffect(() => {
      view.error = error;
    });
  }

  function Viewer({ name, user, topic }) {
    const { users } = usePresence(topic, { state: name });
    const isListed = users.some(({ id, metas }) => id === user && metas.some((meta) => meta.phx_state));
    useEffect(() => {
      if (isListed) return;
      world.unlisted.add(name);
      return () => void world.unlisted.delete(name);
    }, [isListed, name]);
  }

  return { Listener, Viewer };
}

/** Tracks the timers that code in `folder` starts, and can skip time for them. */
class Timers {
  /** Those that have neither run nor been cleared. */
  #pending = new Map();
  #skippedMs = 0;

  constructor(t, folder) {
    const { setTimeout, clearTimeout } = globalThis;
    const { now } = Date;
    t.after(() => {
      Object.assign(globalThis, { setTimeout, clearTimeout });
      Date.now = now;
    });
    Date.now = () => now() + this.#skippedMs;
    globalThis.setTimeout = (callback, ms = 0, ...rest) => {
      const { stack } = new Error(`a timer of ${ms} ms`);
      const run = () => {
        globalThis.clearTimeout(timer);
        callback(...rest);
      };
      const timer = setTimeout(run, ms);
      if (stack.split("\n")[2].includes(folder)) this.#pending.set(timer, { stack, run, due: Date.now() + ms });
      return timer;
    };
    globalThis.clearTimeout = (timer) => {
      this.#pending.delete(timer);
      clearTimeout(timer);
    };
  }

  stacks() {
    return Array.from(this.#pending.values(), ({ stack }) => stack);
  }

  skip(ms) {
    this.#skippedMs += ms;
    for (const [timer, { run, due }] of [...this.#pending]) {
      if (due <= Date.now() && this.#pending.has(timer)) run();
    }
  }
}

async function runSchedule(lib, server, lag, timers, seed) {
  const { Activity, createElement: h, Socket, SocketProvider, StrictMode } = lib;
  const random = randomNumbers(seed);
  const choose = (list) => list[random(list.length)];
  const topicOf = (kind, user) => (kind === "inbox" ? `inbox:${seed}:${user}` : `${kind}:${seed}`);
  const topics = [topicOf("board"), topicOf("live"), ...USERS.map((user) => topicOf("inbox", user))];
  const sent = Object.fromEntries(topics.map((topic) => [topic, 0]));
  const world = { sent, breaks: 0, isBackendDown: false, views: new Set(), unlisted: new Set(), faults: [], trace: [] };
  const { Listener, Viewer } = componentsOf(lib, world);

  const root = lib.createRoot(document.createElement("div"));
  const sockets = [];
  const slots = new Map();
  let user = USERS[0];
  let mounts = 0;
  let isOffline = false;
  /** The users who have had a socket. */
  const visitors = new Set();
  /** All that the page has sent, except heartbeats. */
  const output = [];
  const logger = (kind, message) => kind === "push" && !message.includes("heartbeat") && output.push(message);

  function render() {
    const sub = user;
    const createSocket = () => {
      const options = server.socketOptions({ sub });
      visitors.add(sub);
      sockets.push(new Socket(server.url, { ...options, logger, transport: lag?.wrap(options.transport) ?? options.transport }));
      return sockets.at(-1);
    };
    const children = Array.from(slots.values(), ({ type, kind, isHidden, ...props }) => {
      const key = props.name;
      const child = h(type, { ...props, key, user, topic: topicOf(kind, user) });
      return Activity ? h(Activity, { key, mode: isHidden ? "hidden" : "visible" }, child) : child;
    });
    root.render(h(StrictMode, null, h(SocketProvider, { user, createSocket }, children)));
  }

  async function broadcast(topic) {
    // A backend stores a change before it broadcasts it.
    sent[topic] += 1;
    world.trace.push(`  ${topic} ${sent[topic]}`);
    await server.broadcast(topic, "note", { topic, n: sent[topic] });
  }

  const chooseKind = () => choose(["board", "board", "live", "inbox"]);
  const actions = {
    mount() {
      const kind = chooseKind();
      const type = choose([Listener, Listener, Listener, Viewer]);
      const last = kind === "live" ? 0 : choose([0, 0, 2]);
      mounts += 1;
      world.trace.push(`  #${mounts}: ${type.name} of ${kind}, last ${last}`);
      slots.set(random(SLOTS), { type, kind, last, name: `#${mounts}` });
      render();
    },
    unmount() {
      slots.delete(random(SLOTS));
      render();
    },
    hideOrShow() {
      const slot = slots.get(random(SLOTS));
      if (!slot) return;
      slot.isHidden = !slot.isHidden;
      world.trace.push(`  ${slot.name} is ${slot.isHidden ? "hidden" : "shown"}`);
      // Without a position in a history, a component has to load again.
      world.breaks += 1;
      render();
    },
    changeTopic() {
      const slot = slots.get(random(SLOTS));
      if (slot && !slot.last) slot.kind = chooseKind();
      render();
    },
    changeUser() {
      user = choose([...USERS, ...USERS, null]);
      render();
    },
    broadcast: () => broadcast(choose([topics[0], ...topics])),
    cutOrRestore() {
      isOffline = !isOffline;
      world.breaks += 1;
      if (isOffline) server.disconnect();
      else server.reconnect();
    },
    async gap() {
      world.breaks += 1;
      await server.gap(topics[0]);
    },
    failOrRestoreBackend() {
      world.isBackendDown = !world.isBackendDown;
    },
    async revoke() {
      if (!visitors.has(user)) return;
      world.breaks += 1;
      await server.revoke(user, topicOf(chooseKind(), user), ["presence", "send"]);
    },
    async letTimePass() {
      for (let round = 0; lag && round < 6; round++) await passFrames(SKIP_MS);
    },
    up: () => lag?.release("up", 1 + random(3)),
    down: () => lag?.release("down", 1 + random(6)),
    wait: () => pause(lag ? 1 : 5),
  };
  const weights = { mount: 8, unmount: 3, hideOrShow: 8, changeTopic: 2, changeUser: 1, broadcast: 14, cutOrRestore: 2, gap: 1, failOrRestoreBackend: 2, revoke: 1, letTimePass: 1, up: 12, down: 12, wait: 4 };
  const names = Object.entries(weights).flatMap(([name, weight]) => Array(weight).fill(name));

  /** Lets all frames pass, and then skips some time, unless the server is real. */
  async function passFrames(skipMs) {
    for (let round = 0; round < 10; round++) {
      lag?.release("up");
      await nextTask();
      lag?.release("down");
    }
    if (lag) timers.skip(skipMs);
  }

  /** Lets frames and up to a minute pass, until `findFault` returns nothing. */
  async function settle(findFault) {
    await passFrames(0);
    for (let ms = 0; lag && ms < MINUTE_MS && (await findFault()); ms += SKIP_MS) await passFrames(SKIP_MS);
    if (!lag) await eventually("the page settles", async () => world.faults.length > 0 || !(await findFault())).catch(() => {});
    if (world.faults.length === 0) assert.equal(await findFault(), undefined);
    assert.deepEqual(world.faults, []);
  }

  try {
    for (let step = 0; step < STEPS; step++) {
      const name = choose(names);
      world.trace.push(name);
      await actions[name]();
      if (random(4) > 0) await nextTask();
    }

    world.trace.push("settle");
    user ??= USERS[0];
    for (const slot of slots.values()) slot.isHidden = false;
    world.isBackendDown = false;
    server.reconnect();
    lib.flushSync(render);
    for (const topic of topics) await broadcast(topic);
    await settle(() => [...world.views].find((view) => !view.hasData || view.error || view.known < sent[view.topic]) ?? [...world.unlisted][0]);
    assert.equal(world.views.size, [...slots.values()].filter(({ type }) => type === Listener).length);

    if (lag) {
      world.trace.push("stay quiet");
      await actions.letTimePass();
      output.length = 0;
      for (let ms = 0; ms < MINUTE_MS; ms += 5000) await passFrames(5000);
      assert.deepEqual(output, []);
    }

    world.trace.push("unmount all");
    slots.clear();
    lib.flushSync(render);
    await settle(async () => {
      for (const topic of topics) if (await server.hasMembers(topic)) return `the server has a member in ${topic}`;
      return sockets.flatMap((socket) => socket.channels)[0]?.topic;
    });
    root.unmount();
    await settle(() => sockets.map((socket) => socket.connectionState()).find((state) => state !== "closed"));
    assert.deepEqual(timers.stacks(), []);
  } catch (cause) {
    root.unmount();
    throw new Error(`REACT_SEED=${seed} REACT_SCHEDULES=1 fails after:\n${world.trace.join("\n")}`, { cause });
  }
}

for (const [version, kind, count] of [[19, "fake", SCHEDULES], [18, "fake", SCHEDULES / 4], [19, "real", SCHEDULES / 20]]) {
  const lib = LIBRARIES[version];
  test(`React ${version} with the ${kind} server: components miss nothing and leave nothing behind`, { timeout: PATIENCE * (3 + count) }, async (t) => {
    const warnings = [];
    for (const method of ["warn", "error"]) t.mock.method(console, method, (...words) => warnings.push(words.join(" ")));
    const timers = new Timers(t, lib.folder);
    const server = await SERVERS[kind](t);
    for (let seed = FIRST_SEED; seed < FIRST_SEED + count; seed++) {
      await runSchedule(lib, server, kind === "fake" ? new Lag() : undefined, timers, seed);
      assert.deepEqual(warnings.filter((warning) => !warning.includes(LOAD_ERROR)), [], `REACT_SEED=${seed}`);
    }
  });
}
