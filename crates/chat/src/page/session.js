// One login: its character and its token. The tab's storage keeps both for a reload, and a duplicated tab gets a copy.

import { cachedToken } from "/wingbeat.js";

const TOKEN_KEY = "wingbeat.token";
const CHARACTER_KEY = "wingbeat.character";
/**
 * The key in `localStorage` for the character IDs of the browser's last logouts. The server cannot tell a window that is
 * offline of a logout, and a restart can make it forget one before a closed tab is restored.
 */
const LOGOUTS_KEY = "wingbeat.logouts";
const MAX_LOGOUTS = 100;
/** A request that takes longer counts as failed. */
const TIMEOUT_MS = 15_000;

/** @typedef {{id: number, name: string}} Character */

/** The server has rejected a name. The message is meant for the user. */
export class Refused extends Error {}

export class Session {
  #token;

  /** @param {string} token @param {Character} character */
  constructor(token, character) {
    this.#token = token;
    this.character = character;
  }

  /** Returns the session in the tab's storage, if there is one. */
  static found() {
    const token = sessionStorage.getItem(TOKEN_KEY);
    const character = sessionStorage.getItem(CHARACTER_KEY);
    return token && character ? new Session(token, JSON.parse(character)) : null;
  }

  /** Logs in as a new character. Throws `Refused` if the server does not accept the name. @param {string} name */
  static async login(name) {
    const response = await post("/login", { name });
    const { token, character, reason } = await response.json();
    if (response.status === 422) throw new Refused(reason);
    if (!response.ok) throw new Error(`/login returned ${response.status}`);
    sessionStorage.setItem(TOKEN_KEY, token);
    sessionStorage.setItem(CHARACTER_KEY, JSON.stringify(character));
    return new Session(token, character);
  }

  /** @param {number} id */
  isMine(id) {
    return id === this.character.id;
  }

  /**
   * Returns the token function for a socket. The client calls it when it needs a new token, and retries if it fails.
   * @param {(isLogout: boolean) => void} onEnd the session has ended, by a logout or otherwise, such as by a restart
   */
  tokens(onEnd) {
    const renew = async () => {
      const response = await post("/session", { token: this.#token });
      if (response.status === 410) onEnd(true);
      return response;
    };
    return cachedToken(renew, { user: this.character.id, onLogout: () => onEnd(false) });
  }

  /** Ends the session on the server, for all of its windows. Throws if the server has not confirmed that. */
  async logout() {
    const { ok, status } = await post("/logout", { token: this.#token });
    // With 401, the session has already ended.
    if (!ok && status !== 401) throw new Error(`/logout returned ${status}`);
  }

  /** Whether any window of this browser has seen the session's logout. */
  get hasLoggedOut() {
    return readLogouts().includes(this.character.id);
  }

  /** Tells the browser's other windows of the logout, including those that are restored later. */
  recordLogout() {
    if (this.hasLoggedOut) return;
    localStorage.setItem(LOGOUTS_KEY, JSON.stringify([...readLogouts(), this.character.id].slice(-MAX_LOGOUTS)));
  }

  forget() {
    sessionStorage.removeItem(TOKEN_KEY);
    sessionStorage.removeItem(CHARACTER_KEY);
  }
}

/** @returns {number[]} */
function readLogouts() {
  return JSON.parse(localStorage.getItem(LOGOUTS_KEY) ?? "[]");
}

/** @param {string} path @param {object} body */
function post(path, body) {
  const headers = { "content-type": "application/json" };
  return fetch(path, { method: "POST", headers, body: JSON.stringify(body), signal: AbortSignal.timeout(TIMEOUT_MS) });
}
