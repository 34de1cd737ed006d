// Waits for the end of an outage with plain requests, in Firefox.
//
// After each WebSocket handshake that fails, Firefox delays the next one to that server for longer, up to a minute
// (RFC 6455 §7.2.3). A client that kept trying would be back long after the server. Other requests have no such delay.

/** How long a request may take. One that hangs proves nothing: it may have gone into a dead TCP connection. */
const REQUEST_TIMEOUT_MS = 2000;
/** A handshake is tried at least this often, in case only the requests fail. */
const MAX_PAUSE_MS = 180_000;

/** @internal */
export class Outage {
  /** @type {string | undefined} the URL for the requests; undefined in other browsers than Firefox */
  _address;
  /**
   * Whether a request has worked. Until then, a failure may be due to CORS or to the page's security policy.
   */
  _isReadable = false;
  /** When the latest handshake began, by `Date.now`, unless it has succeeded. */
  _triedAt = -Infinity;

  /** Called before each WebSocket handshake. @param {string} url of the WebSocket */
  handleDial(url) {
    this._triedAt = Date.now();
    if (!globalThis.navigator?.userAgent?.includes("Firefox/")) return;
    const address = addressOf(url);
    if (address !== this._address) this._isReadable = false;
    this._address = address;
  }

  /** Called when a connection has opened. Finds out whether requests work while the server is up. */
  handleOpen() {
    this._triedAt = -Infinity;
    if (this._address && !this._isReadable) this._isDown();
  }

  /**
   * Whether the server is known to be down, so that a handshake would only fail. Asks it after a failed handshake.
   * @param {string} url of the next WebSocket; the application may have chosen another server
   */
  lasts(url) {
    const isSameServer = this._address && this._address === addressOf(url);
    return isSameServer && Date.now() - this._triedAt < MAX_PAUSE_MS ? this._isDown() : false;
  }

  /** Sends one request, and returns whether it shows that the server is down. */
  async _isDown() {
    try {
      const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
      const { status } = await fetch(String(this._address), { cache: "no-store", signal });
      this._isReadable ||= status < 500;
      return this._isReadable && status >= 500;
    } catch (error) {
      // `fetch` reports a network error as a `TypeError`. A timeout is another kind of error.
      return this._isReadable && error instanceof TypeError;
    }
  }
}

/** The address for the requests. @param {string} url of the WebSocket */
function addressOf(url) {
  const folder = new URL(".", url.replace(/^ws/, "http"));
  // On the page's origin, a proxy may send only the socket's path to the server, and its 404 will do. From another
  // origin, the page can read only a response that allows it to, such as the client's module.
  return folder.origin === globalThis.location?.origin ? folder.href : `${folder.origin}/wingbeat.js`;
}
