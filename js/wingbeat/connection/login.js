// Tells a refused token from an outage.
//
// A browser hides the status of a failed handshake. So the client asks the server to accept the WebSocket, and to close
// it at once with the code `TOLD` if it refuses the token. Servers that do not know this request ignore it.
//
// A client with an `authToken` asks with the subprotocol `REFUSAL`. Any other client asks with a param in the URL, and
// only when a refusal is likely.

import { encodeToken } from "../base64.js";
import { LongPoll } from "./longpoll.js";
import { BEARER } from "./transport.js";

/** The subprotocol that asks to be told of a refusal. The server selects it only to refuse the client. @internal */
export const REFUSAL = "wingbeat.refusal";
/** The close code of a refusal that the client has asked for. @internal */
export const TOLD = 3003;

/** @internal */
export class Login {
  /** Whether the latest connection has asked in its URL. Then it opens even if the server refuses its token. */
  mayOpenToRefuse = false;
  /** Whether the next handshake asks in its URL, if it cannot ask with a subprotocol. */
  _asksInUrl = false;
  /** The value of `_asksInUrl` at the latest handshake. Attempts with long polling may lie between two handshakes. */
  _hasAsked = false;

  /**
   * Opens a connection.
   * @param {import("./transport.js").Transport} transport
   * @param {string} url
   * @param {import("../token/socket_token.js").Credentials} credentials
   * @param {{canRenew: boolean, hasAuthToken: boolean}} source whether the credentials come from a function, and whether
   *   the socket has the `authToken` option
   */
  dial(transport, url, credentials, { canRenew, hasAuthToken }) {
    const token = credentials.authToken;
    const params = Object(credentials.params);
    if (transport !== LongPoll) this._hasAsked = this._asksInUrl;
    this.mayOpenToRefuse = false;
    if (token) return new transport(url, ["phoenix", BEARER + encodeToken(token), REFUSAL]);

    // Without `authToken`, ask in the URL: the server may select no subprotocol, and a browser that has offered one then
    // fails. But leave the URL alone if it has params and none is `token`. Such params are not meant for the standalone
    // server, and may include a signature of the whole URL.
    const mayGetToken = canRenew && (hasAuthToken || "token" in params || !Object.keys(params).length);
    const asks = this._asksInUrl && transport !== LongPoll && (params.token || mayGetToken);
    this.mayOpenToRefuse = Boolean(asks);
    return new transport(asks ? `${url}&_wingbeat_refusal=1` : url, undefined);
  }

  /** Returns whether the end of a connection is a refusal. @param {number} code @param {boolean} hasOpened */
  handleClose(code, hasOpened) {
    // Ask next time if a refusal is likely: after a refusal, and after the code 1001, with which a logout or an expiry
    // closes. While attempts fail, only every second one asks, in case the server rejects the additional param.
    this._asksInUrl = code === TOLD || code === 1001 || (!hasOpened && !this._hasAsked);
    const isRefusedPoll = code === 1008 && !hasOpened;
    return code === TOLD || code === 4401 || code === 4403 || isRefusedPoll;
  }
}
