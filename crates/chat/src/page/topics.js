// The joined topics, and the one that is shown.

import { Topic } from "./topic.js";

/** @typedef {import("./idle.js").Idle} Idle */
/** @typedef {import("./session.js").Session} Session */
/** @typedef {import("/wingbeat.js").Socket} Socket */

/** The topic that opens if the URL contains none. */
export const DEFAULT_TOPIC = "global";
/** The maximum number of joined topics. Users lose track long before the server's limit of 100 channels per socket. */
const MAX_TOPICS = 20;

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
   * @param {(unread: number) => void} handlers.changed the number of unread messages has changed, or another topic is
   * shown
   * @param {() => void} handlers.typing somebody has started or stopped typing in the shown topic
   * @param {(news: string) => void} handlers.news somebody has joined or left the shown topic
   * @param {(name: string, reason: string) => void} handlers.refused the server refused the first join of a topic
   * @param {() => void} handlers.left the user has left a topic, and its button was removed
   */
  constructor(socket, session, idle, handlers) {
    this.#socket = socket;
    this.#session = session;
    this.#idle = idle;
    this.#handlers = handlers;
  }

  /**
   * Shows a topic, and joins it first if necessary. Throws an error with a text for the user if there are too many
   * topics.
   * @param {string} name
   */
  open(name) {
    const topic = this.#topics.get(name) ?? this.#enter(name);
    this.shown = topic;
    for (const other of this.#topics.values()) other.show(other === topic);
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

  leaveAll() {
    for (const topic of this.#topics.values()) topic.leave();
    this.#topics.clear();
    this.shown = null;
  }

  /** @param {string} name */
  #enter(name) {
    if (this.#topics.size >= MAX_TOPICS) throw new Error(`You are in ${MAX_TOPICS} topics. Leave one first.`);
    const topic = new Topic(name, this.#socket, this.#session, this.#idle, {
      received: (topic, mine) => this.#handleMessage(topic, mine),
      typing: (topic) => {
        if (topic === this.shown) this.#handlers.typing();
      },
      news: (topic, news) => {
        if (topic === this.shown) this.#handlers.news(news);
      },
      refused: (topic, reason) => {
        this.#leave(topic);
        this.#handlers.refused(topic.name, reason);
      },
      chosen: (topic) => this.open(topic.name),
      left: (topic) => {
        this.#leave(topic);
        this.#handlers.left();
      },
    });
    this.#topics.set(name, topic);
    this.#handlers.list.append(topic.item);
    this.#handlers.logs.append(topic.log.element);
    this.#handlers.people.append(topic.people.element);
    return topic;
  }

  /** @param {Topic} topic */
  #leave(topic) {
    topic.leave();
    this.#topics.delete(topic.name);
    if (this.shown !== topic) return this.#changed();
    const [next] = this.#topics.keys();
    this.shown = null;
    if (next !== undefined) this.open(next);
    else this.#changed();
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
