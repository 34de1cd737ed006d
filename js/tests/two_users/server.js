// A mock of the standalone server, behind a link with a latency. A token is its user's name.

import { FakeTransport } from "../fake.js";

export class Server {
  latencyMs = 1;
  /** Until this time, attempts to connect fail. */
  downUntil = 0;
  /** @type {Link[]} */
  links = [];
  /** @type {object[]} the responses with which the server refuses its next renewals */
  troubles = [];
  /** @type {{event: string, by: string, as: string}[]} who has made each join and push, and whose connection carried it */
  received = [];

  /** The class for the socket's option `transport`. @returns {any} */
  transport() {
    return Link.bind(null, this);
  }

  /** The connections that the server serves. */
  open() {
    return this.links.filter((link) => link.user);
  }

  /** Sends a message to each member of a topic. Its payload names the user for whom it is meant. */
  notify() {
    for (const link of this.open()) {
      for (const topic of link.topics.keys()) link.tell(null, null, topic, "note", { to: link.user });
    }
  }

  /** Ends a topic's channels, as a change of a role does. The next join is accepted. @param {string} topic */
  revoke(topic) {
    for (const link of this.open()) {
      const joinRef = link.topics.get(topic);
      if (link.topics.delete(topic)) link.tell(joinRef, null, topic, "phx_close", { reason: "revoked" });
    }
  }

  dropAll() {
    for (const link of this.links.splice(0)) link.end(1006);
  }
}

/** One connection. Like npm `ws`, it still delivers messages while it closes. */
class Link extends FakeTransport {
  /** Empty unless the server serves this connection. */
  user = "";
  /** Whether the server has opened this connection only to refuse its token. */
  isRefused = false;
  protocol = "";
  /** @type {Map<string, string>} the ref of each topic's join */
  topics = new Map();

  /** @param {Server} server @param {string} url @param {string[]} [protocols] */
  constructor(server, url, protocols) {
    super(url, protocols);
    this.server = server;
    // The latency of a connection is constant, so that its messages stay in order.
    this.latencyMs = server.latencyMs;
    server.links.push(this);
    const bearer = protocols?.[1]?.split(".").at(-1);
    this.later(() => {
      const user = userIn(url, bearer && atob(bearer));
      const asksForRefusal = bearer || url.includes("_wingbeat_refusal=1");
      if ((!user && !asksForRefusal) || Date.now() < server.downUntil) return this.end(1006);
      if (this.readyState !== 0) return;
      this.user = user ?? "";
      this.isRefused = !user;
      if (!user && bearer) this.protocol = "wingbeat.refusal";
      this.open();
      if (!user) this.later(() => this.end(3003));
    });
  }

  /** @param {() => void} act */
  later(act) {
    setTimeout(() => this.readyState < 3 && act(), this.latencyMs);
  }

  /** @param {any[]} message */
  tell(...message) {
    this.later(() => this.say(...message));
  }

  /** @param {string} frame */
  send(frame) {
    this.later(() => this.handleMessage(JSON.parse(frame)));
  }

  close() {
    this.readyState = 2;
    this.later(() => {
      this.user = "";
      this.later(() => this.end(1000));
    });
  }

  /** @param {number} code */
  end(code) {
    this.user = "";
    if (this.readyState < 3) this.drop(code);
  }

  /** @param {any[]} message */
  handleMessage([joinRef, ref, topic, event, payload]) {
    if (!this.user) return;
    if (payload.by) this.server.received.push({ event, by: payload.by, as: this.user });
    const refusal = this.refusalOf(topic, event, payload);
    if (event === "phx_join" && !refusal) this.topics.set(topic, joinRef);
    if (event === "phx_leave") this.topics.delete(topic);
    this.tell(joinRef, ref, topic, "phx_reply", { status: refusal ? "error" : "ok", response: refusal ?? {} });
  }

  /** @param {string} topic @param {string} event @param {any} payload */
  refusalOf(topic, event, payload) {
    if (event === "reauth") {
      if (this.server.troubles.length) return this.server.troubles.shift();
      const user = userIn(payload.auth_query, payload.auth_token);
      if (!user) return { stale: "token" };
      return user === this.user ? undefined : { other_user: true };
    }
    const isForeign = topic.startsWith("inbox:") && topic !== `inbox:${this.user}`;
    return event === "phx_join" && isForeign ? { right: "join" } : undefined;
  }
}

/** @param {string} query @param {string} [authToken] */
function userIn(query, authToken) {
  const token = authToken ?? /token=(\w+)/.exec(query)?.[1];
  return token === "invalid" ? undefined : token;
}
