// Opens frames, connections and the form for sending in the details pane.

import { actions } from "./actions.js";
import { begin, composer } from "./composer.js";
import { describeConnection, stateOf } from "./connection.js";
import { element } from "./element.js";
import { describeFrame, titleOf } from "./frame.js";

/** @typedef {import("./protocol.js").Connection} Connection */
/** @typedef {import("./protocol.js").Row} Row */
/** @typedef {import("./protocol.js").Welcome} Welcome */

/**
 * @typedef {object} PageParts
 * @property {import("./detail.js").Detail} detail
 * @property {import("./address.js").Address} address
 * @property {import("./lines.js").Lines} lines
 * @property {(event: string, payload?: object) => Promise<any>} ask
 * @property {(words: string) => void} tell
 * @property {(id: number | null) => Connection | undefined} connection returns a connection, if the page has it
 */

export class Opened {
  /** The actions that the server allows. @type {Welcome["can"]} */
  can = { toClient: false, toServer: false, close: false, kick: false, faults: false };
  /**
   * Counts how often the user has opened something in the pane, so that a late reply for an earlier item is ignored.
   */
  #opening = 0;
  #page;
  #actions;

  /** @param {PageParts} page */
  constructor(page) {
    this.#page = page;
    const told = (/** @type {string} */ words) => {
      page.tell(words);
      this.reopen();
    };
    this.#actions = actions({ ask: page.ask, told });
  }

  /** Call this after the pane was closed. */
  handleClosed() {
    this.#opening += 1;
    this.#page.address.change({ open: "" });
  }

  /** Opens the frame of a row, or its connection if the row is no frame. @param {Row} row */
  row({ connection, number }) {
    return number === undefined ? this.connection(connection) : this.frame(connection, number);
  }

  /** Opens the frame or connection that the page's URL names, and loads its current state. */
  reopen() {
    const { open } = this.#page.address.view;
    const [connection = 0, number] = open.split(".").map(Number);
    if (open !== "") this.row(/** @type {Row} */ ({ connection, number }));
  }

  /** @param {number} connection @param {number} number */
  frame(connection, number) {
    const handlers = {
      opened: (/** @type {number} */ connection, /** @type {number} */ number) => void this.frame(connection, number),
      copied: (/** @type {string} */ text) => void this.#copy(text),
      again: this.#maySend(connection) ? (/** @type {object} */ draft) => this.#again(connection, draft) : null,
    };
    const answer = this.#page.ask("frame", { connection, number });
    return this.#show(`${connection}.${number}`, answer, (frame) => [
      titleOf(frame.row),
      describeFrame(frame, handlers),
    ]);
  }

  /** @param {number} id */
  connection(id) {
    const { close, disconnect, kick } = this.#actions;
    const handlers = {
      close: () => void close(id),
      disconnect: () => void disconnect(id),
      kick: (/** @type {string} */ topic) => void kick(id, topic),
      send: () => this.composer(id),
    };
    const describe = (/** @type {Connection} */ known) => describeConnection(known, this.can, handlers);
    return this.#show(`${id}`, this.#page.ask("connection", { id }), (known) => [`Socket ${id}`, describe(known)]);
  }

  /** Opens the form for sending on a connection. @param {number | null} id */
  composer(id) {
    const { detail, ask, connection: known } = this.#page;
    const connection = known(id);
    if (!connection) return;
    this.#opening += 1;
    const joinRef = (/** @type {string} */ topic) => this.#joinRef(connection.id, topic);
    detail.show(`Send on socket ${connection.id}`, [composer(connection, this.can, { ask, joinRef })]);
    detail.focus();
  }

  /** @param {number} id */
  #maySend(id) {
    const connection = this.#page.connection(id);
    return connection !== undefined && stateOf(connection) === "open" && (this.can.toClient || this.can.toServer);
  }

  /** @param {number} connection @param {object} draft */
  #again(connection, draft) {
    begin(draft);
    this.composer(connection);
  }

  /**
   * Returns the ref with which the client joined a topic. All its messages in the topic contain it.
   * @param {number} id
   * @param {string} topic
   */
  async #joinRef(id, topic) {
    const { lines, ask } = this.#page;
    const join = lines.findLast(
      (row) => row.connection === id && row.topic === topic && row.event === "phx_join" && row.from === "client",
    );
    return join && (await ask("frame", { connection: id, number: join.number })).decoded.request;
  }

  /**
   * Shows the server's reply, unless something else was opened in the meantime.
   * @template T
   * @param {string} open the item's name in the page's URL
   * @param {Promise<T>} answer
   * @param {(answer: T) => [string, HTMLElement[]]} describe
   */
  async #show(open, answer, describe) {
    this.#opening += 1;
    const own = this.#opening;
    this.#page.address.change({ open });
    /** @type {[string, HTMLElement[]]} */
    let description;
    try {
      description = describe(await answer);
    } catch (error) {
      description = [open, [element("p", { class: "error" }, /** @type {Error} */ (error).message)]];
    }
    if (own === this.#opening) this.#page.detail.show(...description);
  }

  /** @param {string} text */
  async #copy(text) {
    try {
      await navigator.clipboard.writeText(text);
      this.#page.tell("Copied.");
    } catch {
      // Browsers allow access to the clipboard only for secure origins.
      this.#page.tell("The browser does not let this page copy. Select the text and copy it yourself.");
    }
  }
}
