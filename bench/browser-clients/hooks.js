// Times the React hooks on a small and a large page. The steps are the mount until each row has its data, an update, a
// reconnect with a gap in the history, and the unmount.
//
// The two sizes take turns, and a ratio is the median over the rounds. The large page has 100 times as many rows, so a
// ratio of about 100 means that the time per row stays the same.

import { setTimeout as sleep, setImmediate as turn } from "node:timers/promises";

import { Socket } from "../../js/wingbeat.js";
import { acceptRequest, FakeSocket } from "./libraries.js";
import { median } from "./median.js";
import { counts, PAGES } from "./pages.js";
import { createElement, createRoot, SocketProvider } from "./react.js";

/** @typedef {import("./pages.js").Page} Page */

const SMALL = 50;
const LARGE = 5000;
const ROUNDS = 5;
const UPDATES = 20;
const STEPS = /** @type {const} */ (["mount", "update", "reconnect", "unmount"]);

const SOCKET_OPTIONS = { transport: /** @type {any} */ (FakeSocket), reconnectAfterMs: () => 0 };

/** Lets React render and run its effects, and the fake server reply. Each takes a turn of the event loop. */
async function settle() {
  for (let turns = 0; turns < 4; turns++) await turn();
}

/**
 * Returns the milliseconds of CPU time, and the number of renders, for each repetition.
 * @param {(n: number) => unknown} action
 */
async function measure(action, repetitions = 1) {
  const rendersBefore = counts.renders;
  const before = process.cpuUsage();
  for (let n = 1; n <= repetitions; n++) {
    await action(n);
    await settle();
  }
  const { user, system } = process.cpuUsage(before);
  return { ms: (user + system) / 1000 / repetitions, renders: (counts.renders - rendersBefore) / repetitions };
}

/** Takes a page through its steps, on a socket that is already connected. @param {Page} page @param {number} size */
async function visit({ name, List, afterJoin, update }, size) {
  FakeSocket.answer = (frame) => {
    const [joinRef, , , event] = JSON.parse(frame);
    return [...acceptRequest(frame), ...(event === "phx_join" && afterJoin ? afterJoin(size, joinRef) : [])];
  };
  const socket = new Socket("ws://localhost/socket", SOCKET_OPTIONS);
  const createSocket = () => socket;
  const root = createRoot(document.createElement("div"));
  const show = (/** @type {unknown} */ child) => root.render(createElement(SocketProvider, { user: 7, createSocket }, child));
  await measure(() => show(null));

  counts.readyRows = 0;
  const mount = await measure(async () => {
    show(createElement(List, { size }));
    await settle();
    while (counts.readyRows < size) await sleep(1);
  });
  const updated = await measure((n) => FakeSocket.latest.onmessage({ data: JSON.stringify(update(size, n)) }), UPDATES);
  if (updated.renders < 1) throw new Error(`expected a render for each update of "${name}", got ${updated.renders}`);
  const reconnect = await measure(async () => {
    FakeSocket.latest.onclose({ code: 1006 });
    while (!socket.channels.at(-1)?.isJoined()) await sleep(1);
  });
  const unmount = await measure(() => show(null));
  await measure(() => root.unmount());
  return { mount, update: updated, reconnect, unmount };
}

/** @param {number[]} times */
const milliseconds = (times) => `${Number(median(times).toPrecision(2))} ms`;

console.log(`| page | step | ${SMALL} rows | ${LARGE.toLocaleString("en-US")} rows | ratio | renders |`);
console.log("| --- | --- | --: | --: | --: | --: |");
for (const page of PAGES) {
  // This lets V8 optimize the code first.
  await visit(page, LARGE);
  const rounds = [];
  for (let round = 0; round < ROUNDS; round++) rounds.push({ small: await visit(page, SMALL), large: await visit(page, LARGE) });
  for (const step of STEPS) {
    const small = milliseconds(rounds.map(({ small }) => small[step].ms));
    const large = milliseconds(rounds.map(({ large }) => large[step].ms));
    const ratio = median(rounds.map(({ small, large }) => large[step].ms / small[step].ms));
    const renders = median(rounds.map(({ large }) => large[step].renders));
    console.log(`| ${page.name} | ${step} | ${small} | ${large} | ${ratio.toFixed(0)} | ${renders.toLocaleString("en-US")} |`);
  }
}
