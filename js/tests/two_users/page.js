// A page whose one socket outlives its users, as "Change the user without a page load" in the manual describes it.

import { Socket } from "../../wingbeat.js";

/** @import { Channel } from "../../wingbeat.js" */
/** @import { Schedule } from "./schedule.js" */

/** A push has its timeout of 10 s twice: while it waits for the join, and after it is sent. */
const MAX_WAIT_MS = 20_000;

const sleep = (/** @type {number} */ ms) => new Promise((resolve) => setTimeout(resolve, ms));

export class Page {
  /** @type {{user: string, isReady: boolean} | undefined} the page joins and pushes only when its login is ready */
  login;
  /** Whether the page has called `disconnect`, and not yet `connect`. */
  isDisconnected = false;
  /** @type {Map<string, Channel>} the user's channels */
  channels = new Map();
  /** @type {string[]} how the backend answers its next requests for a token */
  mishaps = [];
  /** @type {string | undefined} */
  cached;
  /** @type {string[]} the promises that have not settled in time */
  unsettled = [];
  /** @type {string[]} the messages that were meant for another user than the present one */
  foreign = [];
  /** Whether `renewed` has resolved on a connection that the server refuses. */
  isMisled = false;
  /** Whether the backend has given no token or an invalid one. Only that excuses a final refusal. */
  hasBadBackend = false;

  /** @param {Schedule} schedule @param {any} transport */
  constructor({ option, hasCache }, transport) {
    this.hasCache = hasCache;
    const authToken = async (skipCache = false) => {
      if (skipCache || !hasCache || !this.cached) this.cached = await this.fetchToken();
      return this.cached;
    };
    const params = async (skipCache = false) => ({ token: await authToken(skipCache) });
    this.socket = new Socket("ws://server/socket", { transport, ...(option === "params" ? { params } : { authToken }) });
    this.socket.onMessage(({ topic, payload }) => {
      const { login } = this;
      if (payload.to && login?.isReady && payload.to !== login.user) this.foreign.push(`${topic} of ${payload.to}`);
    });
  }

  /** The backend takes the user from the cookie with which the request began. */
  async fetchToken() {
    const user = this.login?.user;
    const mishap = this.mishaps.shift();
    if (mishap === "hangs") await new Promise(() => {});
    await sleep(Number(mishap) || 1);
    if (!user || mishap === "fails") throw new Error("the backend gives no token");
    if (mishap !== "forgets" && mishap !== "missigns") return user;
    this.hasBadBackend = true;
    return mishap === "missigns" ? "invalid" : undefined;
  }

  /** @param {string} name @param {Promise<unknown>} promise */
  watch(name, promise) {
    // The timeout of a `reauth` starts again with each further call of the token function.
    const limitMs = name === "reauth" ? 30 * MAX_WAIT_MS : MAX_WAIT_MS;
    const timer = setTimeout(() => this.unsettled.push(name), limitMs + 1);
    const settle = () => clearTimeout(timer);
    promise.then(settle, settle);
    return promise;
  }

  /** @param {string} user @param {boolean} [disconnectsLate] whether to disconnect between `reauth` and `connect` */
  async logIn(user, disconnectsLate = false) {
    if (this.login) return;
    const login = { user, isReady: this.isDisconnected || disconnectsLate };
    this.login = login;
    // A new connection calls the function anyway, so without a cache, `connect` must be enough.
    if (this.hasCache || !this.isDisconnected) this.watch("reauth", this.socket.reauth());
    if (disconnectsLate) this.disconnect();
    this.connect();
    while (this.login === login && !login.isReady) {
      try {
        await this.watch("renewed", this.socket.renewed());
        login.isReady = true;
        this.isMisled ||= Object(this.socket.conn).isRefused === true;
      } catch (error) {
        if (!/refused/.test(String(error))) continue;
        // After a final refusal, the user tries again.
        if (!this.hasBadBackend) return;
        await sleep(1000);
        if (this.login === login) this.watch("reauth", this.socket.reauth());
      }
    }
  }

  /** @param {boolean} disconnects */
  logOut(disconnects) {
    this.login = undefined;
    for (const name of [...this.channels.keys()]) this.leave(name);
    if (disconnects) this.disconnect();
  }

  connect() {
    this.isDisconnected = false;
    this.socket.connect();
  }

  disconnect() {
    this.isDisconnected = true;
    this.watch("disconnect", new Promise((resolve) => this.socket.disconnect(() => resolve(null))));
  }

  /** Returns the user's channel, and joins it if necessary. The params of `doc` take a while. @param {string} name */
  join(name) {
    if (!this.login?.isReady || this.channels.has(name)) return this.channels.get(name);
    const by = this.login.user;
    const topic = name === "inbox" ? `inbox:${by}` : name;
    const channel = this.socket.channel(topic, name === "doc" ? () => sleep(500).then(() => ({ by })) : { by });
    this.channels.set(name, channel);
    this.watch("join", channel.join().answer());
    return channel;
  }

  /** Joins a public topic, which the page keeps from one user to the next. */
  listen() {
    if (!this.socket.channels.some(({ topic }) => topic === "news")) this.socket.channel("news").join();
  }

  /** @param {string} name */
  leave(name) {
    const channel = this.channels.get(name);
    this.channels.delete(name);
    if (channel) this.watch("leave", channel.leave().answer());
  }

  /** Pushes, and tries once more after a timeout. @param {string} name */
  push(name, event = "say") {
    const push = this.join(name)?.push(event, { by: this.login?.user });
    if (push) this.watch("push", push.answer()).catch(({ status }) => status === "timeout" && push.resend(10_000));
  }
}
