// NATS with three servers, each of which has a replica of the log.

import { eventually } from "../../../kit/wait.js";
import { CLUSTER } from "../cluster.js";
import { prepareServers } from "./server.js";

/** @typedef {import("./server.js").Server} Server */

/**
 * @param {import("node:test").TestContext} t
 * @param {string} [stream] the one that the result watches and breaks; by default the log
 * @param {string} [gracePeriod] how long a server in lame duck mode serves its clients
 * @returns {Promise<import("./faults.js").Broker>}
 */
export async function startNats(t, stream = `wingbeat-${CLUSTER}`, gracePeriod = "2s") {
  const servers = await prepareServers(t, "nats", 3);
  const routes = JSON.stringify(servers.map(({ peerPort }) => `nats://127.0.0.1:${peerPort}`));
  for (const [index, server] of servers.entries()) {
    const config = [
      `server_name: s${index}`,
      `listen: "127.0.0.1:${server.port}"`,
      `client_advertise: "${server.relay.address}"`,
      `jetstream { store_dir: "${server.folder}" }`,
      `cluster { name: campaign, listen: "127.0.0.1:${server.peerPort}", routes: ${routes} }`,
      `lame_duck_grace_period: "${gracePeriod}"`,
      'lame_duck_duration: "30s"',
    ];
    await server.run(config, (file) => ["nats-server", "-c", file]);
  }

  /** Calls JetStream's API until it succeeds. @param {string} subject @param {object} [body] */
  const call = (subject, body) => eventually(`NATS accepts ${subject}`, () => request(servers[0], subject, body));
  const info = () => call(`STREAM.INFO.${stream}`);
  /** Like `call`, but the answer may be lost. @param {string} subject @param {(info: any) => boolean} isDone */
  const change = (subject, isDone) =>
    eventually(`NATS carries out ${subject}`, () => request(servers[0], subject).catch(async () => isDone(await info())));
  await call("STREAM.NAMES");
  return {
    name: "nats",
    url: servers.map(({ relay }) => `nats://${relay.address}`).join(),
    options: ["--nats-replicas", "3"],
    servers,
    leader: () =>
      eventually("the stream has a leader", async () => servers[Number((await info()).cluster.leader.slice(1))]),
    untilWhole: () =>
      eventually("the stream has three current replicas", async () => {
        const { leader, replicas } = (await info()).cluster;
        return leader && replicas.filter((/** @type {{ current: boolean }} */ { current }) => current).length === 2;
      }),
    failOver: () => call(`STREAM.LEADER.STEPDOWN.${stream}`),
    async flush() {
      const { state } = await info();
      await change(`STREAM.PURGE.${stream}`, (now) => now.state.first_seq > state.last_seq);
    },
    async deleteStream() {
      const { created } = await info();
      await change(`STREAM.DELETE.${stream}`, (now) => now.created !== created);
    },
    // A running server cannot lower its limits, so the stream gets one.
    async fill() {
      const { config, state } = await info();
      await call(`STREAM.UPDATE.${stream}`, { ...config, discard: "new", max_msgs: Math.max(1, state.messages) });
      return () => call(`STREAM.UPDATE.${stream}`, config);
    },
  };
}

/**
 * @param {Server | undefined} server
 * @param {string} subject
 * @param {object} [body]
 * @returns {Promise<any>}
 */
async function request(server, subject, body) {
  const payload = body ? JSON.stringify(body) : "";
  const inbox = `operator.${crypto.randomUUID()}`;
  const publish = `PUB $JS.API.${subject} ${inbox} ${payload.length}`;
  const lines = ['CONNECT {"verbose":false}', `SUB ${inbox} 1`, publish, payload, ""];
  const answer = JSON.parse((await server?.ask(lines.join("\r\n"), /\nMSG [^\r]*\r\n([^\r]*)\r\n/)) ?? "");
  if (answer.error) throw new Error(answer.error.description);
  return answer;
}
