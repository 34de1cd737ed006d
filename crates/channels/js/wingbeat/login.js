// Tells a refused token from an outage, and decides when the application must skip its cache of tokens.
//
// A browser hides the status of a failed handshake. So the client asks the server to accept the WebSocket, and to close
// it at once with the code `TOLD`. Servers that do not know this request ignore it.

import { encodeToken } from "./base64.js";
import { BEARER } from "./transport.js";

/** @import { Params } from "./params.js" */
/** @import { Closed, Transport } from "./transport.js" */

/** The subprotocol that asks to be told of a refusal. The server selects it only to refuse the client. @internal */
export const REFUSAL = "wingbeat.refusal";
/** The close code of a refusal that the client has asked for. @internal */
export const TOLD = 3003;

/**
 * A refusal is final if the server also refuses a token that was fetched this long after the first refusal. An earlier
 * token proves nothing, because a revocation covers the rest of its second.
 */
const FINAL_AFTER_MS = 1500;
/** After a final refusal, the application skips its cache only this often, to spare the issuer of its tokens. @internal */
export const SKIP_INTERVAL_MS = 30_000;

/** @internal */
export class Login {
  /** Whether the next call of the application's functions must skip the cache. */
  isStale = false;
  /** Whether the latest connection has a token. A guest cannot be renewed. */
  hasToken = false;
  /** When the latest call began that has skipped the cache and returned a token, by `Date.now`. */
  skippedAt = -Infinity;
  /** When the present series of refusals began. */
  _refusedAt = Infinity;
  /** Whether the next handshake asks in its URL, if it cannot ask with a subprotocol. */
  _asksInUrl = false;
  /** Whether the latest handshake did. Attempts with long polling may lie between two handshakes. */
  _hasAsked = false;

  /**
   * Opens a connection with the credentials.
   * @param {Transport} transport
   * @param {string} url
   * @param {Params | undefined} params
   * @param {string | undefined} token
   */
  dial(transport, url, params, token) {
    const isWebSocket = "protocol" in Object(transport.prototype);
    this.hasToken = Boolean(token || params?.token);
    if (isWebSocket) this._hasAsked = this._asksInUrl;
    if (token) return new transport(url, ["phoenix", BEARER + encodeToken(token), ...(isWebSocket ? [REFUSAL] : [])]);
    // Without `authToken`, the server may select no subprotocol, and a browser that has offered one then fails.
    return new transport(isWebSocket && params?.token && this._asksInUrl ? `${url}&_wingbeat_refusal=1` : url, undefined);
  }

  /**
   * Called when a connection or an attempt has ended.
   * @param {Closed | undefined} closed
   * @param {boolean} hasOpened
   * @param {boolean} isTemporary whether the server has named a time to try again
   * @returns {"refused" | "final" | undefined} undefined if this end is no refusal
   */
  handleClose(closed, hasOpened, isTemporary) {
    const code = closed?.code;
    // A logout and an expiry close with 1001. Of failing attempts, only every second one asks, in case a server takes
    // no further param.
    this._asksInUrl = code === TOLD || code === 1001 || (!hasOpened && !this._hasAsked);
    const isRefusedPoll = code === 1008 && !hasOpened;
    if (code !== TOLD && code !== 4401 && code !== 4403 && !isRefusedPoll) {
      if (hasOpened) this.reset();
      return;
    }
    this._refusedAt = Math.min(this._refusedAt, Date.now());
    const isFresh = this.skippedAt - this._refusedAt >= FINAL_AFTER_MS && Date.now() - this.skippedAt < SKIP_INTERVAL_MS;
    const isFinal = isFresh && !isTemporary;
    this.isStale ||= !isFinal;
    return isFinal ? "final" : "refused";
  }

  /** Ends a series of refusals. */
  reset() {
    this._refusedAt = Infinity;
  }
}
