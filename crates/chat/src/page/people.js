// The members of one topic: a visible list, and announcements for screen readers.

import { Presence } from "/wingbeat.js";
import { hueOf } from "./log.js";

/** @typedef {import("/wingbeat.js").Channel} Channel */
/** @typedef {import("./session.js").Session} Session */
/** @typedef {{id: number, name: string, away: boolean, mine: boolean}} Person */

/** The maximum number of listed names. If there are more, the list ends with the number of the others. */
const MAX_NAMES = 200;
/** The maximum number of names in an announcement. If there are more, it contains only their number. */
const MAX_NAMES_IN_NEWS = 3;

const names = new Intl.ListFormat("en");

export class People {
  element = document.createElement("section");
  #presence;
  #session;
  #tell;
  /** @type {Map<number, Person> | null} the members that were drawn last; `null` before the first time */
  #drawn = null;
  #head = document.createElement("h2");
  #list = document.createElement("ul");

  /**
   * @param {Channel} channel not joined yet
   * @param {Session} session
   * @param {object} handlers
   * @param {(news: string) => void} handlers.news announces who has joined or left
   * @param {(id: number) => void} handlers.gone a user has left with all tabs
   */
  constructor(channel, session, handlers) {
    this.#session = session;
    this.#tell = handlers.news;
    this.#presence = new Presence(channel);
    this.#presence.onSync(() => this.#draw());
    this.#presence.onLeave((key, { metas }) => {
      if (metas.length === 0) handlers.gone(Number(key));
    });
    this.element.className = "here";
    this.element.hidden = true;
    this.#head.className = "over";
    this.#list.tabIndex = 0;
    this.#list.setAttribute("aria-label", "Who is here");
    this.element.append(this.#head, this.#list);
  }

  /** A user with several tabs is one person, who is away only if all tabs are. */
  #people() {
    const people = this.#presence.list((key, { metas: tabs }) => {
      const id = Number(key);
      return { id, name: `${tabs[0]?.name}`, away: tabs.every(({ away }) => away), mine: this.#session.isMine(id) };
    });
    return people.sort((one, other) => Number(other.mine) - Number(one.mine) || one.name.localeCompare(other.name));
  }

  #draw() {
    const people = this.#people();
    this.#head.textContent = `${people.length} here`;
    const lines = people.slice(0, MAX_NAMES).map(line);
    if (people.length > MAX_NAMES) lines.push(rest(people.length - MAX_NAMES));
    this.#list.replaceChildren(...lines);
    const here = new Map(people.map((person) => [person.id, person]));
    const heard = this.#drawn ? news(this.#drawn, here) : "";
    if (heard !== "") this.#tell(heard);
    this.#drawn = here;
  }
}

/** @param {Person} person */
function line({ name, away, mine }) {
  const line = document.createElement("li");
  line.classList.toggle("away", away);
  line.append(span(mine ? "name" : `name hue-${hueOf(name)}`, name));
  if (mine) line.append(" ", span("you", "you"));
  if (away) line.append(" ", span("state", "away"));
  return line;
}

/** @param {number} count */
function rest(count) {
  const line = document.createElement("li");
  line.className = "rest";
  line.textContent = `and ${count} more`;
  return line;
}

/**
 * @param {string} className
 * @param {string} text
 */
function span(className, text) {
  const element = document.createElement("span");
  element.className = className;
  element.textContent = text;
  return element;
}

/**
 * Describes who has joined and who has left. Empty if nobody has.
 * @param {Map<number, Person>} before
 * @param {Map<number, Person>} after
 */
function news(before, after) {
  const beyond = (/** @type {Map<number, Person>} */ these, /** @type {Map<number, Person>} */ those) =>
    [...these.values()].filter(({ id, mine }) => !mine && !those.has(id)).map(({ name }) => name);
  return [say(beyond(after, before), "came in"), say(beyond(before, after), "left")].filter(Boolean).join(" ");
}

/**
 * @param {string[]} who
 * @param {string} what
 */
function say(who, what) {
  if (who.length === 0) return "";
  return `${who.length > MAX_NAMES_IN_NEWS ? `${who.length} people` : names.format(who)} ${what}.`;
}
