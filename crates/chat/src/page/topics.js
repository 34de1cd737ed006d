// The joined topics, and the one that is shown.

import { draftKey, load, save, unsentKey } from "./saved.js";
import { isTopicName, Topic } from "./topic.js";

/** @typedef {import("./idle.js").Idle} Idle */
/** @typedef {import("./session.js").Session} Session */
/** @typedef {import("/wingbeat.js").Socket} Socket */

/** The topic that opens if the URL contains none, and the tab has saved none. */
const DEFAULT_TOPIC = "global";
/** The maximum number of joined topics. Users lose track long before the server's limit of 100 channels per socket. */
const MAX_TOPICS = 20;

/** Asks the user whether to discard unsent messages, if there are any. @param {number} count */
export function mayDiscard(count) {
  return count === 0 || confirm(`Discard ${count === 1 ? "a message that is" : `${count} messages that are`} not yet sent?`);
}

export class Topics {
  /** @type {Map<string, Topic>} */
  #topics = new Map();
  /** @type {Topic | null} */
  shown = null;
  #socket;
  #session;
  #idle;
  #handlers;

  /**
   * @param {Socket} socket
   * @param {Session} session
   * @param {Idle} idle
   * @param {object} handlers
   * @param {HTMLElement} handlers.list the element for the names of the topics
   * @param {HTMLElement} handlers.logs the element for the messages
   * @param {HTMLElement} handlers.people the element for the members
   * @param {(unread: number) => void} handlers.changed the number of unread messages or the state of a topic has
   * changed, or another topic is shown
   * @param {(text: string) => void} handlers.edit the user has taken a rejected message back
   * @param {() => void} handlers.typing somebody has started or stopped typing in the shown topic
   * @param {(news: string) => void} handlers.news somebody has joined or left the shown topic
   * @param {() => void} handlers.chosen the user has selected a topic in the list
   * @param {() => void} handlers.left the user has left a topic, and its button was removed
   */
  constructor(socket, session, idle, handlers) {
    this.#socket = socket;
    this.#session = session;
    this.#idle = idle;
    this.#handlers = handlers;
  }

  /** The number of unsent messages in all topics. */
  get unsent() {
    return [...this.#topics.values()].reduce((sum, topic) => sum + topic.outbox.texts.length, 0);
  }

  /** Joins the saved topics, and returns the name of the one to show. */
  restore() {
    for (const name of load("topics").split(" ").filter(Boolean)) this.#enter(name);
    return load("shown") || DEFAULT_TOPIC;
  }

  /** Joins the shown topic again, after the user was removed from it. */
  rejoin() {
    if (!this.shown?.isRemoved) return;
    const { name } = this.shown;
    this.shown.leave();
    this.#topics.delete(name);
    this.open(name);
  }

  /** Tells the user why a topic cannot be opened. Returns an empty text if it can. @param {string} name */
  objection(name) {
    if (this.#topics.has(name)) return "";
    if (!isTopicName(name)) return `You cannot enter ${name}: a topic's name is made of 1 to 32 letters, digits and hyphens.`;
    return this.#topics.size < MAX_TOPICS ? "" : `You are in ${MAX_TOPICS} topics. Leave one first.`;
  }

  /** Shows a topic, and joins it first if necessary. @param {string} name */
  open(name) {
    const topic = this.#topics.get(name) ?? this.#enter(name);
    this.shown = topic;
    for (const other of this.#topics.values()) other.show(other === topic);
    this.#save();
    this.#changed();
  }

  /** Marks the messages of the shown topic as read. Called when the page becomes visible again. */
  look() {
    if (!this.shown) return;
    this.shown.unread = 0;
    this.#changed();
  }

  /** @param {boolean} away */
  setAway(away) {
    for (const topic of this.#topics.values()) topic.setAway(away);
  }

  /**
   * Leaves all topics at the end of a session, and turns unsent messages into drafts. Such a message may have arrived,
   * and nobody would recognize it as a repeat if the next login, which is another character, sent it again.
   */
  leaveAll() {
    for (const [name, topic] of this.#topics) {
      topic.leave();
      sessionStorage.removeItem(unsentKey(name));
      save(draftKey(name), [...topic.outbox.texts, load(draftKey(name))].filter(Boolean).join("\n"));
    }
    this.#topics.clear();
    this.shown = null;
  }

  /** @param {string} name */
  #enter(name) {
    const topic = new Topic(name, this.#socket, this.#session, this.#idle, {
      received: (topic, mine) => this.#handleMessage(topic, mine),
      typing: (topic) => {
        if (topic === this.shown) this.#handlers.typing();
      },
      news: (topic, news) => {
        if (topic === this.shown) this.#handlers.news(news);
      },
      changed: () => this.#changed(),
      edit: this.#handlers.edit,
      chosen: (topic) => {
        this.open(topic.name);
        this.#handlers.chosen();
      },
      left: (topic) => {
        if (!mayDiscard(topic.outbox.texts.length)) return;
        this.#leave(topic);
        this.#handlers.left();
      },
    });
    this.#topics.set(name, topic);
    this.#handlers.list.append(topic.item);
    this.#handlers.logs.append(topic.element);
    this.#handlers.people.append(topic.people.element);
    return topic;
  }

  /** @param {Topic} topic */
  #leave(topic) {
    topic.leave();
    sessionStorage.removeItem(unsentKey(topic.name));
    this.#topics.delete(topic.name);
    if (this.shown === topic) {
      const [next] = this.#topics.keys();
      if (next !== undefined) return this.open(next);
      this.shown = null;
    }
    this.#save();
    this.#changed();
  }

  #save() {
    save("topics", [...this.#topics.keys()].join(" "));
    save("shown", this.shown?.name ?? "");
  }

  /**
   * @param {Topic} topic
   * @param {boolean} mine
   */
  #handleMessage(topic, mine) {
    if (mine || (topic === this.shown && !document.hidden)) return;
    topic.unread += 1;
    this.#changed();
  }

  #changed() {
    let unread = 0;
    for (const topic of this.#topics.values()) unread += topic.unread;
    this.#handlers.changed(unread);
  }
}
