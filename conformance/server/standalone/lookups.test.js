// Tests a node whose DNS lookups are slow, as they are while a nameserver is down.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { after, describe, test } from "node:test";
import { fileURLToPath } from "node:url";

import { Broker, brokersFor, optionOf } from "../../kit/brokers.js";
import { Program } from "../../kit/program.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { eventually, limit } from "../../kit/wait.js";
import { launch, serve, sign, startBackend } from "./server.js";
import { User } from "./user.js";

const BROKERS = ["nats", "redis", "postgres"];

/** The lookup of this name takes longer than any timeout for a connection. */
const SLOW = "16.test";
const WARNING = /WARN.*a DNS lookup was slow.*16\.test/;

const folder = mkdtempSync(`${tmpdir()}/wingbeat-resolver-`);
const LD_PRELOAD = `${folder}/resolver.so`;
execFileSync("cc", ["-shared", "-fPIC", "-o", LD_PRELOAD, fileURLToPath(new URL("resolver.c", import.meta.url)), "-ldl"]);

const withHost = (url, host) => url.replace("127.0.0.1", host);

describe("a node with host names", { concurrency: true }, () => {
  after(() => rmSync(folder, { recursive: true }));

  for (const { name, skip } of brokersFor(BROKERS, BROKERS)) {
    test(`waits for the lookup of its broker: ${name}`, { ...limit, skip }, async (t) => {
      const broker = await Broker.start(t, name);
      const node = await serve(t, `${optionOf(name)} ${withHost(broker.url, SLOW)}`, { LD_PRELOAD });
      await node.untilPrints(WARNING);
      assert.doesNotMatch(node.output, /cannot be reached/);
      if (name === "redis") assert.doesNotMatch(node.output, /is connected.*looking up/s, "the log's connections reuse the answer");
    });

    test(`stops during lookups that never end: ${name}`, { ...limit, skip }, async (t) => {
      const keys = "--jwks https://9998.test --issuer us --audience app";
      const node = await launch(t, `${optionOf(name)} ${name}://9999.test ${keys}`, { LD_PRELOAD }).untilListening();
      await node.untilPrints(/looking up 9998/);
      await node.untilPrints(/looking up 9999/);
      assert.equal(await node.stop("SIGTERM"), 0);
    });
  }

  test("waits for the lookup of its provider", limit, async (t) => {
    const keys = [generateKeyPairSync("ed25519").publicKey.export({ format: "jwk" })];
    const provider = createServer((_, response) => response.end(JSON.stringify({ keys })));
    await once(provider.listen(0, "127.0.0.1"), "listening");
    t.after(() => provider.close());
    const flags = `--jwks http://${SLOW}:${provider.address().port} --jwks-allow-http --issuer us --audience app`;
    const node = await serve(t, flags, { LD_PRELOAD });
    await node.untilPrints(WARNING);
  });

  test("waits for the lookup of its webhook", limit, async (t) => {
    const { variables, requests } = await startBackend(t);
    const node = await serve(t, "", { ...variables, WINGBEAT_WEBHOOK: withHost(variables.WINGBEAT_WEBHOOK, SLOW), LD_PRELOAD });
    await User.connect(node, sign({ sub: "ann" }));
    await eventually("the backend gets the event", () => requests.length > 0);
    await node.untilPrints(WARNING);
  });

  for (const { name, skip } of brokersFor(["redis"], ["redis"])) {
    for (const [what, more] of Object.entries({ answers: "", refuses: " --requirepass other" })) {
      test(`finds the primary of Redis although a replica has the first address, and ${what} sooner`, { ...limit, skip }, async (t) => {
        const primary = await Broker.start(t, name);
        const relay = await FaultyProxy.start(primary.url, t);
        relay.delay(20);
        const url = relay.reroute(primary.url);
        const options = `--bind 127.0.0.2 --port ${new URL(url).port} --dir ${folder} --replicaof 127.0.0.1 ${primary.port}${more}`;
        await new Program(["redis-server", ...options.split(" ")], { t, isQuiet: true }).untilPrints(/Ready to accept/);
        const node = await serve(t, `--redis ${withHost(url, "0.test")}`, { LD_PRELOAD });
        assert.doesNotMatch(node.output, /cannot be reached/);
      });
    }
  }
});
