// Runs the guide's program with a token function against the standalone server.

import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { readFile } from "node:fs/promises";
import { describe, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";

import { holdAddress } from "../../kit/port.js";
import { eventually, limit } from "../../kit/wait.js";
import { api, now, serve, sign } from "../../server/standalone/server.js";
import { freezableContext, openProbe } from "./chromium.js";

const FLAGS = "--allow inbox:{sub} --history inbox:*";
const HOUR = 3_600;

/** The backend of the page. It signs tokens that last for `lifetime` seconds, and answers 503 while it has `outages`. */
class Backend extends EventEmitter {
  outages = 0;
  /** When the newest token expires, in seconds. */
  expiry = 0;

  constructor(lifetime) {
    super();
    this.lifetime = lifetime;
  }

  answer(route) {
    if (this.outages > 0) {
      this.outages--;
      return route.fulfill({ status: 503 });
    }
    this.expiry = now() + this.lifetime;
    this.emit("token");
    return route.fulfill({ body: sign({ sub: "7", exp: this.expiry }) });
  }
}

/** Starts a server and the program, whose first token lasts for `lifetime` seconds, and waits for a first note. */
async function start(t, lifetime, context) {
  const variables = { WINGBEAT_LISTEN: await holdAddress() };
  const server = await serve(t, FLAGS, variables);
  const backend = new Backend(lifetime);
  const page = await openProbe(t, context);
  await page.route("**/token", (route) => backend.answer(route));
  const sockets = [];
  page.on("websocket", (socket) => sockets.push(socket));
  await page.evaluate((url) => {
    globalThis.notes = [];
    globalThis.fetchToken = async () => {
      const response = await fetch("/token");
      if (!response.ok) throw new Error(`the backend answered ${response.status}`);
      return response.text();
    };
    probe.followInbox(url, (event, payload) => {
      if (event === "note") notes.push(payload.n);
      if (event === "error") notes.push(payload.includes("were missed") ? "gap" : payload);
    });
  }, `ws://${server.address}/socket`);
  const publish = (n) => api(server, "broadcast", { topic: "inbox:7", event: "note", payload: { n } });
  const expectNotes = async (...expected) => {
    await eventually(`note ${expected.at(-1)} arrives`, () => page.evaluate((n) => notes.includes(n), expected.at(-1)));
    assert.deepEqual(await page.evaluate(() => notes), expected);
  };
  await publish(1);
  await expectNotes(1);
  return { server, variables, backend, page, sockets, publish, expectNotes };
}

/** Waits until a token with this `exp` has expired on the server, too. */
const untilAfter = (expiry) => pause((expiry + 2) * 1000 - Date.now());

describe("the guide's program with a token function", { concurrency: true }, () => {
  test("keeps its connection through an expiry, although the backend fails once", limit, async (t) => {
    const { backend, sockets, publish, expectNotes } = await start(t, 16);
    const { expiry } = backend;
    Object.assign(backend, { lifetime: HOUR, outages: 1 });
    await once(backend, "token");
    await untilAfter(expiry);
    await publish(2);
    await expectNotes(1, 2);
    assert.equal(sockets.length, 1);
  });

  for (const signal of ["SIGTERM", "SIGKILL"]) {
    test(`returns after a restart of the server by ${signal}, during which its token expires`, limit, async (t) => {
      const { server, variables, backend, publish, expectNotes } = await start(t, 4);
      await server.stop(signal);
      backend.outages = Infinity;
      await untilAfter(backend.expiry);
      await serve(t, FLAGS, variables);
      Object.assign(backend, { lifetime: HOUR, outages: 0 });
      // Only a server that drains passes its history on.
      const before = signal === "SIGTERM" ? [1] : [1, "gap"];
      await expectNotes(...before);
      await publish(2);
      await expectNotes(...before, 2);
    });
  }

  test("gets the notes that came while its tab was frozen and its token expired", limit, async (t) => {
    const { backend, page, sockets, publish, expectNotes } = await start(t, 4, await freezableContext(t));
    const devtools = await page.context().newCDPSession(page);
    await page.evaluate(() => {
      globalThis.states = [];
      for (const name of ["freeze", "resume"]) document.addEventListener(name, () => states.push(name));
    });
    await devtools.send("Page.setWebLifecycleState", { state: "frozen" });
    await publish(2);
    await untilAfter(backend.expiry + 1);
    await publish(3);
    backend.lifetime = HOUR;
    await devtools.send("Page.setWebLifecycleState", { state: "active" });
    await expectNotes(1, 2, 3);
    assert.deepEqual(await page.evaluate(() => states), ["freeze", "resume"]);
    assert.ok(sockets.length > 1, "the token has expired on the first connection");
  });

  test("is the one in the guide", async () => {
    const read = async (path) => /^async fn follow_inbox\(.*?^\}/ms.exec(await readFile(new URL(path, import.meta.url), "utf8"))[0];
    const inGuide = await read("../../../docs/guide/channels-client.md");
    assert.equal(inGuide.replaceAll(/my_app::feed::|channels_client::/g, ""), await read("probe/src/inbox.rs"));
  });
});
