// The fake server's side of one connection: answers the client's messages as the standalone server does.

import { decodeUtf8, encodeUtf8 } from "../wingbeat/base64.js";
import { checkPermissions, isReserved, permissionsIn } from "./rules.js";

/** @import { Link } from "./network.js" */
/** @import { Claims, Permission } from "./rules.js" */
/** @import { FakeTopic, Member } from "./topic.js" */

/**
 * @typedef {object} User
 * @property {string} sub
 * @property {object} info
 * @property {Record<string, Permission[]>} topics the permissions by pattern
 * @property {Map<string, Permission[]>} changedPermissions by topic; after a revocation, they replace those of `topics`
 */

/** @typedef {{topic: string, event: string, payload: any}} RecordedPush */
/** @typedef {RecordedPush & {joinRef: string | null, ref: string | null}} ClientMessage */
/** @typedef {{reason: string, topic?: string, right?: Permission, patterns?: string[]}} Rejection */

const MAX_PUSH_BYTES = 64 * 1024;
const MAX_STATE_BYTES = 1024;

export class Session {
  /** @type {Map<string, Member>} by topic */
  #members = new Map();
  #link;
  #user;
  #topicOf;
  #pushes;

  /** Checks a test's claims, and adds the defaults. @param {Claims} claims @returns {User} */
  static userOf(claims) {
    if (typeof claims?.sub !== "string" && typeof claims?.sub !== "number") {
      throw new TypeError(`expected claims such as { sub: "ann" }, found ${JSON.stringify(claims)}`);
    }
    const { sub, info = {}, topics = { "*": ["presence", "send"] } } = claims;
    checkPermissions(topics);
    return { sub: String(sub), info, topics, changedPermissions: new Map() };
  }

  /**
   * @param {Link} link
   * @param {User} user
   * @param {(name: string) => FakeTopic} topicOf
   * @param {RecordedPush[]} pushes gets the accepted pushes
   */
  constructor(link, user, topicOf, pushes) {
    this.#link = link;
    this.#user = user;
    this.#topicOf = topicOf;
    this.#pushes = pushes;
  }

  /** @param {string | ArrayBuffer} frame */
  handleFrame(frame) {
    const message = decode(frame);
    const { joinRef, topic, event } = message;
    const member = this.#members.get(topic);
    if (topic === "phoenix" && event !== "phx_join") return this.#answerHeartbeat(message);
    if (event === "phx_join") return this.#join(message);
    if (member && joinRef !== null && joinRef !== member.joinRef) return;
    if (event === "phx_leave") {
      this.#reply(message);
      return this.#leave(topic);
    }
    if (!member) return this.#reply({ ...message, joinRef: null }, { reason: "unmatched topic" });
    if (event === "reauth") return this.#reply(message);
    const rejection = event === "phx_presence" ? this.#setState(member, topic, message.payload) : this.#relay(member, message);
    this.#reply(message, rejection);
  }

  handleClose() {
    for (const topic of [...this.#members.keys()]) this.#leave(topic);
  }

  /** @param {ClientMessage} message */
  #answerHeartbeat({ ref, payload: question }) {
    const history = Array.from(this.#members.keys(), (topic) => this.#topicOf(topic).history).find(Boolean);
    // The fake handles each push at once, and its joins bring nothing but the presence list and the history.
    const idle = this.#members.has(question?.topic) ? true : undefined;
    const joins = question?.joins === true ? "plain" : undefined;
    const payload = { response: { at: history?.latest(), idle, joins }, status: "ok" };
    this.#link.deliver(JSON.stringify([null, ref, "phoenix", "phx_reply", payload]));
  }

  /** @param {ClientMessage} message */
  #join(message) {
    const { joinRef, topic: name, payload } = message;
    const changed = this.#user.changedPermissions.get(name);
    const permissions = permissionsIn(changed ? { [name]: changed } : this.#user.topics, name);
    if (!permissions.has("join")) {
      const reason = `missing the permission join in ${name}: none of the client's patterns matches`;
      this.#reply(message, { reason, topic: name, right: "join", patterns: Object.keys(this.#user.topics) });
      return;
    }
    const topic = this.#topicOf(name);
    const earlier = this.#members.get(name);
    if (earlier) topic.push(earlier, "phx_handover", {});
    this.#reply(message);

    const deliver = (/** @type {string} */ frame) => this.#link.deliver(frame);
    const member = { joinRef, user: this.#user.sub, permissions, deliver, revoke: () => this.#leave(name, "revoked") };
    const asksForHistory = topic.history && /[?&]phx_history=1(&|$)/.test(this.#link.url);
    if (payload?.phx_history || asksForHistory) topic.catchUp(member, payload?.phx_history ?? {});
    this.#closeChannel(name);
    if (permissions.has("presence")) {
      const isRejected = this.#setState(member, name, payload?.phx_presence);
      if (isRejected) topic.track(this, this.#user.sub, this.#user.info);
    }
    this.#members.set(name, member);
    topic.add(member);
    if (permissions.has("watch")) topic.push(member, "presence_state", topic.presences());
  }

  /** @param {string} topic @param {"revoked"} [reason] */
  #leave(topic, reason) {
    this.#closeChannel(topic, reason);
    this.#topicOf(topic).track(this, this.#user.sub, null);
  }

  /** @param {string} topic @param {"revoked"} [reason] */
  #closeChannel(topic, reason) {
    const member = this.#members.get(topic);
    if (!member) return;
    this.#members.delete(topic);
    this.#topicOf(topic).remove(member);
    member.deliver(JSON.stringify([member.joinRef, reason ? null : member.joinRef, topic, "phx_close", { reason }]));
  }

  /** @param {Member} member @param {string} topic @param {any} payload @returns {Rejection | undefined} */
  #setState(member, topic, payload) {
    if (!member.permissions.has("send")) return missing("send", topic);
    if (!member.permissions.has("presence")) return missing("presence", topic);
    const state = payload?.state ?? null;
    const bytes = encodeUtf8(JSON.stringify(state)).length;
    if (bytes > MAX_STATE_BYTES) return { reason: `expected at most ${MAX_STATE_BYTES} bytes in the presence state, found ${bytes}` };
    const { sub, info } = this.#user;
    this.#topicOf(topic).track(this, sub, state === null ? info : { ...info, phx_state: state });
    return undefined;
  }

  /** @param {Member} member @param {ClientMessage} message @returns {Rejection | undefined} */
  #relay(member, { topic, event, payload }) {
    if (!member.permissions.has("send")) return missing("send", topic);
    if (isReserved(event)) return { reason: `the event "${event}" is reserved by the protocol` };
    if (payload === undefined) return { reason: "expected JSON as the payload, found bytes" };
    const bytes = encodeUtf8(event + JSON.stringify(payload)).length;
    if (bytes > MAX_PUSH_BYTES) return { reason: `expected at most ${MAX_PUSH_BYTES} bytes in event and payload, found ${bytes}` };
    this.#pushes.push({ topic, event, payload });
    this.#topicOf(topic).relay({ from: this.#user.sub, event, payload }, member);
    return undefined;
  }

  /** @param {ClientMessage} message @param {Rejection} [rejection] */
  #reply({ joinRef, ref, topic }, rejection) {
    const payload = { response: rejection ?? {}, status: rejection ? "error" : "ok" };
    this.#link.deliver(JSON.stringify([joinRef, ref, topic, "phx_reply", payload]));
  }
}

/** @param {Permission} right @param {string} topic @returns {Rejection} */
function missing(right, topic) {
  return { reason: `missing the permission ${right} in ${topic}`, topic, right };
}

/** The payload of a binary frame is `undefined`. @param {string | ArrayBuffer} frame @returns {ClientMessage} */
function decode(frame) {
  const [joinRef, ref, topic, event, payload] = typeof frame === "string" ? JSON.parse(frame) : headerOf(new Uint8Array(frame));
  return { joinRef, ref, topic, event, payload };
}

/** Reads the four fields of a binary push, whose lengths follow the first byte. @param {Uint8Array} bytes */
function headerOf(bytes) {
  let end = 5;
  return Array.from(bytes.subarray(1, end), (length) => {
    end += length;
    return decodeUtf8(bytes.subarray(end - length, end));
  });
}
