// The joined rooms, and the one that is shown.

import { Room } from "./topic.js";

/** @typedef {import("./idle.js").Idle} Idle */
/** @typedef {import("./session.js").Session} Session */
/** @typedef {import("/wingbeat.js").Socket} Socket */

/** The room that opens if the URL contains none. */
export const DEFAULT_ROOM = "global";
/** The maximum number of joined rooms. Users lose track long before the server's limit of 100 channels per socket. */
const MAX_ROOMS = 20;

export class Rooms {
  /** @type {Map<string, Room>} */
  #rooms = new Map();
  /** @type {Room | null} */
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
   * @param {HTMLElement} handlers.list the element for the names of the rooms
   * @param {HTMLElement} handlers.logs the element for the messages
   * @param {HTMLElement} handlers.people the element for the members
   * @param {(unread: number) => void} handlers.changed the number of unread messages has changed, or another room is
   * shown
   * @param {() => void} handlers.typing somebody has started or stopped typing in the shown room
   * @param {(news: string) => void} handlers.news somebody has joined or left the shown room
   * @param {(name: string, reason: string) => void} handlers.refused the server refused the first join of a room
   * @param {() => void} handlers.left the user has left a room, and its button was removed
   */
  constructor(socket, session, idle, handlers) {
    this.#socket = socket;
    this.#session = session;
    this.#idle = idle;
    this.#handlers = handlers;
  }

  /**
   * Shows a room, and joins it first if necessary. Throws an error with a text for the user if there are too many
   * rooms.
   * @param {string} name
   */
  open(name) {
    const room = this.#rooms.get(name) ?? this.#enter(name);
    this.shown = room;
    for (const other of this.#rooms.values()) other.show(other === room);
    this.#changed();
  }

  /** Marks the messages of the shown room as read. Called when the page becomes visible again. */
  look() {
    if (!this.shown) return;
    this.shown.unread = 0;
    this.#changed();
  }

  /** @param {boolean} away */
  setAway(away) {
    for (const room of this.#rooms.values()) room.setAway(away);
  }

  leaveAll() {
    for (const room of this.#rooms.values()) room.leave();
    this.#rooms.clear();
    this.shown = null;
  }

  /** @param {string} name */
  #enter(name) {
    if (this.#rooms.size >= MAX_ROOMS) throw new Error(`You are in ${MAX_ROOMS} rooms. Leave one first.`);
    const room = new Room(name, this.#socket, this.#session, this.#idle, {
      received: (room, mine) => this.#handleMessage(room, mine),
      typing: (room) => {
        if (room === this.shown) this.#handlers.typing();
      },
      news: (room, news) => {
        if (room === this.shown) this.#handlers.news(news);
      },
      refused: (room, reason) => {
        this.#leave(room);
        this.#handlers.refused(room.name, reason);
      },
      chosen: (room) => this.open(room.name),
      left: (room) => {
        this.#leave(room);
        this.#handlers.left();
      },
    });
    this.#rooms.set(name, room);
    this.#handlers.list.append(room.item);
    this.#handlers.logs.append(room.log.element);
    this.#handlers.people.append(room.people.element);
    return room;
  }

  /** @param {Room} room */
  #leave(room) {
    room.leave();
    this.#rooms.delete(room.name);
    if (this.shown !== room) return this.#changed();
    const [next] = this.#rooms.keys();
    this.shown = null;
    if (next !== undefined) this.open(next);
    else this.#changed();
  }

  /**
   * @param {Room} room
   * @param {boolean} mine
   */
  #handleMessage(room, mine) {
    if (mine || (room === this.shown && !document.hidden)) return;
    room.unread += 1;
    this.#changed();
  }

  #changed() {
    let unread = 0;
    for (const room of this.#rooms.values()) unread += room.unread;
    this.#handlers.changed(unread);
  }
}
