// Tests that today's nodes open what each release has stored in NATS, Redis, PostgreSQL and the state file.

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { describe, test } from "node:test";

import { ALL_BROKERS, Broker, optionOf } from "../../kit/brokers.js";
import { eventually, limit } from "../../kit/wait.js";
import { api, serve, sign } from "../../server/standalone/server.js";
import { User } from "../../server/standalone/user.js";
import { FIXTURES, flagsWith, TOPIC, temporaryFolder, unpack, unpackInto } from "./archive.js";
import { expectRevocations, ownRoom, readEvents } from "./clients.js";

const UNREADABLE = /malformed|cannot be read|unknown (version|format)|panicked/i;

async function expectMessages(node, { position, eventId, messages }) {
  const user = await User.connect(node, sign({ sub: "reader" }));
  await user.join(TOPIC, { phx_history: { at: position } });
  assert.equal((await user.first(TOPIC, "phx_history")).state, "recovered");
  const heard = () => user.heard.filter(({ event }) => event !== "phx_history");
  await eventually("all messages have arrived", () => heard().length >= messages.length);
  assert.deepEqual(heard().map(({ event, payload }) => ({ event, payload })), messages);
  user.socket.close();

  if (!eventId) return;
  const isEnd = ({ data }) => /"gap"/.test(data);
  const ofTopic = (events) => events.filter(({ data }) => /"(said|piece)"/.test(data));
  const events = await readEvents(node, eventId, (all) => all.some(isEnd) || ofTopic(all).length === messages.length);
  assert.deepEqual(ofTopic(events).map(({ data }) => JSON.parse(data).payload), messages.map(({ payload }) => payload));
}

/** The first node finds revocations that are older than its `--revoke-for`, and must keep them all the same. */
const ROUNDS = [{ n: 10, revokeFor: "1s" }, { n: 11 }];

/** @param {string} release @param {string} file */
function testStateFile(release, file) {
  test(`the state file of ${release} opens whole, also after it has been added to`, limit, async (t) => {
    const folder = await temporaryFolder(t);
    const record = await unpackInto(folder, file);
    for (const { n, revokeFor } of ROUNDS) {
      const node = await serve(t, `${flagsWith(revokeFor)} --state ${join(folder, "state.db")}`);
      await expectRevocations(node, record);
      await api(node, "revoke", { id: `added-${n}` });
      record.loggedOut.push(`added-${n}`);
      await node.stop("SIGTERM");
      assert.doesNotMatch(node.output, UNREADABLE);
    }
  });

  const { skip } = ALL_BROKERS.find(({ name }) => name === "redis");
  test(`a node brings the state file of ${release} into its new broker`, { ...limit, skip }, async (t) => {
    const folder = await temporaryFolder(t);
    const record = await unpackInto(folder, file);
    const flags = `${flagsWith()} --redis ${(await Broker.start(t, "redis")).url}`;
    for (const state of [join(folder, "state.db"), "off"]) {
      const node = await serve(t, `${flags} --state ${state}`);
      await expectRevocations(node, record);
      await node.stop("SIGTERM");
    }
  });
}

// Most of the time goes into waiting for the lease of the recorded node to end.
describe("stored data", { concurrency: 4 }, () => {
  for (const file of readdirSync(FIXTURES)) {
    const [, release, name] = file.match(/^(.*)-(\w+)\.tar\.xz$/);
    if (name === "file") {
      testStateFile(release, join(FIXTURES, file));
      continue;
    }
    const { skip } = ALL_BROKERS.find((broker) => broker.name === name);

    test(`what ${release} has stored in ${name} opens whole, also after it has been added to`, { ...limit, skip }, async (t) => {
      const { url, record } = await unpack(t, name, join(FIXTURES, file));
      for (const { n, revokeFor } of ROUNDS) {
        const node = await serve(t, `${flagsWith(revokeFor)} ${optionOf(name)} ${url}`);
        await expectMessages(node, record);
        await expectRevocations(node, record);
        const message = { event: "said", payload: { n } };
        await api(node, "broadcast", { topic: TOPIC, ...message });
        record.messages.push(message);
        await node.stop("SIGTERM");
        assert.doesNotMatch(node.output, UNREADABLE);
      }
      if (!record.room) return;
      const owner = await ownRoom(t, name, url, record.room);
      assert.doesNotMatch(owner.output, UNREADABLE);
    });
  }
});
