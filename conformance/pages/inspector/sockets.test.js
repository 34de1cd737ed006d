// Tests the list of sockets, the actions on them, and the panels beside the frames, with a simulated server. Numbers
// such as `25 lines` refer to the recording in `script.js`.

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { test } from "node:test";

import { chromiumForFile } from "../../kit/chromium.js";
import { Onlooker } from "./onlooker.js";

const browser = await chromiumForFile();

test("cl_in7_one_socket_is_found_and_looked_at", async () => {
  const { onlooker, page } = await Onlooker.arrive(browser);
  await page.keyboard.press("s");
  await page.keyboard.type("firefox");
  await page.keyboard.press("Enter");
  await page.keyboard.press("Enter");
  await page.getByRole("heading", { name: "2 /socket/websocket" }).waitFor();
  await onlooker.counts("6 lines");
  assert.equal(await page.getByRole("columnheader", { name: "Socket" }).count(), 0);
  await page.getByRole("button", { name: "All sockets" }).click();
  await onlooker.counts("25 lines");
});

test("cl_in7_the_last_of_many_sockets_can_be_seen", async () => {
  const { onlooker, server, page } = await Onlooker.arrive(browser);
  await onlooker.counts("25 lines");
  const [one] = server.connections;
  if (!one) throw new Error("There is no socket.");
  server.connections = Array.from({ length: 40 }, (_, index) => ({ ...one, id: index + 1 }));
  await page.getByText("40 sockets").waitFor();
  await page.getByRole("listbox", { name: "Sockets" }).focus();
  await page.keyboard.press("End");
  await page.getByRole("option", { name: /^40 / }).waitFor();
});

test("cl_in4_in5_a_handshake_and_an_end", async () => {
  const { onlooker, page } = await Onlooker.arrive(browser);
  await onlooker.lines("→ 403").click();
  await page.getByText("the status is 403, not 101 (§4.1)").waitFor();
  await page.getByText("Forbidden").waitFor();
  assert.equal(await page.getByRole("heading", { name: "End", exact: true }).count(), 0, "a refusal has no close code");
  await page.keyboard.press("End");
  await page.getByText("nobody: the connection was lost").waitFor();
  await page.getByText("sec-websocket-accept").waitFor();
});

test("cl_in14_a_channel_message_is_built_from_its_parts", async () => {
  const { server, page } = await Onlooker.arrive(browser, "?connection=1");
  await page.getByRole("button", { name: "Send…" }).click();
  await page.getByRole("radio", { name: "To the server" }).check();
  await page.getByRole("combobox", { name: "Topic" }).fill("chat:global");
  await page.getByRole("textbox", { name: "Event" }).fill("broadcast");
  await page.getByRole("textbox", { name: "Payload" }).fill("{message}");
  await page.getByRole("button", { name: "Send", exact: true }).click();
  await page.getByText(/Not sent. The payload is not JSON/).waitFor();
  await page.getByRole("textbox", { name: "Payload" }).fill('{"message":"Hello"}');
  await page.getByRole("button", { name: "Send", exact: true }).click();
  await page.getByText("Sent.", { exact: true }).waitFor();
  const text = '["3",null,"chat:global","broadcast",{"message":"Hello"}]';
  assert.deepEqual(server.asked.at(-1), ["send", { connection: 1, from: "client", kind: "text", text }]);
});

test("cl_in14_what_hurts_people_is_asked_for_first", async () => {
  const { server, page } = await Onlooker.arrive(browser, "?open=1");
  await page.getByRole("button", { name: "Close…" }).click();
  await page.getByRole("button", { name: "Cancel" }).click();
  await page.getByRole("button", { name: "Close…" }).click();
  await page.getByRole("textbox", { name: "Code" }).fill("4001");
  await page.getByRole("textbox", { name: "Reason" }).fill("enough");
  await page.keyboard.press("Enter");
  await server.hears("close");
  await page.getByRole("button", { name: "Kick out of chat:kitchen…" }).click();
  await page.getByRole("button", { name: "Kick", exact: true }).click();
  await page.getByRole("button", { name: "Disconnect…" }).click();
  await page.getByRole("button", { name: "Disconnect", exact: true }).click();
  await server.hears("disconnect");
  const done = server.asked.filter(([event]) => ["close", "kick", "disconnect"].includes(event));
  assert.deepEqual(done, [
    ["close", { connection: 1, code: 4001, reason: "enough" }],
    ["kick", { connection: 1, topic: "chat:kitchen" }],
    ["disconnect", { connection: 1 }],
  ]);
});

test("cl_in14_what_the_server_does_not_allow_is_not_offered", async () => {
  const { server, page } = await Onlooker.arrive(browser);
  server.can = { toClient: false, toServer: false, close: false, kick: false, faults: false };
  await page.goto(page.url().replace(/\?.*|$/, "?open=1&connection=1"));
  await page.getByText("sec-websocket-accept").waitFor();
  for (const name of [/^Send/, /^Close…/, /^Disconnect/, /^Kick/])
    assert.equal(await page.getByRole("button", { name }).count(), 0, `${name}`);
  assert.equal(await page.getByRole("tab", { name: "Faults" }).count(), 0);
});

test("cl_in10_a_recording_goes_into_a_file_and_comes_out_of_one", async () => {
  const { server, page } = await Onlooker.arrive(browser, "?connection=2&filter=kettle");
  await page.getByRole("button", { name: "Files…" }).click();
  await page.getByText("Frames of socket 2 that match the filter: kettle").waitFor();
  const download = page.waitForEvent("download");
  await page.getByRole("button", { name: "Export" }).click();
  assert.equal((await download).suggestedFilename(), "recording.har");
  assert.equal(await readFile(await (await download).path(), "utf8"), "{}", "all pieces of it");
  assert.deepEqual(server.asked.at(-1), ["export", { format: "har", query: "kettle", connection: 2, next: 1 }]);
  const file = { name: "browser.har", mimeType: "application/json", buffer: Buffer.from('{"log":{}}') };
  await page.getByLabel(/A recording of this inspector/).setInputFiles(file);
  await page.getByText("3 sockets read from browser.har.").waitFor();
  await page.getByRole("button", { name: "Forget all frames…" }).click();
  await page.getByRole("button", { name: "Forget", exact: true }).click();
  await page.getByText("All frames are forgotten.").waitFor();
});

test("cl_in16_rules_of_faults_are_applied_or_refused", async () => {
  const { server, page } = await Onlooker.arrive(browser, "?tab=faults");
  const rules = page.getByRole("textbox", { name: "Rules" });
  await page.waitForFunction(() => /** @type {any} */ (document.querySelector("#rules")).value !== "");
  assert.equal(await rules.inputValue(), "delay 200ms server");
  await rules.fill("nonsense");
  await page.getByRole("button", { name: "Apply" }).click();
  await page.getByText("expected an action").waitFor();
  await rules.fill("drop is:heartbeat\n\n# slowly\ndelay 1s");
  await page.getByRole("button", { name: "Apply" }).click();
  await page.getByText("2 rules apply to new sockets.").waitFor();
  assert.deepEqual(server.rules, ["drop is:heartbeat", "# slowly", "delay 1s"]);
});

test("cl_in15_what_is_held_back_passes_changed_or_not_at_all", async () => {
  const { server, page } = await Onlooker.arrive(browser);
  server.held = [
    { connection: 1, id: 7, from: "client", text: "Hello" },
    { connection: 2, id: 8, from: "server", base64: "AP8=" },
    { connection: 2, id: 9, from: "server", text: "Bye" },
  ];
  await page.getByRole("tab", { name: "Faults (3 held)" }).click();
  await page.getByLabel("Socket 1: text from the client").fill("Hello there");
  await page.getByRole("button", { name: "Pass on" }).first().click();
  await page.getByRole("tab", { name: "Faults (2 held)" }).waitFor();
  await page.getByRole("button", { name: "Pass on" }).first().click();
  await page.getByRole("tab", { name: "Faults (1 held)" }).waitFor();
  await page.getByRole("button", { name: "Drop" }).click();
  await page.getByRole("tab", { name: "Faults", exact: true }).waitFor();
  assert.deepEqual(
    server.asked.filter(([event]) => event === "decide").map(([, decided]) => decided),
    [
      { connection: 1, held: 7, decision: "replace", text: "Hello there" },
      { connection: 2, held: 8, decision: "pass" },
      { connection: 2, held: 9, decision: "drop" },
    ],
  );
});

test("cl_in11_in17_rates_have_words_and_numbers", async () => {
  const { page } = await Onlooker.arrive(browser, "?tab=rates");
  await page
    .getByRole("img", { name: /^Frames a second over 120 seconds. From clients: now \d+, at most 8\d/ })
    .waitFor();
  await page.getByText("The same as numbers").click();
  assert.equal(await page.getByRole("table").getByRole("row").count(), 31);
  await page.getByText("95 % within").waitFor();
  await page.getByRole("button", { name: "Frame 6 of socket 2" }).click();
  await page.getByRole("heading", { name: "socket 2, frame 6" }).waitFor();
});

test("cl_in12_topics_with_members_and_who_is_present", async () => {
  const { onlooker, page } = await Onlooker.arrive(browser, "?tab=topics");
  await page.getByRole("button", { name: "chat:global" }).click();
  await page.getByRole("button", { name: "Show its frames" }).click();
  assert.equal(await onlooker.filter.inputValue(), 'topic:"chat:global"');
  await page.getByRole("tab", { name: "Topics" }).click();
  await page.getByRole("button", { name: "Socket 2" }).click();
  await page.getByRole("heading", { name: "2 /socket/websocket" }).waitFor();
});
