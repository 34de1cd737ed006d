// PostgreSQL with a primary and an asynchronous streaming replica. The nodes know both.

import { setTimeout as pause } from "node:timers/promises";

import { Postgres, urlOf } from "../../../kit/postgres.js";
import { FaultyProxy } from "../../../kit/proxy.js";
import { eventually } from "../../../kit/wait.js";
import { SCHEMA } from "../cluster.js";

/** The function of a trigger that fails as a full disk does. */
const REFUSE = "CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE disk_full; END'";

/**
 * @param {import("node:test").TestContext} t
 * @returns {Promise<import("./faults.js").Broker>}
 */
export async function startPostgres(t) {
  let [primary, replica] = [await prepare(t), await prepare(t)];
  const servers = [primary, replica];
  const replication = await FaultyProxy.start(primary.port, t);
  await primary.start();
  await primary.sql(REFUSE);
  await replica.follow(urlOf(replication.address));

  /** Repeats a statement until it succeeds: it can lose a deadlock against a node. @param {string} text */
  const change = (text) => eventually(`PostgreSQL accepts ${text}`, () => primary.sql(text).then(() => true));
  const failOver = async () => {
    await primary.kill();
    await replica.sql("SELECT pg_promote()");
    [primary, replica] = [replica, primary];
    replication.target = primary.port;
    replication.restore();
    await replica.follow(urlOf(replication.address));
  };
  return {
    name: "postgres",
    url: urlOf(...servers.map(({ relay }) => relay.address)),
    sqlUrl: `${urlOf(...servers.map(({ port }) => `127.0.0.1:${port}`))}?target_session_attrs=read-write`,
    options: [],
    servers,
    leader: async () => primary,
    untilWhole: () =>
      eventually("the replica streams, and has the log", async () => {
        await replica.sql(`SELECT FROM ${SCHEMA}.log LIMIT 0`);
        return (await primary.sql("SELECT state FROM pg_stat_replication")) === "streaming";
      }),
    failOver,
    flush: () => change(`TRUNCATE ${SCHEMA}.log`),
    deleteStream: () => change(`DROP SCHEMA ${SCHEMA} CASCADE`),
    async fill() {
      await change(`CREATE TRIGGER refuse BEFORE INSERT ON ${SCHEMA}.log FOR EACH ROW EXECUTE FUNCTION refuse()`);
      return () => change(`DROP TRIGGER refuse ON ${SCHEMA}.log`);
    },
    moreFaults: {
      async restart({ lasts }) {
        await primary.stop();
        await pause(lasts);
        await primary.start();
      },
      // The new primary lacks the newest rows, and uses their numbers again.
      async "lossy failover"({ lasts }) {
        replication.refuse();
        await pause(lasts);
        await failOver();
      },
    },
  };
}

/** @param {import("node:test").TestContext} t */
async function prepare(t) {
  const server = await Postgres.prepare(t);
  return Object.assign(server, { relay: await FaultyProxy.start(server.port, t) });
}
