// Redis with Sentinel, and Redis Cluster. The servers tell each other and the nodes the ports of their relays.

import { eventually } from "../../../kit/wait.js";
import { CLUSTER } from "../cluster.js";
import { prepareServers } from "./server.js";

/** @typedef {import("./server.js").Server} Server */
/** @typedef {import("./faults.js").Broker} Broker */

/** How long a primary may be silent before a replica takes over, in milliseconds. */
const DOWN_AFTER = 2_000;

/**
 * A primary with two replicas, and three Sentinels.
 * @param {import("node:test").TestContext} t
 * @returns {Promise<Broker>}
 */
export async function startSentinel(t) {
  const all = await prepareServers(t, "redis", 6);
  const [stores, sentinels] = [all.slice(0, 3), all.slice(3)];
  const first = `127.0.0.1 ${stores[0]?.relay.port}`;
  for (const [index, server] of stores.entries()) {
    await run(server, [`replica-announce-port ${server.relay.port}`, index > 0 ? `replicaof ${first}` : ""]);
  }
  await eventually("the replicas are connected", () => hasReplicas(stores[0], 2));
  for (const server of sentinels) {
    const config = [
      `bind 127.0.0.1\nport ${server.port}\nsentinel announce-port ${server.relay.port}`,
      `sentinel monitor campaign ${first} 2`,
      `sentinel down-after-milliseconds campaign ${DOWN_AFTER}`,
      `sentinel failover-timeout campaign ${2 * DOWN_AFTER}`,
    ];
    await server.run(config, (file) => ["redis-server", file, "--sentinel"]);
  }

  /** @param {Server | undefined} sentinel */
  const primaryOf = async (sentinel) => {
    const address = await command(sentinel, "SENTINEL GET-MASTER-ADDR-BY-NAME campaign");
    return stores.find(({ relay }) => address.endsWith(`\n${relay.port}\r\n`));
  };
  const leader = () => eventually("Sentinel knows the primary", () => primaryOf(sentinels[2]));
  return {
    ...commonParts(leader),
    url: `${sentinels.map(({ relay }) => `redis://${relay.address}`).join()}?sentinel=campaign`,
    // A Sentinel that was frozen does nothing for 30 s. So only one of them fails, and the others are a majority.
    servers: all.slice(0, 4),
    untilWhole: () =>
      eventually("all Sentinels know one primary, which has two replicas", async () => {
        const primary = await leader();
        for (const sentinel of sentinels) {
          const isCalm = /status=ok.*slaves=2,sentinels=3/.test(await command(sentinel, "INFO sentinel"));
          if (!isCalm || (await primaryOf(sentinel)) !== primary) return false;
        }
        return hasReplicas(primary, 2);
      }),
    failOver: () => replace(leader, () => command(sentinels[2], "SENTINEL FAILOVER campaign")),
  };
}

/**
 * Three primaries. The first has the slot of the log, and a replica.
 * @param {import("node:test").TestContext} t
 * @returns {Promise<Broker>}
 */
export async function startCluster(t) {
  const servers = await prepareServers(t, "redis", 4);
  for (const [index, server] of servers.entries()) {
    await run(server, [
      `cluster-enabled yes\ncluster-port ${server.peerPort}\ncluster-node-timeout ${DOWN_AFTER}`,
      `cluster-announce-port ${server.relay.port}\ncluster-announce-bus-port ${server.peerPort}`,
      "cluster-allow-replica-migration no",
    ]);
    await command(server, `CLUSTER SET-CONFIG-EPOCH ${index + 1}`);
    const slots = ["2 16383", undefined, "0 0", "1 1"][index];
    if (slots) await command(server, `CLUSTER ADDSLOTSRANGE ${slots}`);
    for (const { relay, peerPort } of servers.slice(0, index)) {
      await command(server, `CLUSTER MEET 127.0.0.1 ${relay.port} ${peerPort}`);
    }
  }
  const stores = servers.slice(0, 2);
  const id = (await command(stores[0], "CLUSTER MYID")).split("\r\n")[1];
  await eventually("the replica knows its primary", () => command(stores[1], `CLUSTER REPLICATE ${id}`));

  const leader = () =>
    eventually("a server has the slot of the log", async () => {
      const port = /:(\d+)@.* 2-16383/.exec(await command(servers[3], "CLUSTER NODES"))?.[1];
      return stores.find(({ relay }) => relay.port === Number(port));
    });
  return {
    ...commonParts(leader),
    url: servers.map(({ relay }) => `redis://${relay.address}`).join(),
    servers,
    untilWhole: () =>
      eventually("all servers know each other, and the log has a replica", async () => {
        for (const server of servers) {
          const known = await command(server, "CLUSTER NODES");
          if (/fail|handshake/.test(known) || !known.includes("slave")) return false;
          if (!(await command(server, "CLUSTER INFO")).includes("cluster_state:ok")) return false;
        }
        return hasReplicas(await leader(), 1);
      }),
    failOver: () => replace(leader, (old) => command(stores[stores[0] === old ? 1 : 0], "CLUSTER FAILOVER")),
  };
}

/** @param {() => Promise<Server>} leader */
function commonParts(leader) {
  return {
    name: "redis",
    options: [],
    leader,
    flush: async () => command(await leader(), "FLUSHALL"),
    deleteStream: async () => command(await leader(), `DEL wingbeat:{${CLUSTER}}:log:entries`),
    async fill() {
      const primary = await leader();
      await command(primary, "CONFIG SET maxmemory 1");
      return () => eventually("Redis has memory again", () => command(primary, "CONFIG SET maxmemory 0"));
    },
  };
}

/**
 * Starts a failover, and waits for the new primary.
 * @param {() => Promise<Server>} leader
 * @param {(old: Server) => Promise<unknown>} begin
 */
async function replace(leader, begin) {
  const old = await leader();
  let begunAt = -Infinity;
  await eventually("another server is the primary", async () => {
    if ((await leader()) !== old) return true;
    // Redis can accept a failover and then abort it, for example if no replica is fit.
    if (performance.now() > begunAt + 5 * DOWN_AFTER) {
      await begin(old);
      begunAt = performance.now();
    }
    return false;
  });
}

/** Starts a server with the settings that docs/guide/redis.md asks for. @param {Server} server @param {string[]} config */
function run(server, config) {
  const common = [`bind 127.0.0.1\nport ${server.port}`, 'save ""\nappendonly yes\nrepl-diskless-sync-delay 0'];
  return server.run([...common, ...config], (file) => ["redis-server", file]);
}

/** @param {Server | undefined} primary @param {number} count */
async function hasReplicas(primary, count) {
  const info = await command(primary, "INFO replication");
  return info.includes("role:master") && info.match(/state=online/g)?.length === count;
}

/** Returns the answer as Redis has sent it. @param {Server | undefined} server @param {string} line */
async function command(server, line) {
  const answer = await server?.ask(`${line}\r\nPING\r\n`, /^(.*)\+PONG\r\n$/s);
  if (!answer || answer.startsWith("-")) throw new Error(`Redis answers ${line} with ${answer}`);
  return answer;
}
