// Shows the text in CodeMirror, and around it the status and the people.

import { standardKeymap } from "@codemirror/commands";
import { EditorState, Text } from "@codemirror/state";
import { EditorView, keymap, placeholder } from "@codemirror/view";
import { yCollab, ySyncAnnotation, yUndoManagerKeymap } from "y-codemirror.next";
import { cursors, people } from "./cursors.js";
import { isInsideCharacter, scripts, wholeCharacters } from "./unicode.js";

/** @typedef {import("@y/protocols/awareness.js").Awareness} Awareness */

/** The room has the same limit, in `src/document.rs`. */
const MAX_LENGTH = 1 << 20;

const find = (/** @type {string} */ selector) => /** @type {HTMLInputElement} */ (document.querySelector(selector));

find("#unloaded").remove();

const basics = [
  scripts,
  EditorView.theme({
    "&": { height: "100%", fontSize: "17px" },
    "&.cm-focused": { outline: "none" },
    ".cm-scroller": { fontFamily: "inherit", lineHeight: "1.9", overflowX: "hidden" },
    ".cm-content": { padding: "24px min(32px, 4vw)", caretColor: "var(--ink) !important" },
    ".cm-placeholder": { color: "var(--faint)" },
  }),
  // By default, CodeMirror counts "\r\n" as one character. Yjs counts two, so their positions would differ.
  EditorState.lineSeparator.of("\n"),
  EditorView.clipboardInputFilter.of((pasted) => pasted.replace(/\r\n?/g, "\n")),
  EditorView.lineWrapping,
  EditorView.contentAttributes.of({ "aria-label": "Shared text", tabindex: "0" }),
];

const lengthLimit = EditorState.transactionFilter.of((transaction) => {
  if (!transaction.docChanged || transaction.annotation(ySyncAnnotation)) return transaction;
  const fits = transaction.changes.newLength <= Math.max(MAX_LENGTH, transaction.changes.length);
  showAlert(fits ? "" : "This would make the text too long. Delete something first, or add less.");
  return fits ? transaction : [];
});

// In a shadow root, CodeMirror needs no <style> element, which the content security policy forbids.
const view = new EditorView({ parent: find("#editor").attachShadow({ mode: "open" }) });
freeze();

/** Lets the user edit this text. @param {import("yjs").Text} text @param {Awareness} awareness */
export function edit(text, awareness) {
  show(Text.of(text.toString().split("\n")), [
    yCollab(text, null),
    cursors(text, awareness),
    keymap.of([...yUndoManagerKeymap, ...standardKeymap]),
    placeholder("Write something, then open this page in a second window."),
    wholeCharacters,
    lengthLimit,
  ]);
}

/** Goes on showing the text, but takes no edits, and says so. */
export function freeze() {
  show(view.state.doc, EditorState.readOnly.of(true));
}

/**
 * Leaves the cursor and the scroll position where they are.
 * @param {Text} doc
 * @param {import("@codemirror/state").Extension} extensions
 */
function show(doc, extensions) {
  const head = Math.min(view.state.selection.main.head, doc.length);
  const anchor = isInsideCharacter(doc, head) ? head + 1 : head;
  const scroll = view.scrollSnapshot();
  view.setState(EditorState.create({ doc, selection: { anchor }, extensions: [basics, extensions] }));
  view.dispatch({ effects: scroll });
  find("#frozen").textContent = view.state.readOnly ? "The text is loading. You cannot write until it is here." : "";
}

/** @param {string} status @param {number} unsaved the number of edits */
export function showStatus(status, unsaved) {
  // A screen reader announces each new text, even if it is the same.
  if (find("#status").textContent !== status) find("#status").textContent = status;
  find("#status").dataset.text = status;
  const warning = `${unsaved} ${unsaved === 1 ? "edit is" : "edits are"} not saved yet. Keep this tab open.`;
  const hint = view.state.readOnly ? "" : "You can go on writing while offline.";
  find("#unsaved").textContent = unsaved > 0 ? warning : hint;
}

/** @param {string} text */
export function showAlert(text) {
  find("#alert").textContent = text;
}

const name = find("#name");
name.value = sessionStorage.getItem("name") ?? `Guest ${Math.ceil(Math.random() * 99)}`;
name.addEventListener("input", () => sessionStorage.setItem("name", name.value));

/** Lists who is here, and tells them the user's name. @param {Awareness} awareness */
export function showPeople(awareness) {
  awareness.on("change", () => {
    const items = people(awareness).map(({ name, hue }) => {
      const item = Object.assign(document.createElement("li"), { textContent: name, dir: "auto" });
      item.style.setProperty("--hue", `${hue}`);
      return item;
    });
    find("#people").replaceChildren(...items);
  });
  const shareName = () => awareness.setLocalStateField("name", name.value.trim());
  name.oninput = shareName;
  shareName();
}
