// Tests that today's nodes open what each release has stored in NATS, Redis and PostgreSQL.

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { describe, test } from "node:test";

import { ALL_BROKERS, optionOf } from "../kit/brokers.js";
import { eventually, limit } from "../kit/wait.js";
import { api, serve, sign } from "../standalone/server.js";
import { User } from "../standalone/user.js";
import { FIXTURES, FLAGS, TOPIC, unpack } from "./archive.js";
import { ownRoom, readEvents } from "./clients.js";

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

async function expectRevocations(node, { issuedAt, loggedOut = [], removed = [] }) {
  const connect = (sub) => User.connect(node, sign({ sub, iat: issuedAt }));
  const join = async (sub) => (await (await connect(sub)).join(TOPIC)).status;
  for (const sub of loggedOut) await assert.rejects(connect(sub), /token is revoked/, sub);
  for (const sub of removed) assert.equal(await join(sub), "error", sub);
  assert.equal(await join("bystander"), "ok");
}

// Most of the time goes into waiting for the lease of the recorded node to end.
describe("stored data", { concurrency: 4 }, () => {
  for (const file of readdirSync(FIXTURES)) {
    const [, release, name] = file.match(/^(.*)-(\w+)\.tar\.xz$/);
    const { skip } = ALL_BROKERS.find((broker) => broker.name === name);

    test(`what ${release} has stored in ${name} opens whole, also after it has been added to`, { ...limit, skip }, async (t) => {
      const { url, record } = await unpack(t, name, join(FIXTURES, file));
      for (const n of [10, 11]) {
        const node = await serve(t, `${FLAGS} ${optionOf(name)} ${url}`);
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
