// Shows a frame's payload in several views: as a tree, text or bytes, and as changes since the previous message. The
// server creates most views in `src/page/detail.rs`, which also sets their names.

import { element } from "./element.js";
import { count, counted } from "./figures.js";
import { fromBase64, hexDump, hexLine, LINE_BYTES, MASKED, MASKED_BYTE, textsAround } from "./hex.js";
import { readJson, writeJson } from "./json.js";
import { List } from "./list.js";
import { Tabs } from "./tabs.js";
import { tree } from "./tree.js";

/** @typedef {import("./hex.js").Masked} Masked */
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
    ...maskedNote(opened.masked ?? []),
    panel,
  );
}

/** @param {Masked} masked */
function maskedNote(masked) {
  if (masked.length === 0) return [];
  const secrets = element("mark", `${counted(masked.length, "secret")} masked`);
  return [element("p", { class: "hint" }, secrets, ` as ${MASKED} in text, and as ${MASKED_BYTE} in bytes.`)];
}

/** @param {Opened} opened @returns {PayloadView[]} */
function viewsOf({ row, views, diff, keptBytes, masked = [] }) {
  const bytes = fromBase64(views.find(({ name }) => name === "Base64")?.text ?? "");
  const written = views.find(({ name }) => name === "Text")?.text;
  const encoded = (/** @type {string} */ text) => new TextEncoder().encode(text);
  // A decoded value has no position in the payload, so only its form tells whether it is masked.
  const marked = (/** @type {string} */ json) =>
    masked.length > 0 ? json.replace(/(?<=")\*+(?=")|\*{3,}/g, MASKED) : json;
  const shownViews = views.map(({ name, text, tree: value }) => {
    if (name === "Hex" && bytes.length > 0) return hexView(bytes, row.message_bytes, masked);
    // The page parses JSON from the original text, which has the order of the fields and the digits of the numbers.
    if (name === "JSON" && written) return treeView(name, textsAround(encoded(written), masked).join(MASKED));
    if (value !== undefined && value !== null)
      return treeView(name, marked(typeof value === "string" ? value : JSON.stringify(value)));
    if (name === "Base64") {
      const notes = masked.length > 0 ? ["This encodes stars in place of the masked bytes"] : [];
      return textView(name, [text ?? ""], [...cut(bytes.length, row.message_bytes), ...notes]);
    }
    // A name can have a comma: the first part names the tab, and the rest is a sentence to show above the text.
    const [short = "", ...notes] = name.split(", ");
    if (masked.length === 0) {
      const shownBytes = keptBytes ?? encoded(text ?? "").length;
      return textView(short, [text ?? ""], [...cut(shownBytes, row.message_bytes), ...notes]);
    }
    // If bytes were replaced in the text, the positions of the masks apply only to the bytes.
    const shown = notes.length > 0 ? bytes : encoded(text ?? "");
    return textView(short, textsAround(shown, masked), [...cut(shown.length, row.message_bytes), ...notes]);
  });
  if (!diff || diff.length === 0) return shownViews;
  const copy = () => diff.map((line) => line.join(" ")).join("\n");
  return [...shownViews, { name: "Changes", show: () => changes(diff), copy }];
}

/** @param {string} name @param {string} json @returns {PayloadView} */
function treeView(name, json) {
  const value = readJson(json);
  return {
    name,
    show: () => element("div", { class: "sheet tree code" }, tree(value)),
    copy: () => writeJson(value, 2),
  };
}

/**
 * @param {string} name
 * @param {string[]} texts the texts around the masked secrets
 * @param {string[]} notes sentences to show above the text
 * @returns {PayloadView}
 */
function textView(name, texts, notes) {
  const show = () => {
    const hints = notes.length > 0 ? [element("p", { class: "hint" }, `${notes.join(". ")}.`)] : [];
    const parts = texts.flatMap((text, index) => (index === 0 ? [text] : [element("mark", MASKED), text]));
    return element("div", ...hints, element("pre", { tabindex: 0, class: "sheet code" }, ...parts));
  };
  return { name, show, copy: () => texts.join(MASKED) };
}

/** Returns a note if only some bytes of the payload are shown. @param {number} shown @param {number} all */
const cut = (shown, all) => (shown < all ? [`The first ${count(shown)} of ${counted(all, "byte")}`] : []);

/**
 * A hexadecimal dump of any length.
 * @param {Uint8Array} bytes
 * @param {number} all the size of the whole payload
 * @param {Masked} masked
 * @returns {PayloadView}
 */
function hexView(bytes, all, masked) {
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
        for (const [part, text] of hexLine(bytes, index, width, masked).entries()) {
          const cell = line.children[part];
          if (cell && cell.textContent !== text) cell.textContent = text;
        }
      },
      resized: fit,
    });
    const notes = cut(bytes.length, all).map((note) => element("p", { class: "hint" }, `${note}.`));
    return element("div", ...notes, scroller);
  };
  return { name: "Hex", show, copy: () => hexDump(bytes, masked) };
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
