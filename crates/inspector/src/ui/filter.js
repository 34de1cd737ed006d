// The filter's input field: suggests completions, applies the filter when the user stops typing, and marks errors.

import { complete, suggest } from "./completion.js";
import { element, find } from "./element.js";
import { Refused } from "./link.js";

/** @typedef {import("./protocol.js").Key} Key */

/** How long after the last key the filter is applied. */
const REST_MS = 250;

export class Filter {
  /** @type {Key[]} */
  keys = [];
  /** @type {HTMLInputElement} */
  #field = find("filter");
  #list = find("suggestions");
  #error = find("filter-error");
  #place = find("filter-place");
  /** @type {import("./completion.js").Suggestion[]} */
  #suggestions = [];
  #active = -1;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #resting;
  /** The error of the current filter. @type {unknown} */
  #wrong;
  #handlers;

  /**
   * @param {string} text
   * @param {object} handlers
   * @param {(text: string) => Promise<void>} handlers.changed applies the filter; throws `Refused` if it is invalid
   * @param {(key: string) => Iterable<string>} handlers.known returns the values of a key that have occurred
   * @param {() => void} handlers.left the user pressed Escape to return to the list
   */
  constructor(text, handlers) {
    this.#handlers = handlers;
    this.#field.value = text;
    this.#field.addEventListener("input", () => {
      this.#suggest();
      this.#apply(REST_MS);
    });
    this.#field.addEventListener("keydown", (event) => this.#handleKey(event));
    this.#field.addEventListener("blur", () => this.#hide());
    this.#field.addEventListener("scroll", () => this.#mark());
    // A mouse press would move the focus, and the list would close before the click.
    this.#list.addEventListener("mousedown", (event) => event.preventDefault());
    this.#list.addEventListener("click", (event) => {
      const option = /** @type {HTMLElement} */ (event.target).closest("[role=option]");
      if (option) this.#take([...this.#list.children].indexOf(option));
    });
  }

  get text() {
    return this.#field.value;
  }

  /** Replaces the filter and applies it. @param {string} text */
  set text(text) {
    this.#field.value = text;
    this.#apply(0);
  }

  focus() {
    this.#field.focus();
    this.#field.select();
  }

  /**
   * Shows the filter's error, or removes it. While the list of suggestions is open, the error is only stored.
   * @param {unknown} [error]
   */
  complain(error) {
    this.#wrong = error;
    if (error !== undefined && this.#suggestions.length > 0) return;
    const at = error instanceof Refused ? error.at : undefined;
    this.#field.setAttribute("aria-invalid", `${error !== undefined}`);
    this.#error.textContent = error === undefined ? "" : /** @type {Error} */ (error).message;
    this.#place.hidden = at === undefined;
    this.#place.dataset.at = `${at ?? ""}`;
    this.#mark();
  }

  /** Places the marker under the character that the error is about. */
  #mark() {
    const { at } = this.#place.dataset;
    this.#place.style.left = `calc(var(--inset) + ${at || 0}ch - ${this.#field.scrollLeft}px)`;
  }

  /** @param {number} afterMs */
  #apply(afterMs) {
    clearTimeout(this.#resting);
    this.#resting = setTimeout(async () => {
      const applied = this.text;
      const error = await this.#handlers.changed(applied).then(
        () => undefined,
        (error) => error,
      );
      if (applied === this.text) this.complain(error);
    }, afterMs);
  }

  /**
   * @param {boolean} [isAsked] the user asked for suggestions; without that, they only appear after the first letter of
   * a word
   */
  #suggest(isAsked = false) {
    const cursor = this.#field.selectionStart ?? this.text.length;
    const found = suggest(this.text, cursor, this.keys, this.#handlers.known);
    const hasBegun = /[^\s(]$/.test(this.text.slice(0, cursor));
    this.#suggestions = isAsked || hasBegun ? found : [];
    const options = this.#suggestions.map(({ text, about }, index) =>
      element(
        "li",
        { role: "option", id: `suggestion-${index}`, "aria-selected": "false" },
        element("span", { class: "code" }, text),
        " ",
        element("span", { class: "hint" }, about),
      ),
    );
    this.#list.replaceChildren(...options);
    this.#list.hidden = options.length === 0;
    this.#field.setAttribute("aria-expanded", `${options.length > 0}`);
    this.#activate(-1);
  }

  #hide() {
    if (this.#suggestions.length === 0) return;
    this.#suggestions = [];
    this.#list.hidden = true;
    this.#field.setAttribute("aria-expanded", "false");
    this.#activate(-1);
    this.complain(this.#wrong);
  }

  /** @param {number} index */
  #activate(index) {
    this.#list.children[this.#active]?.setAttribute("aria-selected", "false");
    this.#active = index;
    const option = this.#list.children[index];
    option?.setAttribute("aria-selected", "true");
    option?.scrollIntoView({ block: "nearest" });
    if (option) this.#field.setAttribute("aria-activedescendant", option.id);
    else this.#field.removeAttribute("aria-activedescendant");
  }

  /** @param {number} index */
  #take(index) {
    const suggestion = this.#suggestions[index];
    if (!suggestion) return;
    const [text, cursor] = complete(this.text, this.#field.selectionStart ?? this.text.length, suggestion);
    this.#field.value = text;
    this.#field.setSelectionRange(cursor, cursor);
    this.#suggest();
    this.#apply(REST_MS);
  }

  /** @param {KeyboardEvent} event */
  #handleKey(event) {
    const { length } = this.#suggestions;
    if (event.key === "ArrowDown" || event.key === "ArrowUp") {
      event.preventDefault();
      if (length === 0) return this.#suggest(true);
      const next = this.#active + (event.key === "ArrowDown" ? 1 : -1);
      this.#activate(next < -1 ? length - 1 : next >= length ? -1 : next);
    } else if (event.key === "Enter") {
      event.preventDefault();
      if (this.#active >= 0) return this.#take(this.#active);
      this.#hide();
      this.#apply(0);
    } else if (event.key === "Escape") {
      event.preventDefault();
      if (length > 0) this.#hide();
      else this.#handlers.left();
    }
  }
}
