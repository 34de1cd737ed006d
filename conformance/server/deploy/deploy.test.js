// Tests the files in the folder `deploy` with promtool, a real server and a real Prometheus.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { parse, parseAllDocuments } from "yaml";

import { Broker } from "../../kit/brokers.js";
import { pathOf } from "../../kit/installed.js";
import { holdAddress } from "../../kit/port.js";
import { Program, variable } from "../../kit/program.js";
import { eventually, limit } from "../../kit/wait.js";
import { API_KEY, api, SECRET, serve, sign, startBackend } from "../standalone/server.js";
import { User } from "../standalone/user.js";

const FOLDER = fileURLToPath(new URL("../../../deploy", import.meta.url));
const read = (name) => readFile(join(FOLDER, name), "utf8");
const promtool = (...args) => promisify(execFile)(pathOf("promtool"), args, { cwd: FOLDER });

const rules = parse(await read("alerts.yaml")).groups.flatMap((group) => group.rules);
const dashboard = JSON.parse(await read("dashboard.json"));
const objects = parseAllDocuments(await read("kubernetes.yaml")).map((document) => document.toJS());

/** Returns the text at the metrics address of `server`. */
const scrape = async (server) => (await fetch(await server.untilPrints(/^metrics at (\S+)/))).text();

/** Starts a Prometheus that scrapes `target` as the job `wingbeat`. Returns a function that runs a query. */
async function startPrometheus(t, target) {
  const [folder, address] = [await mkdtemp(join(tmpdir(), "wingbeat-prometheus-")), await holdAddress()];
  const job = { job_name: "wingbeat", scrape_interval: "1s", static_configs: [{ targets: [target] }] };
  await writeFile(join(folder, "prometheus.yaml"), JSON.stringify({ scrape_configs: [job] }));
  const options = ["--config.file=prometheus.yaml", "--storage.tsdb.path=data", `--web.listen-address=${address}`];
  const prometheus = new Program([pathOf("prometheus"), ...options], { t, cwd: folder, isQuiet: true });
  t.after(() => rm(folder, { recursive: true }));
  await prometheus.untilPrints(/ready to receive web requests/);
  return async (query) => {
    const answer = await (await fetch(`http://${address}/api/v1/query?${new URLSearchParams({ query })}`)).json();
    assert.equal(answer.status, "success", `${query}: ${answer.error}`);
    return answer.data.result;
  };
}

describe("the folder deploy", { concurrency: true }, () => {
  test("each alert rule is quiet and fires in a test of promtool", limit, async () => {
    await promtool("check", "rules", "alerts.yaml");
    await promtool("test", "rules", "alerts.test.yaml");
    const cases = parse(await read("alerts.test.yaml")).tests.flatMap((it) => it.alert_rule_test);
    for (const { alert } of rules) {
      const outcomes = cases.filter((it) => it.alertname === alert).map((it) => Boolean(it.exp_alerts?.length));
      assert.deepEqual(new Set(outcomes), new Set([false, true]), alert);
    }
  });

  test("the manifest starts a server that answers its probes and services", limit, async (t) => {
    const pod = objects.find(({ kind }) => kind === "Deployment").spec.template;
    const [container] = pod.spec.containers;
    const secrets = {
      WINGBEAT_JWT_SECRET: SECRET,
      WINGBEAT_API_KEY: API_KEY,
      WINGBEAT_POSTGRES: (await Broker.start(t, "postgres")).url,
    };
    // Each port of the container becomes a free port on loopback.
    const ports = await Promise.all(container.ports.map(async (port) => ({ ...port, address: await holdAddress() })));
    const local = (text) =>
      text.replace(/\[::\]:(\d+)/, (_, number) => ports.find((it) => it.containerPort === Number(number)).address);
    const at = (name) => {
      const { address } = ports.find((it) => it.name === name);
      return { address, url: `http://${address}` };
    };
    const service = (name) => {
      const { spec } = objects.find(({ kind, metadata }) => kind === "Service" && metadata.name === name);
      assert.deepEqual(spec.selector, pod.metadata.labels);
      return at(spec.ports[0].targetPort);
    };
    const variables = container.env.map(({ name, value, valueFrom }) => [
      name,
      valueFrom ? secrets[valueFrom.secretKeyRef.key] : local(value),
    ]);
    const command = [variable("WINGBEAT_BINARY"), ...container.args.map(local)];
    const server = await Program.start(command, { t, env: Object.fromEntries(variables), isQuiet: true });
    for (const { httpGet } of [container.readinessProbe, container.livenessProbe]) {
      await server.until(async () => (await fetch(at(httpGet.port).url + httpGet.path)).ok);
    }

    const user = await User.connect(service("wingbeat"), sign({ sub: "7" }));
    assert.equal((await user.join("inbox:7")).status, "ok");
    const message = { topic: "inbox:7", event: "shipped", payload: {} };
    await api(service("wingbeat-api"), "broadcast", message);
    await eventually("the user has the message", () => user.all("inbox:7", "shipped").length === 1);
    await assert.rejects(api(service("wingbeat"), "broadcast", message), { actual: 404 });
    user.socket.close();
    assert.equal(await server.stop("SIGTERM"), 0);
  });

  test("the manifest and the manual's unit for several nodes give a node the time to drain", async () => {
    const { spec } = objects.find(({ kind }) => kind === "Deployment").spec.template;
    const [{ env, lifecycle }] = spec.containers;
    const drainSeconds = Number(/^(\d+)s$/.exec(env.find(({ name }) => name === "WINGBEAT_DRAIN_TIME").value)[1]);
    assert.ok(spec.terminationGracePeriodSeconds > lifecycle.preStop.sleep.seconds + drainSeconds + 3);
    const [, drain, timeout] = /--drain-time (\d+)s\n[^`]*^TimeoutStopSec=(\d+)$/m.exec(await read("../docs/guide/deploy-nodes.md"));
    assert.ok(Number(timeout) > Number(drain) + 3);
  });

  test("the rules and the dashboard ask only for series that a server exports", limit, async (t) => {
    const [broker, backend, address] = await Promise.all([Broker.start(t, "redis"), startBackend(t), holdAddress()]);
    const flags = ["--listen", "127.0.0.1:0", "--dev-cert", "--metrics", address, "--redis", broker.url];
    const env = { WINGBEAT_JWT_SECRET: SECRET, WINGBEAT_API_KEY: API_KEY, ...backend.variables };
    const server = await Program.start([variable("WINGBEAT_BINARY"), "serve", ...flags], { t, env, isQuiet: true });
    const query = await startPrometheus(t, address);
    await eventually("Prometheus has scraped the server", async () => (await query("wingbeat_channels_broker_delay_seconds_count")).length);

    const values = { $job: "wingbeat", $instance: ".*", $__rate_interval: "1m", $__range: "1h" };
    const targets = dashboard.panels.flatMap((panel) => panel.targets ?? []);
    for (const { expr } of [...rules, ...targets]) {
      const text = expr.replaceAll(/\$\w+/g, (name) => values[name]);
      await query(text);
      // Without the lists of labels, the ranges and the operators, each name is a metric or a function.
      const selectors = text.replaceAll(/\b(by|on) \([^)]*\)|\[\w+\]/g, "").replaceAll(/\b(group_left|and|or|unless)\b/g, ",");
      const found = [...selectors.matchAll(/\b[a-z_]\w*\b(?! *\()(\{[^}]*\})?/g)];
      assert.notEqual(found.length, 0, text);
      for (const [selector] of found) assert.notEqual((await query(selector)).length, 0, `${selector} in ${text}`);
    }
    const [metrics, guide] = [await scrape(server), await read("../docs/guide/metrics.md")];
    for (const { query: text } of dashboard.templating.list.filter(({ type }) => type === "query")) {
      assert.ok(metrics.includes(`# TYPE ${/^label_values\((\w+)/.exec(text)[1]} `), text);
    }
    for (const [, name] of metrics.matchAll(/^# TYPE (?:wingbeat_(?:channels_)?)?(\S+)/gm)) {
      assert.ok(guide.includes(`\`${name}\``), `the guide does not name ${name}`);
    }
  });

  for (const name of ["nats", "redis", "postgres"]) {
    test(`a node without clients or histories measures the delay of ${name}`, limit, async (t) => {
      const server = await serve(t, `--metrics 0 --${name} ${(await Broker.start(t, name)).url}`);
      const count = async () => Number(/^wingbeat_channels_broker_delay_seconds_count (\d+)/m.exec(await scrape(server))?.[1] ?? 0);
      for (const _ of [1, 2]) {
        const before = await count();
        await eventually("the node measures again", async () => (await count()) > before);
      }
    });
  }
});
