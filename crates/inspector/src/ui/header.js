// The header of a frame, drawn bit by bit as in RFC 6455 §5.2. The hovered or focused field shows its meaning, and its
// bytes are highlighted.

import { bytesOf, drawing, headerBytes } from "./drawing.js";
import { definitions, element } from "./element.js";
import { counted } from "./figures.js";
import { digits } from "./hex.js";

/** @typedef {import("./protocol.js").Field} Field */
/** @typedef {import("./drawing.js").Piece} Piece */

/** Bits per row, as in the RFC. Elements narrower than `MIN_WIDTH` pixels get half of them. */
const COLUMNS = 32;
const MIN_WIDTH = 416;

export class Header {
  element = element("div", { class: "header", role: "group", "aria-label": "Header of the frame" });
  /** @type {Field[]} */
  #fields;
  #drawing = element("div", { class: "drawing" });
  #bytes = element("p", { class: "bytes code" });
  #about = element("p", { class: "about" });
  #columns = 0;
  /** @type {Field | null} */
  #kept = null;

  /** @param {Field[]} fields */
  constructor(fields) {
    this.#fields = fields;
    const bytes = [...headerBytes(fields)].map((byte) => element("span", digits(byte)));
    this.#bytes.append(element("span", { class: "hint" }, `${counted(bytes.length, "byte")}:`), ...bytes);
    const list = definitions(
      fields.map(({ name, value, meaning, section }) => [name, `${value}: ${meaning} (${section})`]),
    );
    list.className = "header-fields";
    this.element.append(this.#drawing, this.#bytes, this.#about, list);
    new ResizeObserver(() => this.#fit()).observe(this.element);
    this.#draw(COLUMNS);
    this.#light(null);
  }

  #fit() {
    const columns = this.element.clientWidth < MIN_WIDTH ? COLUMNS / 2 : COLUMNS;
    if (columns !== this.#columns) this.#draw(columns);
  }

  /** @param {number} columns */
  #draw(columns) {
    this.#columns = columns;
    this.#drawing.style.setProperty("--columns", `${columns}`);
    const numbers = Array.from({ length: columns }, (_, bit) =>
      element("span", { class: bit % 8 === 0 ? "byte" : "" }, `${bit}`),
    );
    const lines = drawing(this.#fields, columns).map((line) => {
      const isTall = line.some(({ field, width }) => field !== null && width === 1);
      return element("div", { class: isTall ? "word tall" : "word" }, ...line.map((piece) => this.#piece(piece)));
    });
    this.#drawing.replaceChildren(element("div", { class: "numbers", "aria-hidden": "true" }, ...numbers), ...lines);
  }

  /** @param {Piece} piece */
  #piece({ field, width, bits, isContinued }) {
    if (!field) {
      const words = isEmpty(this.#fields) ? "no payload" : "Payload Data";
      return span(element("span", { class: "payload" }, words), width);
    }
    const name = isContinued ? `${field.name} (continued)` : nameOf(field, width);
    const drawn = [
      element("span", { class: "digits", "aria-hidden": "true" }, ...[...bits].map((bit) => element("span", bit))),
      element("span", { class: width === 1 ? "name upright" : "name", "aria-hidden": "true" }, name),
    ];
    // Only the first part of a field can be focused, so that Tab stops at each field once.
    const piece = isContinued
      ? element("span", { class: "field" }, ...drawn)
      : element(
          "button",
          { type: "button", class: "field" },
          ...drawn,
          element("span", { class: "unseen" }, wordsOf(field)),
        );
    piece.dataset.field = field.name;
    piece.addEventListener("pointerenter", () => this.#light(field));
    piece.addEventListener("pointerleave", () => this.#light(this.#kept));
    piece.addEventListener("focus", () => this.#light((this.#kept = field)));
    piece.addEventListener("blur", () => this.#light((this.#kept = null)));
    return span(piece, width);
  }

  /** @param {Field | null} field */
  #light(field) {
    for (const piece of this.#drawing.querySelectorAll(".field")) {
      piece.classList.toggle("lit", piece instanceof HTMLElement && piece.dataset.field === field?.name);
    }
    const [from, to] = field ? bytesOf(field) : [0, 0];
    for (const [index, byte] of [...this.#bytes.children].slice(1).entries())
      byte.classList.toggle("lit", index >= from && index < to);
    if (!field)
      return this.#about.replaceChildren(
        element("span", { class: "hint" }, "Point at a field, or go through them with Tab, to see what it means."),
      );
    const bits = field.bits.length > 32 ? "" : ` = ${field.bits.replace(/\B(?=(.{4})+$)/g, " ")}`;
    this.#about.replaceChildren(
      element("strong", field.name),
      `${bits} = ${field.value}: ${field.meaning} `,
      element("span", { class: "hint" }, field.section),
    );
  }
}

/** Describes a field for screen readers. @param {Field} field */
const wordsOf = ({ name, bits, value, meaning, section }) =>
  `${name}, ${counted(bits.length, "bit")}: ${value}, ${meaning}, ${section}`;

/** Whether the frame has no payload. @param {Field[]} fields */
const isEmpty = (fields) => fields.some(({ name, value }) => name === "Payload len" && value === "0");

/** @template {HTMLElement} T @param {T} piece @param {number} width in bits */
function span(piece, width) {
  piece.style.gridColumn = `span ${width}`;
  return piece;
}

/**
 * The field's name, followed by its width as in the RFC if there is space.
 * @param {Field} field
 * @param {number} width
 */
const nameOf = ({ name, bits }, width) => (width > 8 ? `${name} (${bits.length})` : name);
