// The tests of presence. `suite.js` runs them for every client and transport.

import assert from "node:assert/strict";
import { test } from "node:test";
import { isDeepStrictEqual } from "node:util";

import { answer } from "../../kit/channel.js";
import { limit } from "../../kit/wait.js";

/** Joins as a user, with a presence that receives all messages from the start. */
async function arrive(run, topic, user, options) {
  const channel = run.connect(options).channel(topic, { user });
  const presence = new run.Presence(channel);
  const joined = channel.join();
  assert.equal((await answer(joined)).status, "ok");
  return { channel, presence, joined };
}

/** Returns the users of a presence: their keys, and the status of each of their metas. */
const view = (presence) =>
  Object.fromEntries(presence.list((key, { metas }) => [key, metas.map(({ status }) => status)]));

/** Waits until a presence has exactly these users. */
const sees = (presence, expected) => when(presence, () => isDeepStrictEqual(view(presence), expected));

/** Waits until a presence has this many users. */
const seesCount = (presence, count) => when(presence, () => presence.list().length === count);

function when(presence, holds) {
  return new Promise((resolve) => {
    const look = () => holds() && resolve();
    presence.onSync(look);
    look();
  });
}

export function presence(run) {
  test("who comes, changes and goes is seen by all", limit, async () => {
    const topic = `presence:meet-${run.longPoll}`;
    const ann = await arrive(run, topic, "ann");
    await sees(ann.presence, { ann: ["online"] });
    const bob = await arrive(run, topic, "bob");
    const both = { ann: ["online"], bob: ["online"] };
    await Promise.all([sees(ann.presence, both), sees(bob.presence, both)]);

    const [before] = bob.presence.list((key, { metas }) => (key === "bob" ? metas[0].phx_ref : null)).filter(Boolean);
    const changed = new Promise((resolve) => ann.presence.onJoin((key, current, { metas }) => resolve([key, current.metas.length, metas])));
    assert.equal((await answer(bob.channel.push("status", { status: "away" }))).status, "ok");
    const away = { ann: ["online"], bob: ["away"] };
    await Promise.all([sees(ann.presence, away), sees(bob.presence, away)]);
    const [key, count, [meta]] = await changed;
    assert.deepEqual([key, count, meta.status, meta.phx_ref_prev], ["bob", 1, "away", before]);

    const { response } = await answer(ann.channel.push("list", {}));
    assert.deepEqual(response, Object.fromEntries(ann.presence.list((key, entry) => [key, { ...entry }])));

    const gone = new Promise((resolve) => ann.presence.onLeave((key, left) => resolve([key, left.metas.length])));
    bob.channel.leave();
    await sees(ann.presence, { ann: ["online"] });
    assert.deepEqual(await gone, ["bob", 0]);
  });

  test("two tabs are one, until both are closed", limit, async () => {
    const topic = `presence:tabs-${run.longPoll}`;
    const ann = await arrive(run, topic, "ann");
    const tabs = [await arrive(run, topic, "bob"), await arrive(run, topic, "bob")];
    for (const { presence } of [ann, ...tabs]) await sees(presence, { ann: ["online"], bob: ["online", "online"] });
    tabs[0].channel.push("status", { status: "away" });
    await sees(ann.presence, { ann: ["online"], bob: ["online", "away"] });
    tabs[1].channel.leave();
    await sees(ann.presence, { ann: ["online"], bob: ["away"] });
    await answer(tabs[0].channel.push("untrack", {}));
    await sees(ann.presence, { ann: ["online"] });
  });

  const skipStrange = run.misses.strangeKeys;
  test("ch_t35_a_user_may_be_called_anything", { ...limit, skip: skipStrange }, async () => {
    const topic = `presence:names-${run.longPoll}`;
    const ann = await arrive(run, topic, "ann");
    const users = ["__proto__", "constructor", "7", "žofie 🦋"];
    for (const user of users) await arrive(run, topic, user);
    await seesCount(ann.presence, users.length + 1);
    assert.deepEqual(ann.presence.list((key) => key).sort(), [...users, "ann"].sort());
  });

  const skip = run.longPoll && run.misses.lostSessions;
  test("who was cut off comes back and sees what has changed", { ...limit, skip }, async () => {
    const [topic, uid] = [`presence:back-${run.longPoll}`, `back-${run.longPoll}`];
    const ann = await arrive(run, topic, "ann", { params: { uid } });
    const bob = await arrive(run, topic, "bob");
    await sees(ann.presence, { ann: ["online"], bob: ["online"] });
    const again = new Promise((resolve) => ann.joined.receive("ok", () => resolve()));
    const synced = new Promise((resolve) => ann.presence.onSync(() => ann.presence.inPendingSyncState() || resolve()));
    await run.admin(`/admin/disconnect?id=user_socket:${uid}`);
    assert.equal((await answer(bob.channel.push("status", { status: "busy" }))).status, "ok");
    await Promise.all([again, synced]);
    for (const { presence } of [ann, bob]) await sees(presence, { ann: ["online"], bob: ["busy"] });
  });
}
