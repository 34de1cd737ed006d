// Tests the configurations in docs/guide/deploy.md and deploy-nodes.md: the variables, the systemd unit, nginx and
// haproxy. Two nodes are replaced one after the other, and clients miss nothing. The test uses the code blocks of the
// pages, and replaces only secrets, addresses, ports and paths in them; it finds these by their text.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { connect } from "node:http2";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, test } from "node:test";
import { WebSocket } from "ws";

import { LongPoll, Socket } from "../../../js/wingbeat.js";
import { Broker, BROKERS, skipIfChosen } from "../../kit/brokers.js";
import { pathOf } from "../../kit/installed.js";
import { holdPort, isListening } from "../../kit/port.js";
import { Program, variable } from "../../kit/program.js";
import { eventually } from "../../kit/wait.js";
import { Listener } from "./fleet.js";

const readPage = (name) => readFile(new URL(`../../../docs/guide/${name}`, import.meta.url), "utf8");
const guide = (await readPage("deploy.md")) + (await readPage("deploy-nodes.md"));

/** Returns the only code block that has this text. @param {string} text */
function block(text) {
  const blocks = Array.from(guide.matchAll(/^```\w+\n(.*?)^```$/gms), ([, code]) => code);
  const found = blocks.filter((code) => code.includes(text));
  assert.equal(found.length, 1, `expected one block with ${text}`);
  return found[0];
}

const WINGBEAT = variable("WINGBEAT_BINARY");
const settings = block("WINGBEAT_JWT_SECRET=").replaceAll("=SECRET", `=${"5e".repeat(32)}`);
const env = Object.fromEntries(settings.trim().split("\n").map((line) => /^(\w+)=(.*)$/.exec(line).slice(1)));

/** A node with the options of the systemd unit. */
class Unit {
  /** @param {number} port @param {number} apiPort @param {string} nats */
  constructor(port, apiPort, nats) {
    const unit = block("ExecStartPost=").replace(":1%i", `:${apiPort}`);
    const text = unit.replaceAll("%i", `${port}`).replace("nats://127.0.0.1", nats);
    // A shorter drain time keeps the test short.
    this.text = text.replace(/--drain-time \d+s/, "--drain-time 2s");
  }

  /** @param {string} key */
  #command(key) {
    const line = this.text.replaceAll(/\\\n +/g, "").split("\n").find((line) => line.startsWith(`${key}=`));
    return line.slice(key.length + 1).replace("/usr/local/bin/wingbeat", WINGBEAT).split(" ");
  }

  async start() {
    const [program, ...options] = this.#command("ExecStart");
    this.child = spawn(program, options, { env, stdio: "ignore" });
    const [wait, ...how] = this.#command("ExecStartPost");
    const [status] = await once(spawn(wait, how, { stdio: "ignore" }), "exit");
    assert.equal(status, 0, "the node is ready");
  }

  async stop() {
    const ended = once(this.child, "exit");
    this.child.kill("SIGTERM");
    assert.deepEqual(await ended, [0, null]);
  }
}

/** @param {string} http the directives of the block `http` */
function nginxFile(http) {
  return `daemon off; master_process off; pid nginx.pid; error_log /dev/null; events {}\nhttp {\naccess_log off;\n${http}}\n`;
}

/** The configuration of each proxy from the guide, and how to run it in the foreground. */
const PROXIES = {
  nginx: {
    text: (port, http2Port, apiPort) => {
      // Without TLS, one port cannot serve both versions of HTTP.
      const server = block("listen 443 ssl")
        .replace("listen 443 ssl", `listen 127.0.0.1:${port}; listen 127.0.0.1:${http2Port}`)
        .replace("http://unix:/run/wingbeat/http.sock", "http://nodes");
      const api = block("upstream wingbeat_api").replace(":4100", `:${apiPort}`);
      return nginxFile(`${block("upstream nodes")}${server}${api}`);
    },
    options: (folder, file) => ["-p", folder, "-c", file],
  },
  haproxy: {
    text: (port) => block("bind :80").replace("bind :80", `bind 127.0.0.1:${port}`),
    options: (_, file) => ["-db", "-q", "-f", file],
  },
};

/** @param {(port: number) => string} configure returns the configuration, for the port to listen on */
async function startProxy(t, name, configure) {
  const folder = await mkdtemp(join(tmpdir(), `wingbeat-${name}-`));
  const port = await holdPort();
  const file = join(folder, "proxy.conf");
  await writeFile(file, configure(port));
  const child = spawn(pathOf(name), PROXIES[name].options(folder, file), { stdio: ["ignore", "ignore", "inherit"] });
  t.after(async () => {
    const ended = once(child, "exit");
    child.kill("SIGKILL");
    await ended;
    await rm(folder, { recursive: true });
  });
  await eventually("the proxy listens", () => isListening(port));
  return `127.0.0.1:${port}`;
}

async function expectEventsOverHttp2(port, token) {
  const session = connect(`http://127.0.0.1:${port}`);
  const [chunk] = await once(session.request({ ":path": `/socket/sse?topic=inbox:7&token=${token}` }), "data");
  session.destroy();
  assert.match(`${chunk}`, /"phx_reply"/);
}

const skip = skipIfChosen || BROKERS.find(({ name }) => name === "nats").skip;

// The tests mostly wait, so they run at the same time.
describe("the guide to deploying", { concurrency: true }, () => {
  for (const name of Object.keys(PROXIES)) {
    test(`nodes are replaced behind ${name} as the guide says`, { skip, timeout: 120_000 }, async (t) => {
      const nats = await Broker.start(t, "nats");
      const ports = [await holdPort(), await holdPort()];
      const apiPorts = [await holdPort(), await holdPort()];
      const units = ports.map((port, index) => new Unit(port, apiPorts[index], nats.url));
      t.after(() => {
        for (const { child } of units) child?.kill("SIGKILL");
      });
      await Promise.all(units.map((unit) => unit.start()));
      const http2Port = await holdPort();
      const apiPort = await holdPort();
      const portOf = (_, isApi, node) => `:${(isApi ? apiPorts : ports)[node - 1]}`;
      const configure = (port) => PROXIES[name].text(port, http2Port, apiPort).replaceAll(/:(1?)400([12])\b/g, portOf);
      const address = await startProxy(t, name, configure);

      const token = execFileSync(WINGBEAT, ["token", "jwt", '{"sub": "7"}'], { env, encoding: "utf8" }).trim();
      if (name === "nginx") await expectEventsOverHttp2(http2Port, token);
      const listeners = Array.from({ length: 30 }, (_, index) => new Listener(index, address, "inbox:7", token));
      t.after(() => {
        for (const listener of listeners) listener.leave();
      });
      await Promise.all(listeners.map(({ joined }) => joined));

      let said = 0;
      const sayOn = async (node, count) => {
        // The guide has a proxy for the API only with nginx.
        const port = name === "nginx" ? apiPort : apiPorts[node];
        const headers = { Authorization: `Bearer ${env.WINGBEAT_API_KEY}` };
        for (let left = count; left > 0; left -= 1) {
          const body = JSON.stringify({ topic: "inbox:7", event: "said", payload: { n: ++said } });
          const response = await fetch(`http://127.0.0.1:${port}/api/broadcast`, { method: "POST", headers, body });
          assert.deepEqual(await response.json(), { sent: 1 });
        }
      };
      for (const [index, unit] of units.entries()) {
        const other = 1 - index;
        await sayOn(index, 10);
        const stopped = unit.stop();
        await sayOn(other, 50);
        await stopped;
        await unit.start();
        await sayOn(other, 10);
      }
      await Promise.all(listeners.map((listener) => listener.hears(said)));
      assert.deepEqual(listeners.map((listener) => listener.fault(said)).filter(Boolean), []);
      const recovered = listeners.filter(({ states }) => states.includes("recovered")).length;
      assert.ok(recovered >= listeners.length / 2, `only ${recovered} clients had to come back`);

      const poller = new Socket(`http://${address}/socket`, { transport: LongPoll, authToken: token });
      t.after(() => poller.disconnect());
      poller.connect();
      const inbox = poller.channel("inbox:7");
      const polled = new Promise((resolve) => inbox.on("said", resolve));
      await inbox.join().answer();
      await sayOn(0, 1);
      assert.deepEqual(await polled, { n: said }, "long polling works behind the proxy");

      const headers = { Authorization: `Bearer ${env.WINGBEAT_API_KEY}` };
      const outside = await fetch(`http://${address}/api/broadcast`, { method: "POST", headers, body: "{}" });
      assert.equal(outside.status, 404, "the API is not public");
    });
  }
});

test("nginx serves clients under a path prefix as the guide says", { skip: skipIfChosen, timeout: 120_000 }, async (t) => {
  const folder = await mkdtemp(join(tmpdir(), "wingbeat-prefix-"));
  const unix = join(folder, "http.sock");
  const apiPort = await holdPort();
  const options = ["--api-listen", `127.0.0.1:${apiPort}`, "--unix", unix, "--trusted-proxy", "127.0.0.1"];
  const server = new Program([WINGBEAT, "serve", ...options], { t, env, isQuiet: true });
  t.after(() => rm(folder, { recursive: true, force: true }));
  await server.untilAccepts(apiPort);

  const [map] = /^map .*?^}/ms.exec(block("listen 443 ssl"));
  const location = block("location /live/").replace("/run/wingbeat/http.sock", unix);
  const address = await startProxy(t, "nginx", (port) => nginxFile(`${map}\nserver { listen 127.0.0.1:${port};\n${location}}`));
  const prefix = `http://${address}/live`;
  await eventually("the server is ready", async () => (await fetch(`${prefix}/ready`)).ok);

  const token = execFileSync(WINGBEAT, ["token", "jwt", '{"sub": "7"}'], { env, encoding: "utf8" }).trim();
  const headers = { Authorization: `Bearer ${env.WINGBEAT_API_KEY}` };
  const broadcast = { method: "POST", headers, body: JSON.stringify({ topic: "inbox:7", event: "said", payload: { n: 1 } }) };
  for (const transport of [WebSocket, LongPoll]) {
    const socket = new Socket(`${prefix}/socket`, { transport, authToken: token });
    t.after(() => socket.disconnect());
    socket.connect();
    const inbox = socket.channel("inbox:7");
    const said = new Promise((resolve) => inbox.on("said", resolve));
    await inbox.join().answer();
    await fetch(`http://127.0.0.1:${apiPort}/api/broadcast`, broadcast);
    assert.deepEqual(await said, { n: 1 }, transport.name);
    await new Promise((resolve) => socket.disconnect(resolve));
  }

  const statusOf = async (path, request) => {
    const response = await fetch(`${prefix}${path}`, request);
    await response.body.cancel();
    return response.status;
  };
  const events = `/socket/sse?topic=inbox:7&token=${token}`;
  assert.equal(await statusOf(events, { headers: { Origin: env.WINGBEAT_ORIGIN } }), 200);
  assert.equal(await statusOf(events, { headers: { Origin: "https://other.example.com" } }), 403);
  assert.equal(await statusOf("/wingbeat.js"), 200);
  assert.equal(await statusOf("/api/broadcast", broadcast), 404);
});
