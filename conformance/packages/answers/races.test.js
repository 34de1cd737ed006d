// Checks pages while questions, Stops, retries and restarts overtake each other, with real nodes and workers.

import assert from "node:assert/strict";
import { test } from "node:test";

import { skipWithout } from "../../kit/installed.js";
import { eventually, limit } from "../../kit/wait.js";
import { Chat } from "./chat.js";
import { AnswerCluster } from "./cluster.js";
import { exposeTimeLimits } from "./time_limits.js";

const options = { ...limit, skip: skipWithout("redis-server") };

exposeTimeLimits();

/** Opens a chat in two tabs, and asks in the first. Both are on different nodes, unless there is only one. */
async function asked(t, settings) {
  const cluster = await AnswerCluster.start(t, settings);
  const chat = new Chat(t, cluster);
  const [asking, other] = [await chat.openTab(), await chat.openTab()];
  await eventually("both tabs have joined", () => asking.state === null && other.state === null);
  const ticket = await asking.ask();
  return { cluster, chat, asking, other, ticket };
}

const untilText = (tabs, text) => eventually("the tabs show the text", () => tabs.every((tab) => tab.text === text));

async function finishIn(chat, worker) {
  const text = worker.write(5);
  await untilText(chat.tabs, text);
  worker.finish();
  await chat.untilAllShow(text, "ok");
}

test("tabs show a late worker as lost, and resume when it starts", options, async (t) => {
  const { chat, ticket } = await asked(t);
  await eventually("the answer is lost", () => {
    globalThis.endSilence();
    return chat.tabs.every((tab) => tab.state?.reason === "lost");
  });
  await finishIn(chat, await chat.run(ticket));
});

test("a worker that starts after a newer question changes nothing", options, async (t) => {
  const { chat, asking, other, ticket } = await asked(t);
  const worker = await chat.run(await other.ask());
  await untilText(chat.tabs, worker.write(5));
  assert.equal((await chat.run(ticket)).hasCalledModel, false);
  await finishIn(chat, worker);
  assert.deepEqual(asking.errors, ["superseded"]);
});

test("of two questions at once, all tabs show the higher one", options, async (t) => {
  const { chat, asking, other } = await asked(t);
  const tickets = await Promise.all([asking.ask(), other.ask()]);
  const [lower, higher] = tickets.sort((a, b) => (a.answer < b.answer ? -1 : 1));
  const [loser, winner] = await Promise.all([chat.run(lower), chat.run(higher)]);
  loser.write(5);
  await finishIn(chat, winner);
});

test("a Stop before the first piece ends the answer in all tabs at once", options, async (t) => {
  const { chat, asking, ticket } = await asked(t);
  await chat.api.stopAnswer(chat.topic);
  await chat.untilAllShow("", "stopped", "user");
  assert.equal((await chat.run(ticket)).hasCalledModel, false);
  assert.deepEqual(asking.errors, ["stopped"]);
});

test("tabs ignore a zombie that comes back after its retry has started", options, async (t) => {
  const { chat, other, ticket } = await asked(t);
  const zombie = await chat.run(ticket);
  await untilText(chat.tabs, zombie.write(5));
  zombie.cutOff();
  zombie.write(50);
  const retry = await chat.run(ticket);
  await untilText(chat.tabs, retry.write(5));
  zombie.reconnect();
  await zombie.quit;
  other.reload();
  await finishIn(chat, retry);
});

test("a tab whose node lags waits for the answer of its ticket", options, async (t) => {
  const { chat, asking, other, ticket } = await asked(t);
  const first = await chat.run(ticket);
  await untilText(chat.tabs, first.write(5));
  asking.link.stall("down");
  first.finish();
  await first.quit;
  const second = await chat.run(await asking.ask());
  await untilText([other], second.write(5));
  asking.link.restore();
  await finishIn(chat, second);
  assert.deepEqual(asking.errors, []);
});

test("readers miss nothing while a node and the broker restart", options, async (t) => {
  const { cluster, chat, asking, ticket } = await asked(t);
  const worker = await chat.run(ticket);
  for (const restart of [() => cluster.stopFirst("SIGKILL").then(() => cluster.add()), () => cluster.broker.restart()]) {
    const writing = setInterval(() => worker.write(1), 20);
    await restart().finally(() => clearInterval(writing));
    await untilText(chat.tabs, worker.write(5));
  }
  await finishIn(chat, worker);
  assert.deepEqual(asking.errors, []);
});

test("after a lone node's restart, an open tab continues, and a reloaded one waits for the stored answer", limit, async (t) => {
  const { cluster, chat, asking, other, ticket } = await asked(t, { isLone: true });
  const worker = await chat.run(ticket);
  await untilText(chat.tabs, worker.write(5));
  worker.cutOff();
  await cluster.stopFirst("SIGKILL");
  await cluster.add();
  other.reload();
  await eventually("both tabs have joined", () => other.state === null && asking.socket.channels[0]?.isJoined());
  worker.reconnect();
  await untilText([asking], worker.write(5));
  await eventually("the reloaded tab knows of the answer", () => other.state?.end === null);
  assert.equal(other.text, "");
  worker.finish();
  await chat.untilAllShow(worker.write(0), "ok");
  assert.deepEqual(asking.errors, []);
});
