// Shows a frame's payload in several views: as a tree, text or bytes, and as changes since the previous message. The
// server creates most views in `src/page/detail.rs`, which also sets their names.

import { element } from "./element.js";
import { count, counted } from "./figures.js";
import { fromBase64, hexDump, hexLine, LINE_BYTES } from "./hex.js";
import { readJson, writeJson } from "./json.js";
import { List } from "./list.js";
import { Tabs } from "./tabs.js";
import { tree } from "./tree.js";

/** @typedef {import("./protocol.js").Opened} Opened */
/**
 * A view of the payload: its name, and functions that show and copy it.
 * @typedef {{name: string, show: () => HTMLElement, copy: () => string}} PayloadView
 */

/** The width in pixels that a hexadecimal dump needs for 16 bytes per line. With less, it shows 8 bytes per line. */
const MIN_WIDTH = 570;

/**
 * The names of the views that the user chose last, the latest first. A frame opens in the first of these views that it
 * has.
 */
let preferred = ["JSON"];

/**
 * @param {Opened} opened
 * @param {(text: string) => void} copy
 * @param {HTMLElement[]} actions more buttons for the payload
 */
export function payload(opened, copy, actions) {
  const shownViews = viewsOf(opened);
  if (shownViews.length === 0)
    return element(
      "p",
      { class: "hint" },
      opened.withheld ? "The payload is hidden: it may contain a secret." : "The payload is empty.",
    );
  const panel = element("div", { role: "tabpanel", id: "reading", class: "reading" });
  const list = element("div", { role: "tablist", "aria-label": "Read the payload as", class: "tabs" });
  /** @type {PayloadView | undefined} */
  let shown;
  const tabs = new Tabs(list, (name) => {
    shown = shownViews.find((view) => view.name === name);
    if (!shown) return;
    preferred = [name, ...preferred.filter((other) => other !== name)].slice(0, 8);
    panel.setAttribute("aria-labelledby", `reading-${shownViews.indexOf(shown)}`);
    panel.replaceChildren(shown.show());
  });
  list.append(
    ...shownViews.map(({ name }, index) =>
      element(
        "button",
        { type: "button", role: "tab", id: `reading-${index}`, "aria-controls": "reading", "data-name": name },
        name,
      ),
    ),
  );
  const first = [...preferred, opened.row.kind === "binary" ? "Hex" : "Text"].find((name) =>
    shownViews.some((view) => view.name === name),
  );
  const kept = preferred;
  tabs.choose(first ?? "");
  // `tabs.choose` has changed `preferred`. Undo that, because only the user's own choices count.
  preferred = kept;
  const button = element("button", { type: "button", class: "copy", click: () => shown && copy(shown.copy()) }, "Copy");
  return element(
    "div",
    { class: "payload-views" },
    element("div", { class: "row" }, list, element("span", { class: "buttons" }, ...actions, button)),
    panel,
  );
}

/** @param {Opened} opened @returns {PayloadView[]} */
function viewsOf({ row, views, diff }) {
  const bytes = views.find(({ name }) => name === "Base64")?.text;
  const written = views.find(({ name }) => name === "Text")?.text;
  const shownViews = views.map(({ name, text, tree: value }) => {
    if (name === "Hex" && bytes) return hexView(fromBase64(bytes), row.message_bytes);
    if (name === "JSON" && written) return jsonView(written);
    if (value !== undefined && value !== null)
      return {
        name,
        show: () => element("div", { class: "sheet tree code" }, tree(value)),
        copy: () => JSON.stringify(value, null, 2),
      };
    // A name can have a comma: the first part names the tab, and the rest is a sentence to show above the text.
    const [short = "", ...notes] = name.split(", ");
    const shown = name === "Base64" ? fromBase64(text ?? "") : new TextEncoder().encode(text ?? "");
    // Check for a truncated payload only if no bytes were replaced, because replacements change the length of the text.
    if (notes.length === 0) notes.push(...cut(shown, row.message_bytes));
    const note = notes.length > 0 ? [element("p", { class: "hint" }, `${notes.join(", ")}.`)] : [];
    const show = () => element("div", ...note, element("pre", { tabindex: 0, class: "sheet code" }, text ?? ""));
    return { name: short, show, copy: () => text ?? "" };
  });
  if (!diff || diff.length === 0) return shownViews;
  const copy = () => diff.map((line) => line.join(" ")).join("\n");
  return [...shownViews, { name: "Changes", show: () => changes(diff), copy }];
}

/**
 * The view "JSON": a tree that the page parses from the original text, because the tree that the server sends may have
 * rounded numbers.
 * @param {string} text
 * @returns {PayloadView}
 */
function jsonView(text) {
  const value = readJson(text);
  return {
    name: "JSON",
    show: () => element("div", { class: "sheet tree code" }, tree(value)),
    copy: () => writeJson(value, 2),
  };
}

/** Returns a note if the payload is shown only in part. @param {Uint8Array} shown @param {number} all */
const cut = (shown, all) =>
  shown.length < all ? [`The first ${count(shown.length)} of ${counted(all, "byte")}`] : [];

/**
 * A hexadecimal dump of any length.
 * @param {Uint8Array} bytes
 * @param {number} all the size of the whole payload
 * @returns {PayloadView}
 */
function hexView(bytes, all) {
  const show = () => {
    const body = element("div", { class: "dump-lines" });
    const attributes = { class: "sheet dump code", tabindex: 0, role: "group", "aria-label": "Bytes" };
    const scroller = element("div", attributes, body);
    let width = LINE_BYTES;
    const fit = () => {
      width = scroller.clientWidth < MIN_WIDTH ? LINE_BYTES / 2 : LINE_BYTES;
      scroller.style.setProperty("--lines", `${Math.ceil(bytes.length / width)}`);
    };
    new List(scroller, body, {
      count: () => Math.ceil(bytes.length / width),
      make: () => {
        const letters = element("span", { class: "letters" });
        return element("div", { class: "dump-line" }, element("span", { class: "hint" }), element("span"), letters);
      },
      draw: (line, index) => {
        for (const [part, text] of hexLine(bytes, index, width).entries()) {
          const cell = line.children[part];
          if (cell && cell.textContent !== text) cell.textContent = text;
        }
      },
      resized: fit,
    });
    const notes = cut(bytes, all).map((note) => element("p", { class: "hint" }, `${note}.`));
    return element("div", ...notes, scroller);
  };
  return { name: "Hex", show, copy: () => hexDump(bytes) };
}

/**
 * Shows the lines that were added or removed since the previous message of the same kind.
 * @param {[string, string][]} diff
 */
function changes(diff) {
  const words = /** @type {Record<string, string>} */ ({ "+": "new: ", "-": "gone: " });
  const lines = diff.map(([sign, line]) =>
    element(
      "div",
      { class: sign === "+" ? "new" : sign === "-" ? "gone" : "" },
      element("span", { class: "sign", "aria-hidden": "true" }, sign),
      element("span", { class: "unseen" }, words[sign] ?? ""),
      line,
    ),
  );
  return element(
    "div",
    { class: "sheet diff code", tabindex: 0, role: "group", "aria-label": "Changes since the last one of its kind" },
    ...lines,
  );
}
