// Tests client certificates for each broker, renewals, and what the log says when a node cannot use its broker.

import assert from "node:assert/strict";
import { once } from "node:events";
import { appendFileSync, chownSync, rmSync, statSync, writeFileSync } from "node:fs";
import { createServer as createHttpServer } from "node:http";
import { createServer } from "node:net";
import { join } from "node:path";
import { after, describe, test } from "node:test";

import { ALL_BROKERS, Broker } from "../../kit/brokers.js";
import { pathOf, skipWithout } from "../../kit/installed.js";
import { holdPort } from "../../kit/port.js";
import { Postgres } from "../../kit/postgres.js";
import { Program } from "../../kit/program.js";
import { eventually, limit } from "../../kit/wait.js";
import { Certificates, read } from "./certificates.js";
import { launch, serve } from "./server.js";

/**
 * @typedef {import("node:test").TestContext} TestContext
 * @typedef {import("./certificates.js").Pair} Pair
 * @typedef {"nats" | "redis" | "postgres"} Name
 * @typedef {{ port: number, restart: (authority: Pair) => Promise<void> }} TlsBroker
 */

/** @type {Name[]} */
const NAMES = ["nats", "redis", "postgres"];
const optionsOf = (/** @type {Name} */ name) => ({ ...limit, skip: ALL_BROKERS.find((it) => it.name === name)?.skip });

const files = new Certificates();
after(() => files.remove());
const ours = files.authority("ours");
const theirs = files.authority("theirs");
const server = files.issue("server", ours, "subjectAltName=IP:127.0.0.1");
const client = files.issue("client", ours);
const stranger = files.issue("stranger", theirs);
const expired = files.issue("expired", ours, "", -1);

/**
 * Starts a broker that requires TLS, and a client certificate from `ours`. A restart changes that authority.
 * @param {TestContext} t
 * @param {Name} name
 * @returns {Promise<TlsBroker>}
 */
async function startWithTls(t, name) {
  if (name === "postgres") return startPostgresWithTls(t);
  const broker = await Broker.prepare(t, name);
  const { port } = broker;
  const restart = async (/** @type {Pair} */ { cert }) => {
    const line =
      name === "nats"
        ? `nats-server -a 127.0.0.1 -p ${port} -js -sd . --tlsverify --tlscert ${server.cert} --tlskey ${server.key} --tlscacert ${cert}`
        : `redis-server --bind 127.0.0.1 --port 0 --tls-port ${port} --tls-cert-file ${server.cert} --tls-key-file ${server.key} --tls-ca-cert-file ${cert}`;
    broker.command = line.split(" ");
    await broker.kill();
    await broker.start();
  };
  await restart(ours);
  return { port, restart };
}

/** The user `node` needs a certificate, and the user `shop` a password. @param {TestContext} t */
async function startPostgresWithTls(t) {
  const postgres = await Postgres.prepare(t);
  await postgres.start();
  await postgres.sql("CREATE USER node SUPERUSER; CREATE USER shop PASSWORD 'right'");
  const { uid, gid } = statSync(postgres.folder);
  const install = (/** @type {string} */ name, /** @type {string} */ text) => {
    writeFileSync(join(postgres.folder, name), text, { mode: 0o600 });
    chownSync(join(postgres.folder, name), uid, gid);
  };
  install("server.crt", read(server.cert));
  install("server.key", read(server.key));
  install("pg_hba.conf", "hostssl all node all cert\nhost all shop all scram-sha-256\nhost all postgres all trust\n");
  appendFileSync(join(postgres.folder, "postgresql.conf"), "ssl = on\nssl_ca_file = 'ca.crt'\n");
  const restart = async (/** @type {Pair} */ { cert }) => {
    install("ca.crt", read(cert));
    await postgres.stop();
    await postgres.start();
  };
  await restart(ours);
  return { port: postgres.port, restart };
}

/** The flags of a node that uses TLS. @param {Name} name @param {number} port @param {Pair} [pair] */
function withTls(name, port, pair) {
  if (name === "postgres") {
    const identity = pair ? `&sslcert=${pair.cert}&sslkey=${pair.key}` : "";
    return `--postgres postgres://node@127.0.0.1:${port}/postgres?sslmode=verify-full&sslrootcert=${ours.cert}${identity}`;
  }
  const identity = pair ? `--broker-cert ${pair.cert} --broker-key ${pair.key}` : "";
  return `--${name} ${name === "nats" ? "tls" : "rediss"}://127.0.0.1:${port} --broker-ca ${ours.cert} ${identity}`;
}

/** The flags of a node that does not ask for TLS. @param {Name} name @param {number} port */
const plain = (name, port, login = "") => `--${name} ${name}://${login}127.0.0.1:${port}`;

/** Starts a node, and waits for a line of its log. @param {TestContext} t @param {string} flags @param {RegExp} line */
async function logs(t, flags, line) {
  const node = launch(t, flags);
  await node.untilPrints(line);
  await node.stop();
  assert.ok(!node.output.includes("s3cr3t"), node.output);
}

/** @param {TestContext} t @param {import("node:net").Server} listener */
async function listen(t, listener) {
  await once(listener.listen(0, "127.0.0.1"), "listening");
  t.after(() => listener.close());
  return /** @type {import("node:net").AddressInfo} */ (listener.address()).port;
}

/** @param {Program} node @param {string} words */
const count = (node, words) => node.output.split(words).length - 1;

describe("certificates and refusals", { concurrency: 3 }, () => {
  for (const name of NAMES) {
    test(`only a usable pair replaces the client certificate for ${name}`, optionsOf(name), async (t) => {
      const broker = await startWithTls(t, name);
      const install = (/** @type {string} */ cert, /** @type {string} */ key) => files.write(name, cert, key);
      const pair = install(read(client.cert), read(client.key));
      const node = await serve(t, withTls(name, broker.port, pair));
      const reconnect = async (/** @type {Pair} */ authority) => {
        const before = count(node, "is connected again");
        await broker.restart(authority);
        await eventually("the node has reconnected", () => count(node, "is connected again") > before);
      };
      /** @type {[string, () => unknown][]} */
      const faults = [
        ["does not belong", () => install(read(stranger.cert), read(client.key))],
        ["expected certificates", () => install(read(stranger.cert).slice(0, 200), read(stranger.key))],
        ["cannot read", () => rmSync(pair.key)],
      ];
      for (const [cause, damage] of faults) {
        damage();
        await reconnect(ours);
        await node.untilPrints(new RegExp(`WARN.*the old one stays.*${cause}`));
      }
      assert.equal(count(node, "the old one stays"), faults.length);
      install(read(stranger.cert), read(stranger.key));
      await reconnect(theirs);
      assert.equal(count(node, "reloaded the client certificate"), 1);
    });

    test(`the log says why ${name} refuses a client certificate`, optionsOf(name), async (t) => {
      const { port } = await startWithTls(t, name);
      // Some versions of NATS send the same alert for each fault.
      const refusal = (/** @type {string} */ cause) =>
        new RegExp(`refuses this node.*(${cause}${name === "nats" ? "|a client certificate that it trusts" : ""})`);
      await logs(t, withTls(name, port), refusal("requires a client certificate|give one with sslcert"));
      await logs(t, withTls(name, port, expired), refusal("the client certificate has expired"));
      await logs(t, withTls(name, port, stranger), refusal("does not trust the authority"));
      if (name === "redis") await logs(t, plain(name, port), /begin the URL with rediss:/);
      if (name === "nats") await logs(t, plain(name, port), /refuses this node.*give a CA file/);
      if (name === "postgres") {
        await logs(t, `${plain(name, port, "node@")}/postgres?sslmode=disable`, refusal("use sslmode=require"));
        await logs(t, plain(name, port, "shop:s3cr3t@"), refusal("check the user and the password"));
        await logs(t, plain(name, port, "shop@"), refusal("asks for a password"));
      }
    });

    test(`the log says that ${name} has no TLS`, optionsOf(name), async (t) => {
      const { port } = await Broker.start(t, name);
      const causes = { nats: /does not offer TLS/, redis: /begin the URL with redis:|not answer in TLS/, postgres: /set ssl = on/ };
      await logs(t, withTls(name, port), causes[name]);
    });

    test(`the log says that the port of ${name} has another service`, limit, async (t) => {
      const web = await listen(t, createHttpServer());
      const mail = await listen(t, createServer((socket) => socket.on("error", () => {}).resume().end("220 mail ready\r\n")));
      const silent = await listen(t, createServer((socket) => socket.on("error", () => {}).resume()));
      const causes = {
        nats: [/leads to a running NATS|another service/, /another service.*220 mail ready/, /leads to a running NATS/],
        redis: [/HTTP\/1.1 400.*another service/, /220 mail ready.*another service/, /not be Redis/],
        postgres: Array(3).fill(/leads to a running PostgreSQL/),
      };
      await Promise.all([web, mail, silent].map((port, index) => logs(t, plain(name, port, "shop:s3cr3t@"), causes[name][index])));
      if (name === "redis") await logs(t, withTls(name, web), /refuses this node.*does not answer in TLS/);
    });
  }

  for (const name of /** @type {const} */ (["nats", "redis"])) {
    test(`the log says that ${name} refuses the password`, optionsOf(name), async (t) => {
      const broker = await Broker.start(t, name);
      await broker.kill();
      broker.command.push(...(name === "nats" ? ["--user", "default", "--pass", "right"] : ["--requirepass", "right"]));
      await broker.start();
      for (const login of ["", "default:s3cr3t@"]) {
        await logs(t, plain(name, broker.port, login), /refuses this node.*check the user and the password/);
      }
    });
  }

  const skip = skipWithout("haproxy") || skipWithout("redis-server");
  test("the log says that a load balancer must not keep choosing a replica", { ...limit, skip }, async (t) => {
    const [primary, replica] = await Promise.all([Broker.start(t, "redis"), Broker.start(t, "redis")]);
    await replica.kill();
    replica.command.push("--replicaof", "127.0.0.1", `${primary.port}`);
    await replica.start();
    const [fewest, turns] = [await holdPort(), await holdPort()];
    const servers = [primary, replica].map(({ port }) => `server s${port} 127.0.0.1:${port}`).join("\n");
    const section = (/** @type {string} */ way, /** @type {number} */ port) =>
      `listen ${way}\nbind 127.0.0.1:${port}\nbalance ${way}\n${servers}\n`;
    const config = join(files.folder, "haproxy.cfg");
    writeFileSync(config, `global\nmaxconn 200\n${section("leastconn", fewest)}${section("roundrobin", turns)}`);
    await new Program([pathOf("haproxy"), "-f", config], { t, isQuiet: true }).untilAccepts(turns);
    await Promise.all([1, 2, 3].map(() => serve(t, plain("redis", turns))));
    const nodes = [1, 2, 3].map(() => launch(t, plain("redis", fewest)));
    await eventually("a node names the cause", () => nodes.some((node) => /must take turns.*check the role/.test(node.output)));
  });

  test("variables give the client certificate, and a pair that was never usable stops the start", optionsOf("redis"), async (t) => {
    const { port } = await startWithTls(t, "redis");
    const flags = withTls("redis", port);
    const node = await serve(t, flags, { WINGBEAT_BROKER_CERT: client.cert, WINGBEAT_BROKER_KEY: client.key });
    await node.untilPrints(/with the client certificate in .*client\.pem/);
    /** @type {[string, RegExp][]} */
    const mistakes = [
      [withTls("redis", port, { ...client, key: stranger.key }), /client\.pem with .*stranger\.key.*does not belong/],
      [`${flags} --broker-cert ${client.cert}`, /--broker-key/],
      [`${flags} --broker-key ${client.key}`, /--broker-cert/],
      [`${plain("redis", port)} --broker-cert ${client.cert} --broker-key ${client.key}`, /expected rediss:/],
      [`${plain("postgres", port)} --broker-cert ${client.cert} --broker-key ${client.key}`, /use sslcert=FILE/],
    ];
    for (const [line, error] of mistakes) {
      const refused = launch(t, line);
      await refused.untilPrints(error);
      assert.ok((await refused.exited)[0]);
    }
  });

  test("a renewal that shortens the server's chain is a warning", limit, async (t) => {
    const install = (/** @type {Pair[]} */ ...chain) => files.write("own", chain.map(({ cert }) => read(cert)).join(""), read(server.key));
    const { cert, key } = install(server);
    const node = await launch(t, `--tls-cert ${cert} --tls-key ${key}`).untilListening();
    const renew = async (/** @type {Pair[]} */ ...chain) => {
      const before = count(node, "reloaded the TLS certificates");
      install(...chain);
      await eventually("the server has reloaded", () => count(node, "reloaded the TLS certificates") > before);
    };
    await renew(server, ours);
    await renew(server, theirs);
    assert.equal(count(node, "has shrunk"), 0);
    await renew(server);
    assert.match(node.output, /WARN.*chain has shrunk from 2 certificates to 1.*own\.pem/);
  });
});
