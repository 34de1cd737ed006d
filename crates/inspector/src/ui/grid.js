// The list of frames as an ARIA grid. Lines are selected and opened by keyboard or mouse. DOM elements are reused for
// other lines while the user scrolls, so drawing a line must set everything that can differ between lines.

import { cells, COLUMNS, FLAGS_LEGEND, spoken, TIME_HEADINGS } from "./cells.js";
import { element, escaped, find } from "./element.js";
import { List } from "./list.js";

/** @typedef {import("./address.js").View} View */
/** @typedef {import("./lines.js").Line} Line */
/** @typedef {import("./lines.js").Lines} Lines */

/**
 * The text nodes of a line by column.
 * @typedef {Map<string, Text>} Texts
 */

export class Grid {
  /** @type {Line | null} the selected line; it stays selected when its index changes */
  chosen = null;
  #grid = find("grid");
  /** @type {WeakMap<HTMLElement, Texts>} */
  #texts = new WeakMap();
  /**
   * The cell with the header bits of each line. Its `title` spells them out.
   * @type {WeakMap<HTMLElement, HTMLElement>}
   */
  #bits = new WeakMap();
  #lines;
  #view;
  #handlers;
  #list;

  /**
   * @param {Lines} lines
   * @param {View} view the display options
   * @param {object} handlers
   * @param {(line: Line) => void} handlers.chosen the selection changed
   * @param {(line: Line) => void} handlers.opened
   * @param {() => void} handlers.closed closes the details
   * @param {() => void} handlers.followed the list starts or stops following its end
   */
  constructor(lines, view, handlers) {
    this.#lines = lines;
    this.#view = view;
    this.#handlers = handlers;
    const drawing = {
      count: () => lines.shown.length,
      make: () => this.#make(),
      draw: (/** @type {HTMLElement} */ row, /** @type {number} */ index) => this.#draw(row, index),
      followed: handlers.followed,
      // The details pane shrinks the list. The selected line must stay visible.
      resized: () => this.#revealChosen(),
    };
    this.#list = new List(this.#grid, find("lines"), drawing, true);
    find("headings").append(
      ...COLUMNS.map(([name, heading]) => {
        const title = name === "bits" && FLAGS_LEGEND;
        return element("span", { role: "columnheader", class: name, title }, heading);
      }),
    );
    this.#grid.addEventListener("keydown", (event) => this.#handleKey(event));
    this.#grid.addEventListener("click", (event) => this.#handleClick(event));
  }

  get follows() {
    return this.#list.follows;
  }

  set follows(follows) {
    this.#list.follows = follows;
  }

  /** Updates the list after lines were added. `gone` lines were removed from the front. @param {number} [gone] */
  refresh(gone = 0) {
    this.#list.shift(gone);
    this.#grid.setAttribute("aria-rowcount", `${this.#lines.shown.length + 1}`);
  }

  /** Redraws the list after its lines or the display options have changed. */
  reset() {
    const time = find("headings").querySelector(".time");
    if (time) time.textContent = TIME_HEADINGS[this.#view.time];
    this.#grid.classList.toggle("one", this.#view.connection !== null);
    this.refresh();
    this.#revealChosen();
  }

  focus() {
    this.#grid.focus();
  }

  /** Selects a line, scrolls to it and stops following the end. @param {number} index */
  choose(index) {
    const last = this.#lines.shown.length - 1;
    const line = this.#lines.shown[Math.min(Math.max(index, 0), last)];
    if (!line) return;
    this.chosen = line;
    this.#list.follows = false;
    this.#list.reveal(this.#lines.indexOf(line));
    this.#handlers.chosen(line);
  }

  /** Selects the next or previous line with an error. @param {1 | -1} step */
  chooseError(step) {
    const { shown } = this.#lines;
    const from = this.#lines.indexOf(this.chosen);
    for (let index = from < 0 && step < 0 ? shown.length - 1 : from + step; shown[index]; index += step) {
      if (shown[index]?.is_error) return this.choose(index);
    }
  }

  #revealChosen() {
    const index = this.#lines.indexOf(this.chosen);
    if (index >= 0 && !this.follows) this.#list.reveal(index);
  }

  /** @param {KeyboardEvent} event */
  #handleKey(event) {
    if (event.altKey || event.ctrlKey || event.metaKey) return;
    const { length } = this.#lines.shown;
    const at = this.#lines.indexOf(this.chosen);
    /** @type {Record<string, () => void>} */
    const keys = {
      ArrowDown: () => this.choose(at < 0 ? length - 1 : at + 1),
      ArrowUp: () => this.choose(at < 0 ? length - 1 : at - 1),
      PageDown: () => this.choose(at + this.#list.page),
      PageUp: () => this.choose(at - this.#list.page),
      Home: () => this.choose(0),
      End: () => {
        this.choose(length - 1);
        this.follows = true;
      },
      Enter: () => this.chosen && this.#handlers.opened(this.chosen),
      Escape: () => this.#handlers.closed(),
    };
    const act = keys[event.key];
    if (!act) return;
    event.preventDefault();
    act();
  }

  /** Opens the clicked line, unless the user has selected text. @param {MouseEvent} event */
  #handleClick(event) {
    const row = /** @type {HTMLElement} */ (event.target).closest("[data-index]");
    if (!(row instanceof HTMLElement) || !getSelection()?.isCollapsed) return;
    this.choose(Number(row.dataset.index));
    if (this.chosen) this.#handlers.opened(this.chosen);
  }

  #make() {
    const row = element("div", { role: "row", class: "line" });
    /** @type {Texts} */
    const texts = new Map();
    const text = (/** @type {string} */ name) => {
      const made = document.createTextNode("");
      texts.set(name, made);
      return made;
    };
    for (const [name] of COLUMNS) {
      const cell = element("span", { role: "gridcell", class: name });
      if (name === "preview") cell.append(element("span", { class: "tag" }, text("tag")));
      // Screen readers get words instead of letters and arrows.
      if (name === "from" || name === "bits") {
        const aloud = element("span", { class: "unseen" }, text(`${name}Aloud`));
        cell.append(element("span", { "aria-hidden": "true" }, text(name)), aloud);
      } else {
        cell.append(text(name));
      }
      if (name === "bits") this.#bits.set(row, cell);
      row.append(cell);
    }
    this.#texts.set(row, texts);
    return row;
  }

  /**
   * Shows a line in an element. Only changes the DOM where something differs, because under full load all lines change
   * with each animation frame.
   * @param {HTMLElement} row
   * @param {number} index
   */
  #draw(row, index) {
    const line = this.#lines.shown[index];
    if (!line) return;
    const { raw, time } = this.#view;
    const said = { ...cells(line, time, raw), ...spoken(line, raw) };
    for (const [name, text] of this.#texts.get(row) ?? []) {
      const wanted = escaped(said[/** @type {keyof typeof said} */ (name)]);
      if (text.data !== wanted) text.data = wanted;
    }
    const isChosen = line === this.chosen;
    set(row, "id", `line-${line.order}`);
    set(row, "aria-rowindex", `${index + 2}`);
    set(row, "aria-selected", `${isChosen}`);
    set(row, "data-index", `${index}`);
    set(row, "data-from", line.from ?? "nobody");
    set(row, "data-kind", line.kind);
    set(row, "class", classOf(line, raw));
    set(this.#bits.get(row), "title", said.bitsAloud);
    if (isChosen) set(this.#grid, "aria-activedescendant", row.id);
  }
}

/** @param {Line} line @param {boolean} raw */
function classOf(line, raw) {
  const isBeneath = raw && (line.place === "part" || line.place === "last" || line.place === "between");
  return `line${line.is_error ? " wrong" : ""}${line.is_heartbeat ? " beat" : ""}${isBeneath ? " beneath" : ""}`;
}

/** @param {HTMLElement | undefined} element @param {string} name @param {string} value */
function set(element, name, value) {
  if (element && element.getAttribute(name) !== value) element.setAttribute(name, value);
}
