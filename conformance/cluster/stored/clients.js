// The clients with which a fixture is recorded and read.

import assert from "node:assert/strict";
import { once } from "node:events";
import { get } from "node:http";
import { createInterface } from "node:readline";

import { optionOf } from "../../kit/brokers.js";
import { eventually } from "../../kit/wait.js";
import { Node } from "../nodes/cluster.js";
import { now, sign } from "../../server/standalone/server.js";
import { User } from "../../server/standalone/user.js";
import { TOPIC, temporaryFolder } from "./archive.js";

/**
 * Reads server-sent events until `isLast` accepts one. Returns the fields of each.
 * @param {{ url: string }} node
 * @param {string | undefined} lastId
 * @param {(events: Record<string, string>[]) => boolean} isLast
 */
export async function readEvents(node, lastId, isLast) {
  const url = `${node.url}/socket/sse?topic=${TOPIC}&token=${sign({ sub: "reader" })}`;
  const request = get(url, { headers: lastId ? { "last-event-id": lastId } : {} });
  const [response] = await once(request, "response");
  assert.equal(response.statusCode, 200);
  /** @type {Record<string, string>[]} */
  const events = [];
  /** @type {Record<string, string>} */
  let event = {};
  for await (const line of createInterface(response)) {
    const [, name, value = ""] = line.match(/^(\w+): ?(.*)/) ?? [];
    if (name) event[name] = value;
    if (line) continue;
    events.push(event);
    event = {};
    if (isLast(events)) break;
  }
  response.on("error", () => {}).destroy();
  return events;
}

/**
 * Checks that a node rejects the revoked tokens, and accepts the later tokens of these users and those of others.
 * @param {{ address: string }} node
 * @param {Partial<import("./archive.js").Record>} record
 */
export async function expectRevocations(node, record) {
  const joinAs = async (/** @type {string} */ sub, /** @type {number} */ iat) => {
    const user = await User.connect(node, sign({ sub, iat }));
    const { status } = await user.join(TOPIC);
    user.socket.close();
    return status;
  };
  const kinds = [
    { ...record, reason: /token is revoked/ },
    { ...record.summarized, reason: /token has expired/ },
  ];
  for (const { issuedAt = now(), loggedOut = [], removed = [], reason } of kinds) {
    for (const sub of loggedOut) await assert.rejects(joinAs(sub, issuedAt), reason, sub);
    for (const sub of removed) assert.equal(await joinAs(sub, issuedAt), "error", sub);
    for (const sub of [...loggedOut, ...removed]) assert.equal(await joinAs(sub, now()), "ok", sub);
    assert.equal(await joinAs("bystander", issuedAt), "ok");
  }
}

/**
 * Starts the reference app, and changes a room there. Returns the node, which then owns the room.
 * @param {import("node:test").TestContext} t
 * @param {string} name of the broker
 * @param {string} url
 * @param {string} room
 * @param {string} [program]
 */
export async function ownRoom(t, name, url, room, program) {
  /** @type {Node | undefined} */
  let node;
  t.after(() => node?.stop("SIGKILL"));
  node = await Node.run([optionOf(name), url, "--cluster", "rooms", "--rooms", await temporaryFolder(t)], program);
  const user = await User.connect(node);
  await eventually("the room has an owner", async () => (await user.join(room)).status === "ok");
  assert.equal((await user.push(room, "add", { n: 1 })).status, "ok");
  return node;
}
