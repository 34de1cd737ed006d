// The user's unsent messages in one topic. A `SendQueue` sends them, and a list below the topic's messages shows them.

import { SendQueue } from "/wingbeat.js";
import { paragraph } from "./log.js";
import { unsentKey } from "./saved.js";

/** @typedef {SendQueue<{message: string}>["unsent"][number]} Unsent */

/**
 * Converts the server's reason for a rejection into a text for the user. The reasons from `channel.rs` are already
 * readable; Wingbeat's own reasons, such as `rate_limited`, are meant for programs.
 * @param {string} reason
 */
export function wordsOf(reason) {
  if (/^(the message|a room's name) /.test(reason)) return reason.replace("room", "topic");
  if (reason === "channel_closed" || reason === "kicked") return "you were removed from this topic";
  if (reason === "rate_limited") return "that was too fast, so please wait a moment";
  if (reason === "too many presences") return "the topic is full";
  console.warn("the server's reason:", reason);
  return "the server is not available at the moment";
}

export class Outbox {
  element = document.createElement("ol");
  #queue;
  #edit;
  /** @type {Map<string, HTMLLIElement>} the lines by state and ID; an unchanged line stays, and keeps the focus */
  #lines = new Map();

  /**
   * @param {string} topic
   * @param {import("/wingbeat.js").Channel} channel
   * @param {object} handlers
   * @param {() => void} handlers.changed the unsent messages have changed
   * @param {(text: string) => void} handlers.edit the user has taken a rejected message back; empty if it is discarded
   */
  constructor(topic, channel, handlers) {
    this.#edit = handlers.edit;
    this.element.className = "outbox";
    this.element.hidden = true;
    this.element.tabIndex = 0;
    this.element.setAttribute("aria-label", "Unsent");
    /** @type {SendQueue<{message: string}>} */
    const queue = new SendQueue((message) => channel.push("broadcast", message), {
      storageKey: unsentKey(topic),
      onChange: (unsent) => {
        this.#draw(unsent);
        handlers.changed();
      },
    });
    this.#queue = queue;
  }

  /** The texts of the unsent messages, including rejected ones. */
  get texts() {
    return this.#queue.unsent.map(({ message }) => message.message);
  }

  get isSending() {
    return this.#queue.unsent.some(({ status }) => status !== "rejected");
  }

  /** @param {string} message */
  add(message) {
    this.#queue.add({ message });
  }

  /** The message with this ID has arrived, perhaps before its reply. @param {string} id */
  handleArrived(id) {
    this.#queue.remove(id);
  }

  /** Stops sending. The messages stay in the tab's storage. */
  stop() {
    this.#queue.stop();
  }

  /** @param {readonly Unsent[]} unsent */
  #draw(unsent) {
    const before = this.#lines;
    this.#lines = new Map();
    for (const entry of unsent) {
      const key = `${entry.status === "rejected"} ${entry.message.id}`;
      this.#lines.set(key, before.get(key) ?? this.#line(entry));
    }
    for (const [key, line] of before) {
      if (!this.#lines.has(key)) line.remove();
    }
    this.element.hidden = unsent.length === 0;
    for (const [index, line] of [...this.#lines.values()].entries()) {
      if (line.parentNode) continue;
      this.element.insertBefore(line, this.element.children[index] ?? null);
      line.scrollIntoView({ block: "nearest" });
    }
  }

  /** @param {Unsent} unsent */
  #line({ message: { id, message }, status, error }) {
    const line = document.createElement("li");
    line.className = `mine ${status === "rejected" ? "rejected" : "pending"}`;
    line.append(paragraph("text", message));
    if (status !== "rejected") {
      line.append(paragraph("hint", "Sending…"));
      return line;
    }
    const reason = paragraph("error", `Not sent: ${wordsOf(error?.reason)}.`);
    reason.setAttribute("role", "alert");
    const actions = paragraph("actions", "");
    actions.append(this.#button("Edit", id, message), this.#button("Discard", id, ""));
    line.append(reason, actions);
    return line;
  }

  /** Creates a button that removes a message, and gives `text` to the field. @param {string} label @param {string} id @param {string} text */
  #button(label, id, text) {
    const button = document.createElement("button");
    button.type = "button";
    button.textContent = label;
    button.addEventListener("click", ({ detail }) => {
      // The second half of a double click would hit the button of the next message.
      if (detail > 1) return;
      this.#edit(text);
      this.#queue.remove(id);
    });
    return button;
  }
}
