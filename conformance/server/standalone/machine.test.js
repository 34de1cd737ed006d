// Tests the server on a machine that sleeps, and on one without IPv6. `machine.c` simulates both.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { truncateSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { join } from "node:path";
import { describe, test } from "node:test";
import { fileURLToPath } from "node:url";
import { WebSocket } from "ws";

import { eventually, limit } from "../../kit/wait.js";
import { folder, run, write } from "./check.js";
import { launch, now, SECRET, serve, sign } from "./server.js";
import { User } from "./user.js";

const HOUR = 3_600;
const LD_PRELOAD = join(folder, "machine.so");
execFileSync("cc", ["-shared", "-fPIC", "-o", LD_PRELOAD, fileURLToPath(new URL("machine.c", import.meta.url))]);

/** @param {number} hours */
const tokenFor = (hours) => sign({ sub: "7", role: "anon", exp: now() + hours * HOUR });

/** @param {import("node:test").TestContext} t */
async function serveOnLaptop(t) {
  const SLEPT = write(randomUUID(), "");
  const server = await serve(t, "--allow doc:* --supabase", { LD_PRELOAD, SLEPT, SUPABASE_JWT_SECRET: SECRET });
  return { server, sleep: (/** @type {number} */ seconds) => truncateSync(SLEPT, seconds) };
}

describe("a machine that sleeps", { concurrency: true }, () => {
  for (const [when, seconds] of Object.entries({ during: 2 * HOUR, "soon after": HOUR - 4 })) {
    test(`a socket ends if its token expires ${when} the sleep, and others stay`, limit, async (t) => {
      const { server, sleep } = await serveOnLaptop(t);
      const brief = await User.connect(server, tokenFor(1));
      const lasting = await User.connect(server, tokenFor(3));
      sleep(seconds);
      const late = await User.connect(server, tokenFor(3));
      await eventually("the socket ends", () => brief.socket.readyState === WebSocket.CLOSED);
      for (const user of [lasting, late]) assert.equal((await user.join("doc:1")).status, "ok");
    });

    test(`a channel ends if its token expires ${when} the sleep`, limit, async (t) => {
      const { server, sleep } = await serveOnLaptop(t);
      const user = await User.connect(server, tokenFor(3));
      await user.join("doc:1", { token: tokenFor(1) });
      sleep(seconds);
      assert.equal((await user.first("doc:1", "phx_error")).reason, "token_expired");
    });

    test(`a channel of Supabase ends if its token expires ${when} the sleep`, limit, async (t) => {
      const { server, sleep } = await serveOnLaptop(t);
      const user = new User(new WebSocket(`ws://${server.address}/realtime/v1/websocket?vsn=2.0.0&apikey=${tokenFor(1)}`));
      await once(user.socket, "open");
      assert.equal((await user.join("realtime:a")).status, "ok");
      sleep(seconds);
      assert.match((await user.first("realtime:a", "system")).message, /expired/);
    });
  }

  test("a client is asked to renew, and learns the time that is really left", limit, async (t) => {
    const { server, sleep } = await serveOnLaptop(t);
    const user = await User.connect(server, tokenFor(1));
    await user.join("doc:1", { token: tokenFor(1) });
    sleep(HOUR - 100);
    for (const event of ["phx_expiring", "phx_channel_expiring"]) {
      assert.ok((await user.first("phoenix", event)).expires_in_ms < 150_000);
    }
  });
});

describe("the address [::]", { concurrency: true }, () => {
  const hasIpv6 = Object.values(networkInterfaces()).flat().some((it) => it?.address === "::1");
  for (const { name, variables, hosts } of [
    { name: "serves IPv4 and IPv6", variables: {}, hosts: hasIpv6 ? ["127.0.0.1", "[::1]"] : ["127.0.0.1"] },
    { name: "serves IPv4 if the kernel has no IPv6", variables: { LD_PRELOAD, NO_IPV6: "1" }, hosts: ["127.0.0.1"] },
  ]) {
    test(name, limit, async (t) => {
      const server = launch(t, "--metrics [::]:0 --api-listen [::]:0", { WINGBEAT_LISTEN: "[::]", ...variables });
      const ports = () => [...server.output.matchAll(/^(?:listening on|API at|metrics at) http:\S+:(\d+)/gm)];
      await server.until(() => ports().length === 3);
      for (const [, port] of ports()) {
        for (const host of hosts) await fetch(`http://${host}:${port}/live`);
      }
    });
  }

  test("is the only one that falls back to IPv4", limit, async () => {
    const { stderr } = await run(["serve", "--public", "a", "--listen", "[::1]:0"], { LD_PRELOAD, NO_IPV6: "1" });
    assert.match(stderr, /cannot listen on \[::1\]/);
  });
});
