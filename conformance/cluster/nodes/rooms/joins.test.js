// Clients join boards while others write as fast as they can. Each snapshot and the broadcasts after it must have every
// change once and in order.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Node } from "../cluster.js";
import { Broker, brokersFor, skipIfChosen } from "../../../kit/brokers.js";
import { pick, startNodes } from "./boards.js";
import { Ledger } from "./ledger.js";
import { connect, connectByLongPoll, Member } from "./member.js";

const JOINS = 10_000;

/** The joins of one board. Then the next board begins, so that the snapshots stay small. */
const JOINS_EACH = 500;

/** How many broadcasts a client waits for before it leaves. */
const BROADCASTS = 3;

const SOCKETS = { writers: 6, webSocket: 36, longPoll: 6 };

const timeout = 300_000;

/** Lets the sockets of `joiners` join and leave one board, `JOINS_EACH` times in all. Returns their members. */
async function joinBoard(ledger, writerSockets, joiners) {
  const writers = writerSockets.map((socket) => new Member(socket, ledger));
  await Promise.all(writers.map(({ joined }) => joined));
  let isWriting = true;
  const writing = writers.map(async (writer) => {
    while (isWriting) await writer.add();
  });
  const members = [];
  const joining = joiners.map(async (socket) => {
    while (members.length < JOINS_EACH) {
      const member = new Member(socket, ledger);
      members.push(member);
      await member.joined;
      await member.hears(BROADCASTS);
      await member.leave();
    }
  });
  await Promise.all(joining);
  isWriting = false;
  await Promise.all(writing);
  const last = new Member(joiners[0], ledger);
  await last.joined;
  assert.deepEqual(ledger.faults(last.items).slice(0, 10), []);
  assert.equal(last.items.length, ledger.calls.length, "each call has added its number");
  const disturbed = [...writers, ...members].filter(({ joins, refusals }) => joins !== 1 || refusals.length > 0);
  assert.equal(disturbed.length, 0, "nothing has failed, so no member had to join again");
  await Promise.all([...writers, last].map((member) => member.leave()));
  return members;
}

async function joinUnderWrites(t, nodes) {
  const open = (count, how) => Array.from({ length: count }, (_, index) => how(pick(nodes, index).address));
  const writers = open(SOCKETS.writers, connect);
  const polling = open(SOCKETS.longPoll, connectByLongPoll);
  const joiners = [...open(SOCKETS.webSocket, connect), ...polling];
  t.after(() => {
    for (const socket of [...writers, ...joiners]) socket.disconnect();
  });
  let [changes, polled] = [0, 0];
  for (let index = 0; index < JOINS / JOINS_EACH; index += 1) {
    const ledger = new Ledger(`board:${index}`);
    const members = await joinBoard(ledger, writers, joiners);
    changes += ledger.calls.length;
    polled += members.filter(({ socket }) => polling.includes(socket)).length;
  }
  t.diagnostic(`${JOINS} joins, ${polled} of them by long poll, during ${changes} changes`);
}

test("joins on one node lose, double and reorder no change", { skip: skipIfChosen, timeout }, async (t) => {
  const node = await Node.run(["--threads", "4"]);
  t.after(() => node.stop("SIGKILL"));
  await joinUnderWrites(t, [node]);
});

for (const { name, skip } of brokersFor(["redis"])) {
  test(`joins on three nodes on ${name} lose, double and reorder no change`, { skip, timeout }, async (t) => {
    const broker = await Broker.start(t, name);
    const { cluster } = await startNodes(t, name, broker.url);
    await joinUnderWrites(t, cluster.nodes);
  });
}
