// Tells a refused token from an outage.
//
// A browser hides the status of a failed handshake. So the client asks the server to accept the WebSocket, and to close
// it at once with the code `TOLD`. Servers that do not know this request ignore it.

import { encodeToken } from "./base64.js";
import { LongPoll } from "./longpoll.js";
import { BEARER } from "./transport.js";

/** The subprotocol that asks to be told of a refusal. The server selects it only to refuse the client. @internal */
export const REFUSAL = "wingbeat.refusal";
/** The close code of a refusal that the client has asked for. @internal */
export const TOLD = 3003;

/** @internal */
export class Login {
  /** Whether the latest connection has a token. A guest cannot be renewed. */
  hasToken = false;
  /** Whether the next handshake asks in its URL, if it cannot ask with a subprotocol. */
  _asksInUrl = false;
  /** Whether the latest handshake did. Attempts with long polling may lie between two handshakes. */
  _hasAsked = false;

  /** Opens a connection. @param {import("./socket.js").Socket} socket @param {string} url @param {string} [token] */
  dial(socket, url, token) {
    const { transport } = socket;
    const params = Object(socket._connector.params);
    this.hasToken = Boolean(token || params.token);
    if (transport !== LongPoll) this._hasAsked = this._asksInUrl;
    if (token) return new transport(url, ["phoenix", BEARER + encodeToken(token), REFUSAL]);
    // Without `authToken`, the server may select no subprotocol, and a browser that has offered one then fails.
    // Params with only other names are not for the standalone server, and may be a signature of the whole URL.
    const mayGetToken = socket._canRenew() && (socket.authToken || "token" in params || !Object.keys(params).length);
    const asks = this._asksInUrl && transport !== LongPoll && (this.hasToken || mayGetToken);
    return new transport(asks ? `${url}&_wingbeat_refusal=1` : url, undefined);
  }

  /** Returns whether the end of a connection is a refusal. @param {number} code @param {boolean} hasOpened */
  handleClose(code, hasOpened) {
    // A logout and an expiry close with 1001. Of failing attempts, only every second one asks, in case a server takes
    // no further param.
    this._asksInUrl = code === TOLD || code === 1001 || (!hasOpened && !this._hasAsked);
    const isRefusedPoll = code === 1008 && !hasOpened;
    return code === TOLD || code === 4401 || code === 4403 || isRefusedPoll;
  }
}
