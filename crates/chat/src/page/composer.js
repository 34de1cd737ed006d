// The field in which the user writes a message. Each topic has its own draft.

import { draftKey, load, save } from "./saved.js";

/** @typedef {import("./topic.js").Topic} Topic */

/** The server's limit for a message. The field has no `maxlength`, which would cut pasted text without a notice. */
const MAX_CHARS = 1000;
/** If at most this many characters are left for a message, the page shows their number. */
const COUNT_FROM = 100;

const characters = (/** @type {number} */ count) => (count === 1 ? "1 character" : `${count} characters`);

export const find = (/** @type {string} */ id) => /** @type {HTMLElement} */ (document.getElementById(id));

/**
 * Shows an error below a field. An empty `reason` removes it.
 * @param {HTMLInputElement | HTMLTextAreaElement} field
 * @param {string} reason
 */
export function complain(field, reason) {
  field.setAttribute("aria-invalid", `${reason !== ""}`);
  find(`${field.id}-error`).textContent = reason;
}

export class Composer {
  #form = /** @type {HTMLFormElement} */ (find("composer"));
  #field = /** @type {HTMLTextAreaElement} */ (find("message"));
  /** @type {Topic | null} */
  #topic = null;
  #isConnected = false;

  constructor() {
    this.#form.addEventListener("submit", (event) => {
      event.preventDefault();
      this.#send();
    });
    this.#field.addEventListener("keydown", (event) => {
      if (event.key !== "Enter" || event.shiftKey || event.isComposing) return;
      event.preventDefault();
      this.#form.requestSubmit();
    });
    this.#field.addEventListener("input", () => {
      this.#handleEdit();
      if (this.#field.value.trim() !== "") this.#topic?.type();
    });
  }

  /** Shows the draft and the state of `topic`, or hides the form. @param {Topic | null} topic */
  show(topic) {
    const isOther = topic?.name !== this.#topic?.name;
    this.#topic = topic;
    this.#form.hidden = topic === null;
    find("removed").hidden = !topic?.isRemoved;
    find("send").toggleAttribute("disabled", Boolean(topic?.isRemoved));
    if (isOther) {
      this.#field.value = topic ? load(draftKey(topic.name)) : "";
      this.#field.placeholder = topic ? `Write a message in ${topic.name}` : "";
      this.#handleEdit();
    }
    this.#showHint();
  }

  /** @param {boolean} isConnected */
  setConnected(isConnected) {
    this.#isConnected = isConnected;
    this.#showHint();
  }

  focus() {
    this.#field.focus();
  }

  /** Adds a line to the draft, unless `text` is empty, and focuses the field. @param {string} text */
  append(text) {
    this.#field.value = [this.#field.value, text].filter(Boolean).join("\n");
    this.#handleEdit();
    this.focus();
  }

  #send() {
    const message = this.#field.value.trim();
    if (message === "" || !this.#topic || this.#topic.isRemoved) return this.focus();
    if (this.#charsLeft() < 0) return complain(this.#field, `Not sent: the message is longer than ${MAX_CHARS} characters.`);
    this.#topic.say(message);
    this.#field.value = "";
    this.#handleEdit();
    this.focus();
  }

  /** Saves the draft, and adapts the height of the field to it. */
  #handleEdit() {
    if (this.#topic) save(draftKey(this.#topic.name), this.#field.value);
    complain(this.#field, "");
    this.#field.style.height = "auto";
    this.#field.style.height = `${this.#field.scrollHeight}px`;
    this.#showHint();
  }

  #charsLeft() {
    return MAX_CHARS - [...this.#field.value.trim()].length;
  }

  /** Shows below the field how many characters are left, or that messages wait for the connection. */
  #showHint() {
    const left = this.#charsLeft();
    let hint = "";
    if (left < 0) hint = `${characters(-left)} too many`;
    else if (left <= COUNT_FROM) hint = `${characters(left)} left`;
    else if (this.#topic?.outbox.isSending && !this.#isConnected) hint = "Your messages will be sent when the connection is back.";
    if (find("message-left").textContent !== hint) find("message-left").textContent = hint;
  }
}
