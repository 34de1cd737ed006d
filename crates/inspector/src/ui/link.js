// The connection to the server: one socket with one channel for requests and replies. `/wingbeat.js` is the browser
// client, which each server with an inspector also serves.

import { Socket } from "/wingbeat.js";

/** @typedef {import("./protocol.js").Welcome} Welcome */

/** The path of the inspector's socket, which the server mounts beside this module. */
const SOCKET = new URL("socket", import.meta.url).pathname;

/** How long the server may work on an export or an import. A file can have hundreds of megabytes. */
const FILE_TIMEOUT_MS = 600_000;

/**
 * The server rejected a request. The message is meant for the user. `at` is the position of the character that caused
 * the error, if there is one.
 */
export class Refused extends Error {
  /**
   * @param {string} message
   * @param {number} [at]
   */
  constructor(message, at) {
    super(message);
    this.at = at;
  }
}

export class Link {
  #hasJoined = false;
  #token;
  #handlers;
  #socket;
  #channel;

  /**
   * @param {string | null} token
   * @param {object} handlers
   * @param {(welcome: Welcome) => void} handlers.joined called after each connect and reconnect
   * @param {() => void} handlers.lost
   * @param {() => void} handlers.refused the token is missing or wrong
   */
  constructor(token, handlers) {
    this.#token = token;
    this.#handlers = handlers;
    this.#socket = new Socket(SOCKET, { params: token === null ? {} : { token } });
    this.#socket.onError((error) => this.#handleError(error));
    this.#socket.onClose(() => handlers.lost());
    this.#channel = this.#socket.channel("inspector");
    this.#channel.join().receive("ok", (welcome) => {
      this.#hasJoined = true;
      handlers.joined(welcome);
    });
    this.#socket.connect();
  }

  /**
   * Sends a request and resolves with the reply. Throws `Refused` if the server rejects it.
   * @param {string} event
   * @param {object} [payload]
   * @returns {Promise<any>}
   */
  async ask(event, payload = {}) {
    if (event !== "export" && event !== "import") return this.#push(event, payload);
    if (!this.#socket.isConnected()) throw new Error("There is no connection to the inspector.");
    // Don't wait for the long timeout if the reply can no longer come.
    let listener = "";
    const lost = new Promise((_, reject) => {
      listener = this.#socket.onClose(() => reject(new Error("The connection to the inspector was lost.")));
    });
    const reply = this.#push(event, payload, FILE_TIMEOUT_MS);
    return Promise.race([reply, lost]).finally(() => this.#socket.off([listener]));
  }

  /** @param {string} event @param {object} payload @param {number} [timeoutMs] */
  async #push(event, payload, timeoutMs) {
    try {
      return await this.#channel.push(event, payload, timeoutMs).answer();
    } catch (answer) {
      const { status, response } = /** @type {{status: string, response: any}} */ (answer);
      if (status === "error" && typeof response?.message === "string")
        throw new Refused(response.message, response.at ?? undefined);
      throw new Error("The server does not answer.");
    }
  }

  /**
   * Browsers do not reveal why a WebSocket handshake failed. A plain request to the same URL returns the status.
   * @param {{reason: string}} error
   */
  async #handleError(error) {
    // After a join, the token stops working only if the server restarts with another one.
    if (this.#hasJoined && error.reason !== "token_refused") return;
    const params = new URLSearchParams({ vsn: "2.0.0", ...(this.#token === null ? {} : { token: this.#token }) });
    const answer = await fetch(`${SOCKET}/websocket?${params}`, { cache: "no-store" }).catch(() => null);
    if (answer?.status !== 401 && answer?.status !== 403) return;
    this.#socket.disconnect();
    this.#handlers.refused();
  }
}
