// Measures what an Idempotency-Key costs, with 64 calls in flight and a round trip of 2 ms to the broker.

import { randomUUID } from "node:crypto";
import { connect } from "node:net";

import { FaultyProxy } from "../../conformance/kit/proxy.js";
import { API_KEY, notes, serve } from "../../conformance/standalone/server.js";
import { median, report, withBroker } from "./brokers.mjs";

const IN_FLIGHT = 64;
const ROUNDS = 7;
const ROUND_MS = 1_000;
const BODY = JSON.stringify(notes(0, 1, 1).messages[0]);
const HEAD = `POST /api/broadcast HTTP/1.1\r\nHost: node\r\nAuthorization: Bearer ${API_KEY}\r\nContent-Length: ${BODY.length}\r\n`;

/**
 * Returns the calls a second. It writes to TCP sockets, because `fetch` would be slower than the node.
 * @param {number} port
 * @param {boolean} hasKeys
 */
async function rate(port, hasKeys) {
  const since = performance.now();
  let calls = 0;
  const keepCalling = async () => {
    const socket = connect(port, "127.0.0.1").setNoDelay();
    const send = () => socket.write(`${HEAD}${hasKeys ? `Idempotency-Key: ${randomUUID()}\r\n` : ""}\r\n${BODY}`);
    let answer = "";
    send();
    for await (const chunk of socket) {
      answer += chunk;
      if (!answer.trimEnd().endsWith("}")) continue;
      if (!answer.startsWith("HTTP/1.1 200")) break;
      calls += 1;
      if (performance.now() - since > ROUND_MS) return;
      answer = "";
      send();
    }
    throw new Error(`expected the status 200, got "${answer}"`);
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, keepCalling));
  return (1_000 * calls) / (performance.now() - since);
}

await report("keys cost at most twice the time", ["calls a second", "with keys", "ratio of times"], (name) =>
  withBroker(name, async (t, url) => {
    const network = await FaultyProxy.start(url, t);
    network.delay(2);
    const variables = { WINGBEAT_API_RATE: "off", WINGBEAT_THREADS: "1" };
    const { port } = await serve(t, `--history inbox:* --${name} ${network.reroute(url)}`, variables);
    const rounds = [];
    while (rounds.length < ROUNDS) rounds.push({ plain: await rate(port, false), keyed: await rate(port, true) });
    const ratio = median(rounds.map(({ plain, keyed }) => plain / keyed));
    return { figures: [median(rounds.map((it) => it.plain)), median(rounds.map((it) => it.keyed)), ratio], isMet: ratio <= 2 };
  }),
);
