// Shows JSON as a collapsible tree. Branches are created when they are expanded.

import { element } from "./element.js";
import { count, counted } from "./figures.js";
import { Fields, Numeral } from "./json.js";

/** The number of entries that are shown at first. A button shows more. */
const MAX_ENTRIES = 200;
/** Branches at this depth or deeper are collapsed at first. */
const COLLAPSED_FROM_DEPTH = 3;
/** Branches with more entries are collapsed at first. */
const MAX_EXPANDED_ENTRIES = 50;

/**
 * @param {unknown} value a plain JavaScript value or the result of `readJson`
 * @param {string} [name] the name of the field, or the index in the array
 * @param {number} [depth]
 * @returns {HTMLElement}
 */
export function tree(value, name, depth = 0) {
  const label = name === undefined ? [] : [element("span", { class: "name" }, name), ": "];
  if (typeof value !== "object" || value === null || value instanceof Numeral)
    return element("div", { class: "leaf" }, ...label, leaf(value));
  const entries = value instanceof Fields ? value.entries : Object.entries(value);
  const [open, close] = Array.isArray(value) ? "[]" : "{}";
  if (entries.length === 0) return element("div", { class: "leaf" }, ...label, `${open}${close}`);
  const size = counted(entries.length, Array.isArray(value) ? "item" : "field");
  const summary = element("summary", ...label, `${open} `, element("span", { class: "hint" }, size), ` ${close}`);
  const branch = element("details", { class: "branch" }, summary);
  const fill = () => {
    if (branch.open && branch.childElementCount === 1) branch.append(...more(entries, depth));
  };
  branch.addEventListener("toggle", fill);
  branch.open = depth < COLLAPSED_FROM_DEPTH && entries.length <= MAX_EXPANDED_ENTRIES;
  fill();
  return branch;
}

/**
 * Returns the first entries, and a button that shows more.
 * @param {[string, unknown][]} entries
 * @param {number} depth
 * @returns {HTMLElement[]}
 */
function more(entries, depth) {
  const shown = entries.slice(0, MAX_ENTRIES).map(([name, value]) => tree(value, name, depth + 1));
  const rest = entries.slice(MAX_ENTRIES);
  if (rest.length === 0) return shown;
  const showMore = () => {
    const added = more(rest, depth);
    button.replaceWith(...added);
    // Continue at the first new entry, not at the top of the pane.
    added[0]?.setAttribute("tabindex", "-1");
    added[0]?.focus();
  };
  const button = element("button", { type: "button", click: showMore }, `${count(rest.length)} more`);
  return [...shown, button];
}

/** @param {unknown} value */
function leaf(value) {
  if (value instanceof Numeral) return element("span", { class: "value number" }, value.digits);
  const kind = value === null ? "null" : typeof value;
  return element("span", { class: `value ${kind}` }, kind === "string" ? JSON.stringify(value) : `${value}`);
}
