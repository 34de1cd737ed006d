// Tests the list of frames, and the view of one frame, with a simulated server. Numbers such as `25 lines` and
// `socket 1, frame 4` refer to the recording in `script.js`.

import assert from "node:assert/strict";
import { test } from "node:test";

import { chromiumForFile } from "../../kit/chromium.js";
import { checkUserText } from "../../kit/text.js";
import { NARROW, Onlooker } from "./onlooker.js";
import { RecordingBuilder } from "./script.js";

const browser = await chromiumForFile();

test("cl_in2_in3_messages_or_the_frames_that_they_came_in", async () => {
  const { onlooker, page } = await Onlooker.arrive(browser);
  await onlooker.counts("25 lines");
  assert.match(
    (await onlooker.lines("It is.").textContent()) ?? "",
    /^2↑from the client[\d:.]+text3 frames3 frames7456\["9"/,
  );
  await page.getByRole("radio", { name: "Frames" }).check();
  await onlooker.counts("28 frames");
  const beneath = await onlooker.grid.locator(".beneath").allTextContents();
  assert.deepEqual(
    beneath.map((line) => /text|continuation|ping/.exec(line)?.[0]),
    ["text", "continuation", "ping", "continuation"],
  );
  assert.deepEqual(onlooker.faults, []);
});

test("the names and strings of a payload have their own direction, and stay in their place", async () => {
  const { onlooker, server, page } = await Onlooker.arrive(browser);
  // DejaVu Sans Mono stacks no accents, but other fonts of that kind do.
  await page.locator("html").evaluate((html) => html.style.setProperty("--mono", "sans-serif"));
  await onlooker.counts("25 lines");
  const builder = new RecordingBuilder();
  const open = async (/** @type {string} */ text) => {
    builder.frame(9, "client", "text", JSON.stringify({ first: "field", [text]: "a value", text, last: "field" }));
    server.say(builder.rows.slice(-1));
    await onlooker.counts(`${25 + builder.rows.length} lines`);
    await onlooker.grid.press("End");
    await onlooker.grid.press("Enter");
  };
  await checkUserText(page.locator(".tree"), open, { maxLength: 200 });
});

test("cl_in2_times_since_open_and_since_the_one_before", async () => {
  const { onlooker, page } = await Onlooker.arrive(browser);
  const time = onlooker.lines("phx_join").locator(".time");
  assert.match((await time.textContent()) ?? "", /^\d\d:\d\d:\d\d\.012$/);
  await page.getByRole("combobox", { name: "Times" }).selectOption("Since open");
  await time.getByText("+0.012345").waitFor();
  await page.getByRole("columnheader", { name: "Since open" }).waitFor();
});

test("cl_in6_broken_rules_are_marked_and_found", async () => {
  const { onlooker, page } = await Onlooker.arrive(browser);
  await onlooker.counts("25 lines");
  await onlooker.grid.focus();
  await page.keyboard.press("Home");
  const chosen = onlooker.grid.locator("[aria-selected=true]");
  for (const error of ["403", "rate_limited", "violation", "1006"]) {
    await page.keyboard.press("e");
    await chosen.getByText(error).waitFor();
  }
  await page.keyboard.press("Shift+E");
  await chosen.getByText("§5.2").waitFor();
});

test("cl_in7_a_filter_is_completed_checked_and_kept", async () => {
  const { onlooker, page } = await Onlooker.arrive(browser);
  await page.keyboard.press("/");
  assert.equal(await onlooker.focused(), "filter");
  await page.keyboard.type("fr");
  await page.getByRole("option", { name: "from:" }).waitFor();
  for (const key of ["ArrowDown", "Enter", "ArrowDown", "Enter"]) await page.keyboard.press(key);
  assert.equal(await onlooker.filter.inputValue(), "from:client ");
  await onlooker.counts("7 lines");
  await page.waitForURL(/filter=from%3Aclient/);
  await page.reload();
  await onlooker.counts("7 lines");
  assert.equal(await onlooker.filter.inputValue(), "from:client ");

  await onlooker.filter.fill("latency:>1ms");
  await page.getByText('"latency:" is not a filter key, and was searched as text.').waitFor();
  await onlooker.filter.fill("from:client ");
  await onlooker.counts("7 lines");
  await onlooker.filter.fill("from:nobody");
  await page.keyboard.press("Enter");
  await page.getByText("expected one of `client`, `server`").waitFor();
  assert.equal(await onlooker.filter.getAttribute("aria-invalid"), "true");
  const [place, field] = await Promise.all([
    page.locator("#filter-place").boundingBox(),
    onlooker.filter.boundingBox(),
  ]);
  const letter = ((place?.x ?? 0) - (field?.x ?? 0) - 11) / (place?.width ?? 1);
  assert.equal(Math.round(letter), 5, "beneath the wrong letter");
  await onlooker.counts("7 lines");
});

test("cl_in8_a_payload_is_read_in_several_ways", async () => {
  const { onlooker, page } = await Onlooker.arrive(browser);
  await onlooker.lines("kettle").first().click();
  const reading = page.getByRole("tabpanel", { name: "JSON" });
  await reading.getByText('"Is the kettle on?"').waitFor();
  await page.getByRole("tab", { name: "Hex" }).click();
  await page.getByText("5b 22 33 22 2c 22 34 22").waitFor();
  await page.getByRole("button", { name: "Copy" }).click();
  const notice = await page.getByText(/Copied|does not let this page copy/).boundingBox();
  assert.ok((notice?.height ?? 0) > 20, "how it went is not seen");
  await page.getByRole("tab", { name: "Changes" }).click();
  await page.getByText("gone: ").waitFor();
  // The next frame opens in the same tab, if it has that tab.
  await page.getByRole("tab", { name: "Hex" }).click();
  await onlooker.grid.focus();
  await page.keyboard.press("ArrowDown");
  await page.getByRole("heading", { name: "Text from the server: socket 1, frame 5" }).waitFor();
  assert.equal(await page.getByRole("tab", { name: "Hex" }).getAttribute("aria-selected"), "true");
});

test("cl_in8_a_payload_that_is_cut_says_so", async () => {
  const { onlooker, server, page } = await Onlooker.arrive(browser);
  server.say(new RecordingBuilder().frame(9, "server", "text", "It begins", { message_bytes: 5000 }).rows);
  await onlooker.lines("It begins").click();
  for (const name of ["Hex", "Text", "Base64"]) {
    await page.getByRole("tab", { name }).click();
    await page.getByText("The first 9 of 5,000 bytes.").waitFor();
  }
});

test("cl_in2_in8_each_field_of_the_header_says_what_it_means", async () => {
  const { onlooker, page } = await Onlooker.arrive(browser, "?open=1.4");
  const field = page.getByRole("button", { name: /^Masking-key, 32 bits: 37fa213d/ });
  await field.focus();
  assert.deepEqual(await page.locator(".bytes .lit").allTextContents(), ["37", "fa", "21", "3d"]);
  await page.getByText("0011 0111 1111 1010 0010 0001 0011 1101 = 37fa213d").waitFor();
  await page.getByRole("button", { name: /^FIN/ }).hover();
  assert.deepEqual(await page.locator(".bytes .lit").allTextContents(), ["81"]);
  assert.deepEqual(onlooker.faults, []);
});

test("cl_in11_an_answer_leads_to_its_question", async () => {
  const { onlooker, page } = await Onlooker.arrive(browser);
  await onlooker.lines("12.4 ms").click();
  await page.getByText("after 12.4 ms").waitFor();
  await page.getByRole("button", { name: "1.4" }).click();
  await page.getByRole("heading", { name: "socket 1, frame 4" }).waitFor();
});

test("cl_in9_a_hundred_thousand_lines_in_a_few_elements", async () => {
  const { onlooker, server, page } = await Onlooker.arrive(browser);
  await onlooker.lines("injected").click();
  const chosen = onlooker.grid.locator("[aria-selected=true]");
  const before = await chosen.boundingBox();
  const builder = new RecordingBuilder();
  for (let number = 0; number < 90_000; number += 1) builder.frame(1, "server", "text", `number ${number}`);
  server.say(builder.rows);
  await onlooker.counts("90,025 lines");
  assert.deepEqual(await chosen.boundingBox(), before, "what is chosen stays where it was");
  assert.ok((await page.locator("#lines .line").count()) < 60);
  await page.keyboard.press("End");
  await onlooker.lines("number 89999").waitFor();
  server.say(builder.rows.slice(0, 20_000));
  await onlooker.counts("removed from this page");
  await onlooker.lines("number 19999").waitFor();
  assert.ok(Number(await onlooker.grid.getAttribute("aria-rowcount")) <= 100_001);
  await page.getByRole("button", { name: "Clear" }).click();
  await onlooker.counts("0 lines");
});

test("cl_in9_what_was_missed_is_said_and_a_pause_holds", async () => {
  const { onlooker, server, page } = await Onlooker.arrive(browser);
  await onlooker.counts("25 lines");
  server.missed = 1234;
  server.say(new RecordingBuilder().frame(1, "client", "text", "before the pause").rows);
  await onlooker.counts("1,234 missed");
  await page.getByRole("button", { name: "Pause" }).click();
  // Rows that were requested before the pause still arrive.
  server.say(new RecordingBuilder().frame(1, "client", "text", "asked for before").rows);
  await onlooker.counts("27 lines");
  server.say(new RecordingBuilder().frame(1, "client", "text", "during the pause").rows);
  await page.getByRole("button", { name: "Pause" }).click();
  await onlooker.counts("28 lines");
});

test("cl_in9_a_lost_connection_is_said_and_what_is_kept_is_read_anew", async () => {
  const { onlooker, server, page } = await Onlooker.arrive(browser);
  await onlooker.counts("25 lines");
  const status = page.getByRole("status").first();
  await server.restart(() => status.getByText("Reconnecting").waitFor());
  await status.getByText("Connected").waitFor();
  await server.hears("watch", 2);
  await onlooker.counts("25 lines");
  await page.getByRole("button", { name: "Pause" }).click();
  await server.restart(async () => {
    await status.getByText("Reconnecting").waitFor();
    server.say(new RecordingBuilder().frame(1, "client", "text", "after the restart").rows);
  });
  await status.getByText("Connected").waitFor();
  await onlooker.counts("25 lines");
  await page.getByRole("button", { name: "Pause" }).click();
  await onlooker.counts("26 lines");
});

test("cl_in1_a_file_is_read_from_its_beginning", async () => {
  const { onlooker, server, page } = await Onlooker.arrive(browser);
  server.source = "file";
  server.maxBytes = 2 ** 64;
  const builder = new RecordingBuilder();
  for (let number = 0; number < 1000; number += 1) builder.frame(1, "server", "text", `number ${number}`);
  server.rows = builder.rows;
  await page.reload();
  await onlooker.counts("1,000 lines");
  await onlooker.lines(/number 0$/).waitFor();
  await page.getByText("1.18 MiB kept.").waitFor();
  assert.equal(await page.getByRole("button", { name: /Follow|Pause/ }).count(), 0);
});

test("on_a_phone_a_ping_and_a_pong_have_a_label", async () => {
  const { onlooker } = await Onlooker.arrive(browser, "", { viewport: { ...NARROW, height: 2000 } });
  for (const kind of ["ping", "pong"]) {
    const preview = onlooker.grid.locator(`[data-kind="${kind}"] .preview`).first();
    assert.equal(await preview.evaluate((cell) => getComputedStyle(cell, "::before").content), `"${kind} "`);
  }
});

test("at 1,280 pixels, the list shows 80 characters of a message", async () => {
  const { onlooker } = await Onlooker.arrive(browser, "", { viewport: { width: 1280, height: 800 } });
  await onlooker.counts("25 lines");
  const characters = await onlooker
    .lines("phx_join")
    .locator(".preview")
    .evaluate((cell) => {
      // This browser hides its scrollbars, but they take 15 pixels in others.
      const space = cell.clientWidth - 15;
      const text = document.createRange();
      cell.textContent = "x";
      text.selectNodeContents(cell);
      return space / text.getBoundingClientRect().width;
    });
  assert.ok(characters >= 80, `${characters} characters`);
});

test("in a narrow window, more than a space separates the length from the message", async () => {
  const { onlooker } = await Onlooker.arrive(browser, "", { viewport: { ...NARROW, width: 540 } });
  await onlooker.counts("25 lines");
  const line = onlooker.page.locator(".lines .line").last();
  const length = await line.locator(".length").boundingBox();
  const message = await line.locator(".preview").boundingBox();
  assert.ok(length);
  assert.ok(message);
  const gap = message.x - length.x - length.width;
  assert.ok(gap >= 10, `${gap} pixels`);
});

test("at 1,280 pixels, more than a space separates the latency from its neighbours", async () => {
  const { onlooker, page } = await Onlooker.arrive(browser, "", { viewport: { width: 1280, height: 800 } });
  await onlooker.counts("25 lines");
  const gaps = await page.locator(".headings").locator(".length, .latency, .preview").evaluateAll((cells) => {
    const texts = cells.map((cell) => {
      const text = document.createRange();
      text.selectNodeContents(cell);
      return text.getBoundingClientRect();
    });
    return texts.slice(1).map((text, index) => text.left - (texts[index]?.right ?? 0));
  });
  assert.equal(gaps.filter((gap) => gap >= 14).length, 2, `${gaps} pixels`);
});

test("on a phone, the list shows 80 characters of a message", async () => {
  const { onlooker, page } = await Onlooker.arrive(browser, "", { viewport: NARROW });
  await onlooker.counts("25 lines");
  const isCut = await page.locator(".lines .preview").last().evaluate((cell) => {
    cell.textContent = "x".repeat(80);
    return cell.scrollWidth > cell.clientWidth || cell.scrollHeight > cell.clientHeight;
  });
  assert.equal(isCut, false);
});

test("on_a_phone_the_frames_get_two_thirds_of_the_height", async () => {
  const viewport = { width: 375, height: 667 };
  const { onlooker } = await Onlooker.arrive(browser, "", { viewport, isMobile: true, hasTouch: true });
  await onlooker.counts("25 lines");
  const box = await onlooker.grid.boundingBox();
  assert.ok(box);
  assert.ok(box.height >= (viewport.height * 2) / 3, `${box.height} pixels`);
});
