// Messages that a `hold` rule delays. The user forwards them, edits them or drops them. Their secrets are not masked,
// because they may be edited.

import { element, find } from "./element.js";
import { fromBase64, hexDump, parseHex, toBase64 } from "./hex.js";

/** @typedef {import("./protocol.js").Held} Message */

/** The maximum length of a message that can be edited. Longer ones can only be forwarded or dropped. */
const MAX_EDITED_BYTES = 64_000;

/** How much is shown of a longer message: characters of a text, or bytes. */
const SHOWN_CHARACTERS = 1_000;
const SHOWN_BYTES = 256;

/**
 * Returns the user's edited version of `original`, or null if it is unchanged. A textarea converts all line breaks to
 * line feeds, so this restores the kind of line break that `original` has.
 * @param {string} original
 * @param {string} value the value of the textarea
 */
export function editedText(original, value) {
  if (value === original.replace(/\r\n?/g, "\n")) return null;
  const lineBreak = /\r\n?|\n/.exec(original)?.[0] ?? "\n";
  return value.replaceAll("\n", lineBreak);
}

/**
 * Returns the beginning of a message that is too long to edit.
 * @param {string | null | undefined} text
 * @param {Uint8Array} bytes the content if it is not text
 */
export const beginning = (text, bytes) =>
  typeof text === "string" ? `${text.slice(0, SHOWN_CHARACTERS)}…` : hexDump(bytes.subarray(0, SHOWN_BYTES));

export class Held {
  /** @type {Map<string, HTMLElement>} the elements of held messages, with the user's edits */
  #waiting = new Map();
  #list = find("held");
  #ask;

  /** @param {(event: string, payload?: object) => Promise<any>} ask */
  constructor(ask) {
    this.#ask = ask;
  }

  /** Updates the list. Returns whether it has grown. */
  async refresh() {
    /** @type {{held: Message[]}} */
    const { held } = await this.#ask("held");
    const before = this.#waiting.size;
    const now = new Set(held.map((message) => `${message.connection}.${message.id}`));
    for (const [name, item] of this.#waiting) {
      if (now.has(name)) continue;
      item.remove();
      this.#waiting.delete(name);
    }
    for (const message of held) {
      const name = `${message.connection}.${message.id}`;
      if (this.#waiting.has(name)) continue;
      const item = this.#draw(message);
      this.#waiting.set(name, item);
      this.#list.append(item);
    }
    find("held-none").hidden = held.length > 0;
    find("tab-faults").textContent = held.length > 0 ? `Faults (${held.length} held)` : "Faults";
    return held.length > before;
  }

  /** @param {Message} message */
  #draw({ connection, id, from, text, base64 }) {
    const bytes = fromBase64(base64 ?? "");
    const isText = typeof text === "string";
    const words = text ?? [...bytes].map((byte) => byte.toString(16).padStart(2, "0")).join(" ");
    const isLong = words.length > MAX_EDITED_BYTES;
    const title = `Socket ${connection}: ${isText ? "text" : "bytes"} from the ${from}`;
    const field = element("textarea", { class: "code", rows: 3, spellcheck: "false" }, words);
    const status = element("p", { class: "error", role: "alert" });
    const decide = async (/** @type {string} */ decision) => {
      try {
        const edited = decision === "pass" && !isLong ? editedText(words, field.value) : null;
        const said = () => (isText ? { text: edited } : { base64: toBase64(parseHex(edited ?? "")) });
        const decided = edited === null ? { decision } : { decision: "replace", ...said() };
        await this.#ask("decide", { connection, held: id, ...decided });
        await this.refresh();
        this.#list.querySelector("textarea")?.focus();
      } catch (error) {
        status.textContent = /** @type {Error} */ (error).message;
      }
    };
    const button = (/** @type {string} */ name, /** @type {string} */ decision) =>
      element("button", { type: "button", click: () => decide(decision) }, name);
    const shown = isLong ? element("pre", { class: "code", tabindex: 0 }, beginning(text, bytes)) : field;
    return element(
      "li",
      element("label", title, shown),
      element("p", { class: "row" }, button("Pass on", "pass"), button("Drop", "drop")),
      status,
    );
  }
}
