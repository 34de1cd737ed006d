// Tests that a page shows the messages that it missed while it was disconnected, and the old ones after a reload. Also
// checks the metrics about them, and that docs/guide/metrics.md names every metric.

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { test } from "node:test";

import { chromiumForFile } from "../../kit/chromium.js";
import { Program, variable } from "../../kit/program.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { Character } from "./character.js";
import { Server } from "./server.js";

const browser = await chromiumForFile();

/**
 * Starts `wingbeat demo` with metrics, and a proxy in front of it that can cut connections.
 * @param {import("node:test").TestContext} t
 */
async function start(t) {
  const command = [variable("WINGBEAT_BINARY"), "demo", "--listen", "127.0.0.1:0", "--metrics", "0"];
  const server = await Program.start(command, { t, env: { WINGBEAT_SECRET: "a secret of the tests, long enough" }, isQuiet: true });
  const metrics = await server.untilPrints(/http:\S+\/metrics$/);
  return { url: server.url, metrics, proxy: await FaultyProxy.start(server.port, t) };
}

/**
 * @param {Character} character the sender; the messages do not go through the form of its page, which is slower
 * @param {string[]} messages
 */
function sayAll(character, messages) {
  return character.page.evaluate(async (messages) => {
    const { Socket } = await import(String(new URL("/wingbeat.js", location.href)));
    const socket = new Socket("/socket", { params: { token: sessionStorage.getItem("wingbeat.token") } });
    socket.connect();
    const channel = socket.channel("chat:global");
    await channel.join().answer();
    for (const message of messages) await channel.push("broadcast", { message }).answer();
    socket.disconnect();
  }, messages);
}

test("who was offline reads all that others wrote, once and in order", async (t) => {
  const { url, metrics, proxy } = await start(t);
  const ada = await Character.arrive(browser, `http://${proxy.address}`);
  const bert = await Character.arrive(browser, url);
  await ada.enter("Ada");
  await bert.enter("Bert");
  await bert.say("Before.");
  await ada.reads("Before.");

  await ada.page.context().setOffline(true);
  proxy.cut();
  await ada.lost();
  const missed = Array.from({ length: 25 }, (_, n) => `missed ${n}`);
  await sayAll(bert, missed);
  await ada.page.context().setOffline(false);
  await ada.connected();
  // A message before Ada's join would count as recovered, too.
  await ada.reads("missed 24");
  await bert.say("After.");
  await ada.reads("After.");
  assert.deepEqual(await ada.texts(), ["Before.", ...missed, "After."]);
  assert.equal(await ada.log.locator("li.note").count(), 0, "nothing is missing, so nothing is said of it");

  const figures = await (await fetch(metrics)).text();
  assert.match(figures, /^wingbeat_channels_recoveries_total\{result="recovered"\} 1$/m);
  assert.match(figures, /^wingbeat_channels_recovered_messages_total 25$/m);
  assert.match(figures, /^wingbeat_channels_history_bytes [1-9]/m);
  const guide = await readFile(new URL("../../../docs/guide/metrics.md", import.meta.url), "utf8");
  for (const [, name] of figures.matchAll(/^# TYPE wingbeat_(?:channels_)?(\S+)/gm)) {
    assert.ok(guide.includes(`\`${name}\``), `the guide does not name ${name}`);
  }
});

test("a page that is loaded again shows what was said", async (t) => {
  const { url } = await Server.start(t);
  const ada = await Character.arrive(browser, url);
  await ada.enter("Ada");
  await ada.say("Still here?");
  await ada.reads("Still here?");
  await ada.message.pressSequentially("Well");
  await ada.page.reload();
  await ada.reads("Still here?");
  const bert = await Character.arrive(browser, url);
  await bert.enter("Bert");
  await bert.reads("Still here?");
  await bert.say("Yes.");
  await ada.reads("Yes.");
  for (const [reader, mine] of /** @type {[Character, boolean[]][]} */ ([[ada, [true, false]], [bert, [false, true]]])) {
    assert.deepEqual((await reader.lines()).map((line) => [line.text, line.mine]), [["Still here?", mine[0]], ["Yes.", mine[1]]]);
  }
  assert.equal(await bert.page.locator("#typing").textContent(), "", "who typed before is not typing now");
});

test("a gap is shown where it is", async (t) => {
  const server = await Server.start(t);
  const ada = await Character.arrive(browser, server.url);
  await ada.enter("Ada");
  await ada.say("Before.");
  await ada.reads("Before.");
  await server.stop("SIGKILL");
  await ada.lost();
  await server.start();
  await ada.log.getByText(/^The connection was lost .* may be missing\.$/).waitFor();
  await ada.say("After.");
  await ada.reads("After.");
  const lines = await ada.log.locator("li").evaluateAll((lines) => lines.map((line) => line.className.split(" ")[0]));
  assert.deepEqual(lines, ["said", "note", "said"]);
});
