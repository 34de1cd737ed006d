// Starts brokers that have little space for the nodes.

import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { connect } from "node:net";

import { Broker, Database } from "../../kit/brokers.js";
import { holdPort } from "../../kit/port.js";

/**
 * @typedef {object} SmallBroker
 * @property {Broker | Database} broker
 * @property {() => Promise<number>} storedBytes
 * @property {Record<string, string>} [variables] those that the nodes need
 */

const REDIS_BYTES =
  "local sum = 0 for _, key in ipairs(redis.call('KEYS', '*')) do sum = sum + redis.call('MEMORY', 'USAGE', key, 'SAMPLES', 0) end return sum";

/**
 * Each starts a broker that has `share` bytes for the nodes. Only PostgreSQL has no limit that nodes could find.
 * @type {Record<string, (t: import("node:test").TestContext, share: number) => Promise<SmallBroker>>}
 */
export const SMALL = {
  async nats(t, share) {
    const broker = await Broker.prepare(t, "nats");
    const monitor = `127.0.0.1:${await holdPort()}`;
    const config = `listen: "127.0.0.1:${broker.port}", http: "${monitor}", jetstream { store_dir: "${broker.folder}" }
      accounts { shop { jetstream { max_file: ${2 * share} }, users: [{ user: shop }] } }, no_auth_user: shop\n`;
    await writeFile(`${broker.folder}/nats.conf`, config);
    broker.command = ["nats-server", "-c", "nats.conf"];
    await broker.start();
    return { broker, storedBytes: async () => (await (await fetch(`http://${monitor}/jsz`)).json()).bytes };
  },

  async redis(t, share) {
    const broker = await Broker.start(t, "redis");
    const ask = async (/** @type {string} */ command) => `${await once(connect(broker.port, "127.0.0.1").end(`${command}\r\n`), "data")}`;
    assert.equal(await ask(`CONFIG SET maxmemory ${2 * share}`), "+OK\r\n");
    return { broker, storedBytes: async () => Number((await ask(`EVAL "${REDIS_BYTES}" 0`)).slice(1)) };
  },

  async postgres(t, share) {
    const broker = await Database.start(t, "postgres");
    const storedBytes = async () => Number(await broker.sql("SELECT sum(pg_column_size(log)) FROM wingbeat.log"));
    return { broker, storedBytes, variables: { WINGBEAT_SHARED_LOG_SIZE: `${share}` } };
  },
};
