// One topic: its channel, its messages, and its item in the list of topics. The server's side is `src/channel.rs`, with
// the same events and fields.

import { Log, MAX_MESSAGES, readMessage } from "./log.js";
import { Outbox, wordsOf } from "./outbox.js";
import { People } from "./people.js";
import { Typed, Typing } from "./typing.js";

/** @typedef {import("./idle.js").Idle} Idle */
/** @typedef {import("./session.js").Session} Session */
/** @typedef {import("/wingbeat.js").Socket} Socket */

/** The invisible characters that `is_unprintable` in `src/character.rs` lists, except for whitespace. */
const INVISIBLE = /[\u00ad\u200b\u200e\u200f\u202a-\u202e\u2060-\u206f\ufeff]|(?!\s)\p{Cc}/gu;

const clock = new Intl.DateTimeFormat(undefined, { hour: "numeric", minute: "2-digit" });

/**
 * Converts text to the name of a topic: lower case, hyphens instead of spaces, no invisible characters, and no `#` at
 * the beginning.
 * @param {string} text
 */
export function topicName(text) {
  return text.replace(INVISIBLE, "").trim().toLowerCase().normalize().replace(/^#/, "").replace(/\s+/g, "-");
}

/** Whether the server accepts this result of `topicName`, as `check_topic` in `src/channel.rs` does. @param {string} name */
export function isTopicName(name) {
  return /^[-a-z0-9\P{ASCII}]{1,32}$/u.test(name) && /[^\p{Default_Ignorable_Code_Point}\u2800]/u.test(name);
}

/**
 * Shows the number of unread messages. Screen readers also get the word "unread".
 * @param {HTMLElement} element
 * @param {number} unread
 */
export function showCount(element, unread) {
  element.hidden = unread === 0;
  const unit = document.createElement("span");
  unit.className = "unseen";
  unit.textContent = " unread";
  element.replaceChildren(`${unread}`, unit);
}

export class Topic {
  /** Contains the messages and, below them, the unsent ones. */
  element = document.createElement("div");
  log = new Log();
  outbox;
  /** Whether the server has closed the channel, which then does not rejoin. */
  isRemoved = false;
  people;
  typing;
  item = document.createElement("li");
  /** The number of unread messages. */
  #unread = 0;
  #lostAt = 0;
  /** The `state` of the last `phx_history` event, and how many of the old messages that it announced are to come. */
  #past = { state: "", left: 0 };
  /** A key for each recent message, oldest first, to recognize those that the server repeats. @type {Set<string>} */
  #shown = new Set();
  /** The last reason why the server rejected a join. Each reason is shown once. */
  #refusal = "";
  #channel;
  #typed = new Typed();
  #count = document.createElement("span");
  #choose = document.createElement("button");

  /**
   * @param {string} name
   * @param {Socket} socket
   * @param {Session} session
   * @param {Idle} idle
   * @param {object} handlers
   * @param {(topic: Topic, mine: boolean) => void} handlers.received a message has arrived
   * @param {(topic: Topic) => void} handlers.typing somebody has started or stopped typing
   * @param {(topic: Topic, news: string) => void} handlers.news somebody has joined or left
   * @param {() => void} handlers.changed the unsent messages have changed, or the user was removed
   * @param {(text: string) => void} handlers.edit the user has taken a rejected message back
   * @param {(topic: Topic) => void} handlers.chosen the user has selected the topic
   * @param {(topic: Topic) => void} handlers.left the user has pressed the button to leave
   */
  constructor(name, socket, session, idle, handlers) {
    this.name = name;
    this.#drawItem(handlers);
    this.#channel = socket.channel(`chat:${name}`, () => ({ away: idle.away }), { history: { last: MAX_MESSAGES } });
    this.outbox = new Outbox(name, this.#channel, handlers);
    this.element.className = "topic";
    this.element.hidden = true;
    this.element.append(this.log.element, this.outbox.element);
    this.typing = new Typing(() => handlers.typing(this));
    this.people = new People(this.#channel, session, {
      news: (news) => handlers.news(this, news),
      gone: (id) => this.typing.end(id),
    });
    this.#channel.on("typing", ({ from }) => {
      if (from?.name && !session.isMine(from.id)) this.typing.begin(from);
    });
    this.#channel.on("phx_history", (history) => this.#handleHistory(history));
    this.#channel.on("broadcast", (payload) => {
      const chatMessage = readMessage(payload);
      const past = this.#past.left > 0 ? this.#past.state : "";
      if (past) this.#past.left -= 1;
      const mine = session.isMine(chatMessage.from.id);
      if (mine && chatMessage.id) this.outbox.handleArrived(chatMessage.id);
      // Two messages without an ID can be equal, so they only count as repeated in the replay after a gap.
      if (this.#isKnown(chatMessage) && (chatMessage.id || past === "gap")) return;
      this.log.append(chatMessage, mine, past === "new");
      this.typing.end(chatMessage.from.id);
      // Messages from before the first join do not count as unread.
      if (past !== "new") handlers.received(this, mine);
    });
    this.#channel.onError(() => {
      this.#lostAt ||= Date.now();
    });
    this.#channel.onClose(() => {
      this.isRemoved = true;
      this.people.element.hidden = true;
      handlers.changed();
    });
    this.#channel
      .join()
      .receive("ok", () => this.#handleJoined())
      .receive("error", ({ reason }) => this.#handleRefused(reason));
  }

  get unread() {
    return this.#unread;
  }

  set unread(count) {
    this.#unread = count;
    showCount(this.#count, count);
  }

  /** @param {boolean} shown */
  show(shown) {
    this.element.hidden = !shown;
    this.people.element.hidden = !shown || this.isRemoved;
    this.#choose.setAttribute("aria-current", `${shown}`);
    if (!shown) return;
    this.unread = 0;
    this.log.scrollToEnd();
  }

  /** @param {string} message */
  say(message) {
    this.#typed.reset();
    this.outbox.add(message);
    this.log.scrollToEnd();
  }

  /**
   * Tells the other members that the user is typing. Without a connection, the event is dropped, because it would come
   * too late.
   */
  type() {
    if (this.#channel.isJoined() && this.#typed.isNews()) this.#channel.push("typing");
  }

  /**
   * Tells the server whether the user is away. A future join includes this state anyway, but a join that is in flight
   * may include the old state, so the event is also pushed while joining.
   * @param {boolean} away
   */
  setAway(away) {
    if (this.#channel.isJoined() || this.#channel.isJoining()) this.#channel.push("away", { away });
  }

  /** Leaves the topic. Its unsent messages stay in the tab's storage. */
  leave() {
    this.outbox.stop();
    this.#channel.off("phx_close");
    this.#channel.leave();
    this.item.remove();
    this.element.remove();
    this.people.element.remove();
  }

  /**
   * The server has rejected a join. The topic stays open, because the channel retries automatically.
   * @param {string} reason
   */
  #handleRefused(reason) {
    this.#lostAt ||= Date.now();
    if (reason === this.#refusal) return;
    this.#refusal = reason;
    this.log.note(`The server did not let you join: ${wordsOf(reason)}. The page will try again.`);
  }

  #handleJoined() {
    this.#refusal = "";
  }

  /**
   * Handles the event `phx_history`, which says how many old messages follow and whether there is a gap. The server
   * sends it after each join, and whenever messages are lost.
   * @param {{state?: string, missed?: number}} history
   */
  #handleHistory({ state, missed = 0 }) {
    if (state === undefined) return;
    this.#past = { state, left: missed };
    if (state === "gap") this.log.note(this.#gap());
    this.#lostAt = 0;
  }

  /** Explains to the user why messages are missing. */
  #gap() {
    if (!this.#lostAt) return "Some messages are missing here.";
    const [from, to] = [clock.format(this.#lostAt), clock.format(Date.now())];
    const when = from === to ? `at ${from}` : `from ${from} to ${to}`;
    return `The connection was lost ${when}. Some messages from this time may be missing.`;
  }

  /** Whether the message was shown before. @param {import("./log.js").ChatMessage} chatMessage */
  #isKnown({ message, from, at, id }) {
    const key = JSON.stringify(id ? [from.id, id] : [from.id, at, message]);
    if (this.#shown.has(key)) return true;
    this.#shown.add(key);
    const [oldest = ""] = this.#shown;
    if (this.#shown.size > 2 * MAX_MESSAGES) this.#shown.delete(oldest);
    return false;
  }

  /** @param {{chosen: (topic: Topic) => void, left: (topic: Topic) => void}} handlers */
  #drawItem({ chosen, left }) {
    const name = document.createElement("span");
    name.className = "name";
    name.textContent = this.name;
    this.#count.className = "count";
    this.#choose.type = "button";
    this.#choose.className = "choose";
    this.#choose.append(name, " ", this.#count);
    this.#choose.addEventListener("click", () => chosen(this));
    const leave = document.createElement("button");
    leave.type = "button";
    leave.className = "leave";
    leave.textContent = "Leave";
    leave.setAttribute("aria-label", `Leave ${this.name}`);
    leave.addEventListener("click", () => left(this));
    this.item.append(this.#choose, leave);
    this.unread = 0;
  }
}
