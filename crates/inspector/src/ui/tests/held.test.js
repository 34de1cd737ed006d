// Tests which text is sent for a held message after it was shown or edited in a textarea. A test called `cl_in15_..`
// covers row IN15 of `conformance/protocols/rows/clients.tsv`; `cargo xtask spec` finds it by name.

import assert from "node:assert/strict";
import { test } from "node:test";
import { beginning, editedText } from "../held.js";

/** The value that a textarea returns for this text (HTML §4.10.11, "API value"). @param {string} text */
const textareaValue = (text) => text.replaceAll("\r\n", "\n").replaceAll("\r", "\n");

test("cl_in15_a_message_that_nobody_has_edited_passes_as_it_is", () => {
  for (const text of ["", "a", "a\nb", "a\r\nb\r\n", "a\rb", "\r\n\n\r"]) {
    assert.equal(editedText(text, textareaValue(text)), null, JSON.stringify(text));
  }
});

test("cl_in15_an_edited_message_keeps_its_kind_of_line_break", () => {
  /** @type {[string, string, string][]} */
  const edits = [
    ["a\r\nb", "a\nc\n", "a\r\nc\r\n"],
    ["a\nb", "a\nc", "a\nc"],
    ["a", "a\n", "a\n"],
    ["a\n", "", ""],
  ];
  for (const [text, value, expected] of edits) {
    assert.equal(editedText(text, value), expected, JSON.stringify(text));
  }
});

test("cl_in15_a_message_that_is_too_long_to_edit_shows_its_beginning", () => {
  const text = `Hello${"!".repeat(70_000)}`;
  assert.match(beginning(text, new Uint8Array()), /^Hello!{100,10000}…$/);
  assert.match(beginning(null, new Uint8Array(70_000)), /^000000 {2}00 00/);
});
