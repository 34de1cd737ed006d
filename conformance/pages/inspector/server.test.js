// Tests the page with a real server: an app with its own inspector, and the same app through a proxy.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { test } from "node:test";

import { chromiumForFile } from "../../kit/chromium.js";
import { RawClient } from "../../kit/raw.js";
import { App } from "./app.js";
import { Onlooker, WIDE } from "./onlooker.js";

const browser = await chromiumForFile();

/** Opens the inspector at this address. @param {string} url */
async function look(url) {
  const context = await browser.newContext({ viewport: WIDE });
  const onlooker = new Onlooker(await context.newPage());
  await onlooker.open(url);
  return onlooker;
}

test("cl_in1_in2_a_room_from_inside_and_through_a_proxy", async (t) => {
  const app = await App.start(t);
  const ada = await app.visit(browser, "ada", app.proxy);
  assert.equal(await ada.push("say", { text: "Is the kettle on?" }), "ok");
  assert.equal(await ada.push("fail", {}), "error");
  const seen = [];
  for (const address of [app.app, app.page]) {
    const onlooker = await look(app.inspector(address));
    await onlooker.lines("phx_reply error").waitFor();
    const said = onlooker.grid.locator("[data-kind=text]");
    const cells = await said.evaluateAll((lines) =>
      lines.map((line) =>
        ["from", "bits", "length", "preview"].map((name) => line.querySelector(`.${name}`)?.textContent).join(" "),
      ),
    );
    seen.push(cells);
    assert.ok(cells.length >= 8, cells.join("\n"));
    assert.equal(await onlooker.lines("wingbeat.js").count(), 0, "files are no sockets");
    assert.deepEqual(onlooker.faults, []);
  }
  assert.deepEqual(seen[0], seen[1]);
});

test("cl_in3_in6_fragments_a_ping_between_them_and_a_broken_rule", async (t) => {
  const app = await App.start(t);
  const carl = await RawClient.open(app.proxy, "/socket/websocket?vsn=2.0.0&user=carl");
  carl.fragments('[null,"1","phoenix","heartbeat",{}]');
  carl.frame(0x91, "this bit means nothing");
  const onlooker = await look(app.inspector(app.page, "?show=frames"));
  await onlooker.lines("§5.2").or(onlooker.lines("violation")).first().waitFor();
  const lines = await onlooker.grid
    .locator("[data-from=client]")
    .evaluateAll((lines) =>
      lines.map(
        (line) => `${line.querySelector(".kind")?.textContent}${line.classList.contains("beneath") ? " beneath" : ""}`,
      ),
    );
  const beneath = ["text beneath", "continuation beneath", "ping beneath", "continuation beneath"];
  assert.deepEqual(lines, ["text", ...beneath, "text"]);
  carl.socket.destroy();
});

test("cl_in10_secrets_are_never_shown", async (t) => {
  const app = await App.start(t);
  await app.visit(browser, "ada");
  const onlooker = await look(app.inspector(app.app, "?connection=1&open=1"));
  await onlooker.page.getByText("sec-websocket-accept").waitFor();
  await onlooker.lines("phx_join").click();
  await onlooker.page.getByRole("tab", { name: "Text" }).click();
  await onlooker.page
    .getByText(/"password":"\*+"/)
    .last()
    .waitFor();
  const text = (await onlooker.page.locator("body").textContent()) ?? "";
  assert.doesNotMatch(text, /of the tests/);
});

test("cl_in7_the_language_of_filters_says_where_it_is_wrong", async (t) => {
  const app = await App.start(t);
  const ada = await app.visit(browser, "ada");
  await ada.push("say", { text: "Hello" });
  const onlooker = await look(app.inspector(app.app));
  await onlooker.filter.fill("event:say $.text=Hello");
  await onlooker.counts("1 line");
  await onlooker.filter.fill("event:say size:>many");
  await onlooker.filter.press("Enter");
  await onlooker.page
    .locator("#filter-error")
    .getByText(/expected/)
    .waitFor();
  assert.equal(await onlooker.page.locator("#filter-place").getAttribute("data-at"), "15");
});

test("cl_in14_what_is_sent_is_heard_and_marked", async (t) => {
  const app = await App.start(t);
  const ada = await app.visit(browser, "ada", app.proxy);
  const onlooker = await look(app.inspector(app.page, "?connection=1"));
  const { page } = onlooker;
  await page.getByRole("button", { name: "Send…" }).click();
  await page.getByRole("combobox", { name: "Topic" }).fill("room:lobby");
  await page.getByRole("textbox", { name: "Event" }).fill("said");
  await page.getByRole("textbox", { name: "Payload" }).fill('{"text":"to the client"}');
  await page.getByRole("button", { name: "Send", exact: true }).click();
  await ada.hears("to the client");
  await page.getByRole("radio", { name: "To the server" }).check();
  await page.getByRole("textbox", { name: "Event" }).fill("say");
  await page.getByRole("textbox", { name: "Payload" }).fill('{"text":"to everybody"}');
  await page.getByRole("button", { name: "Send", exact: true }).click();
  await ada.hears("to everybody");
  await onlooker.lines("injected").first().waitFor();
  await onlooker.lines("said {").first().click();
  await page.getByRole("button", { name: "Send again…" }).click();
  await page.getByRole("textbox", { name: "Payload" }).fill('{"text":"once more"}');
  await page.getByRole("button", { name: "Send", exact: true }).click();
  await ada.hears("once more");
});

test("cl_in14_a_client_is_kicked_and_closed", async (t) => {
  const app = await App.start(t);
  const ada = await app.visit(browser, "ada");
  const onlooker = await look(app.inspector(app.app, "?open=1"));
  const { page } = onlooker;
  const closed = ada.page.evaluate(
    () =>
      new Promise((closed) =>
        /** @type {any} */ (window).socket.onClose((/** @type {any} */ { code, reason }) => closed([code, reason])),
      ),
  );
  await page.getByRole("button", { name: "Kick out of room:lobby…" }).click();
  await page.getByRole("button", { name: "Kick", exact: true }).click();
  await onlooker.lines(/phx_(close|error)/).waitFor();
  await page.getByRole("button", { name: "Close…" }).click();
  await page.getByRole("textbox", { name: "Code" }).fill("4001");
  await page.getByRole("textbox", { name: "Reason" }).fill("enough");
  await page.getByRole("button", { name: "Close it" }).click();
  assert.deepEqual(await closed, [4001, "enough"]);
  await onlooker.lines("4001").first().waitFor();
});

test("cl_in15_in16_faults_on_purpose", async (t) => {
  const app = await App.start(t);
  const onlooker = await look(app.inspector(app.page, "?tab=faults"));
  const { page } = onlooker;
  await page.getByRole("textbox", { name: "Rules" }).fill('hold client "careful"');
  await page.getByRole("button", { name: "Apply" }).click();
  await page.getByText("One rule applies to new sockets.").waitFor();
  const ada = await app.visit(browser, "ada", app.proxy);
  const answer = ada.push("say", { text: "careful" });
  const held = page.getByLabel("Socket 1: text from the client");
  await held.fill((await held.inputValue()).replace("careful", "careless"));
  await page.getByRole("button", { name: "Pass on" }).click();
  await ada.hears("careless");
  assert.equal(await answer, "ok");
  await page.getByRole("tab", { name: "Frames" }).click();
  await onlooker.lines("edited").first().waitFor();
});

test("cl_in10_a_recording_leaves_and_comes_back", async (t) => {
  const app = await App.start(t);
  const ada = await app.visit(browser, "ada");
  await ada.push("say", { text: "Remember this" });
  const onlooker = await look(app.inspector(app.app));
  const { page } = onlooker;
  await onlooker.lines("Remember this").first().waitFor();
  await page.getByRole("button", { name: "Files…" }).click();
  const download = page.waitForEvent("download");
  await page.getByRole("button", { name: "Export" }).click();
  const buffer = await readFile(await (await download).path());
  assert.ok(JSON.parse(`${buffer}`).log.entries[0]._webSocketMessages.length > 0);
  const file = { name: "again.har", mimeType: "application/json", buffer };
  await page.getByLabel(/A recording of this inspector/).setInputFiles(file);
  await page.getByText("1 socket read from again.har.").waitFor();
  await page.getByRole("dialog").getByRole("button", { name: "Close" }).click();
  await page.getByRole("option", { name: "2 /socket/websocket" }).waitFor();
});

test("by_default_only_the_printed_url_opens_the_inspector", async (t) => {
  const app = await App.start(t);
  await app.visit(browser, "ada");
  const onlooker = new Onlooker(await (await browser.newContext({ viewport: WIDE })).newPage());
  await onlooker.page.goto(`http://${app.app}/inspector`);
  await onlooker.page.getByRole("dialog", { name: "This inspector needs a token" }).waitFor();
  // Only the fragment of the URL changes.
  await onlooker.open(app.inspector(app.app));
  assert.doesNotMatch(onlooker.page.url(), /token/);
  await onlooker.page.reload();
  await onlooker.lines("phx_join").waitFor();
});

test("cl_in10_who_has_no_token_sees_nothing", async (t) => {
  const app = await App.start(t, "--token", "open sesame");
  await app.visit(browser, "ada");
  const page = await (await browser.newContext({ viewport: WIDE })).newPage();
  await page.goto(`http://${app.app}/inspector#token=wrong`);
  await page.getByRole("dialog", { name: "This inspector needs a token" }).waitFor();
  assert.equal(await page.locator("#lines .line").count(), 0);
  await page.getByRole("textbox", { name: "Token" }).fill("open sesame");
  await page.getByRole("button", { name: "Open the inspector" }).click();
  await page.locator("#lines .line").first().waitFor();
  const other = await look(`http://${app.app}/inspector#token=open%20sesame`);
  await other.lines("phx_join").waitFor();
  assert.doesNotMatch(other.page.url(), /sesame/, "it does not stay in the address");
  await other.page.reload();
  await other.lines("phx_join").waitFor();
});

test("escape_does_not_dismiss_the_question_for_the_token", async (t) => {
  const app = await App.start(t, "--token", "open sesame");
  const page = await (await browser.newContext({ viewport: WIDE })).newPage();
  await page.goto(`http://${app.app}/inspector`);
  const token = page.getByRole("textbox", { name: "Token" });
  for (const typed of ["wrong", "open sesame"]) {
    await page.locator("#state", { hasText: "Needs a token" }).waitFor();
    await token.fill(typed);
    for (let presses = 0; presses < 3; presses += 1) {
      await page.keyboard.press("Escape");
      await token.waitFor();
    }
    assert.equal(await token.inputValue(), typed);
    assert.equal(await page.locator("#state").textContent(), "Needs a token");
    await page.getByRole("button", { name: "Open the inspector" }).click();
  }
  await page.locator("#state", { hasText: "Connected" }).waitFor();
  assert.equal(await token.isVisible(), false);
});

test("is_error_finds_refused_and_lost_connections_and_exports_them", async (t) => {
  const app = await App.start(t);
  const filter = "?filter=is:error";
  const watching = [await look(app.inspector(app.app, filter)), await look(app.inspector(app.page, filter))];
  await assert.rejects(RawClient.open(app.proxy, "/socket/websocket?vsn=2.0.0"), /HTTP\/1.1 40[13]/);
  const carl = await RawClient.open(app.proxy, "/socket/websocket?vsn=2.0.0&user=carl");
  carl.frame(0x81, '[null,"1","phoenix","heartbeat",{}]');
  await once(carl.socket, "data");
  carl.socket.destroy();

  for (const onlooker of watching) {
    const { page } = onlooker;
    for (const when of ["live", "afterward"]) {
      await onlooker.lines("lost without a Close").waitFor();
      await onlooker.lines(/refused with 40[13]/).waitFor();
      assert.deepEqual(await page.locator("#lines .kind").allTextContents(), ["open", "end", "end"], when);
      await page.reload();
    }
    await onlooker.counts("3 lines");
    await onlooker.screenshot("errors-wide");
    await page.getByRole("button", { name: "Files…" }).click();
    await page.getByRole("radio", { name: "JSON lines" }).check();
    const download = page.waitForEvent("download");
    await page.getByRole("button", { name: "Export" }).click();
    const lines = (await readFile(await (await download).path(), "utf8")).trim().split("\n");
    const kinds = lines.map((line) => JSON.parse(line).kind);
    assert.deepEqual(kinds, ["open", "end", "open", "end"]);
  }
});
