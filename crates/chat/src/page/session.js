// The user of this page: the character, and the token that the server has issued for it.
//
// If the server rejects a token that this page got from a login, or has already connected with, the page logs in again
// with the same name. If it rejects any other token, from the URL or from an earlier visit, the user sees the login
// with the reason. After a logout, the page never logs in by itself.

const KEY = "wingbeat.token";
/** A request that takes longer counts as failed. */
const TIMEOUT_MS = 15_000;

/** @typedef {{id: number, name: string}} Character */

/** The server rejected a request. The message is meant for the user. */
export class Refused extends Error {
  /** @param {string} message @param {number} status */
  constructor(message, status) {
    super(message);
    this.status = status;
  }

  /** Whether the user has logged out, perhaps in another window. */
  get isLogout() {
    return this.status === 410;
  }
}

export class Session {
  /** @type {string | null} */
  #token;
  /** Whether the token comes from a login on this page, or has already opened a connection. */
  #proven = false;
  /**
   * Whether to check the token with the server before the next connection. Browsers do not tell a page why a WebSocket
   * handshake failed.
   */
  #suspect = true;
  /** @type {Character | null} */
  character = null;
  /** @type {Set<number>} the ids of this user's characters; each renewal of the token creates a new one */
  #ids = new Set();

  /** @param {string | null} token from the URL or from the tab's storage */
  constructor(token) {
    this.#token = token;
  }

  /** Creates a session with the token from `#token=..` in the URL, or else from the tab's storage. */
  static found() {
    const fragment = new URLSearchParams(location.hash.slice(1));
    const token = fragment.get("token");
    if (token === null) return new Session(sessionStorage.getItem(KEY));
    fragment.delete("token");
    const rest = fragment.size > 0 ? `#${fragment}` : "";
    history.replaceState(null, "", location.pathname + location.search + rest);
    return new Session(token);
  }

  get hasToken() {
    return this.#token !== null;
  }

  /** @param {number} id */
  isMine(id) {
    return this.#ids.has(id);
  }

  /**
   * Gets a token for a name. Throws `Refused` if the server does not accept the name.
   * @param {string} name
   */
  async login(name) {
    const login = await ask("/login", { name });
    this.#ids.clear();
    this.#begin(login);
  }

  /** Ends the session on the server, for all of its windows. Throws if the server has not confirmed that. */
  async logout() {
    try {
      await ask("/logout", { token: this.#token });
    } catch (error) {
      // The server does not accept the token anyway.
      if (!(error instanceof Refused && error.status === 401)) throw error;
    }
  }

  /** Returns the parameters for the next connection. Throws `Refused` if the token is invalid and not renewable. */
  async params() {
    if (this.#suspect) await this.#check();
    return { token: this.#token };
  }

  /** Called when a connection has opened, which proves that the server accepts the token. */
  handleOpen() {
    this.#proven = true;
    this.#suspect = false;
  }

  /** Called when a connection has failed. The token may be the reason, so it is checked before the next attempt. */
  handleError() {
    this.#suspect = true;
  }

  forget() {
    this.#token = null;
    this.#proven = false;
    sessionStorage.removeItem(KEY);
  }

  /** Checks the token, and renews it if possible. An answer is ignored if the user has logged out meanwhile. */
  async #check() {
    const token = this.#token;
    try {
      const { character } = await ask("/session", { token });
      if (token === this.#token) this.#accept(character);
    } catch (error) {
      if (!(error instanceof Refused && !error.isLogout && this.#proven && this.character)) throw error;
      const login = await ask("/login", { name: this.character.name });
      if (token === this.#token) this.#begin(login);
    }
  }

  /** @param {{token: string, character: Character}} login */
  #begin({ token, character }) {
    this.#token = token;
    this.#proven = true;
    this.#accept(character);
  }

  /** The server has accepted the token, so the tab stores it for a reload. @param {Character} character */
  #accept(character) {
    this.#suspect = false;
    this.character = character;
    this.#ids.add(character.id);
    sessionStorage.setItem(KEY, `${this.#token}`);
  }
}

/**
 * @param {string} path
 * @param {object} question
 */
async function ask(path, question) {
  const response = await fetch(path, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify(question),
    cache: "no-store",
    signal: AbortSignal.timeout(TIMEOUT_MS),
  });
  if (response.ok) return response.json();
  const refused = response.status >= 400 && response.status < 500 && response.status !== 429;
  if (!refused) throw new Error(`${path} answered ${response.status}`);
  const { reason } = await response.json().catch(() => ({ reason: "" }));
  throw new Refused(reason || "The server rejected the request.", response.status);
}
