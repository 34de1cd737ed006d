// One topic of the fake server: its members, its history and its presence list.

/** @import { History } from "./history.js" */

/**
 * One join of a client.
 * @typedef {object} Member
 * @property {string | null} joinRef
 * @property {string} user
 * @property {Set<import("./rules.js").Permission>} permissions
 * @property {(frame: string) => void} deliver
 * @property {() => void} revoke ends the join
 */

/** @typedef {{at?: string, self?: string, last?: number}} HistoryRequest */
/** @typedef {Record<string, any> & {phx_ref: string}} Meta */

export class FakeTopic {
  /** @type {Set<Member>} */
  #members = new Set();
  /** @type {(() => void)[]} */
  #waiting = [];
  /** @type {Map<unknown, {user: string, text: string, meta: Meta}>} by the connection or user that owns the meta */
  #metas = new Map();
  #metaRefs = 0;

  /** @param {string} name @param {History | undefined} history */
  constructor(name, history) {
    this.name = name;
    this.history = history;
  }

  hasMembers() {
    return this.#members.size > 0;
  }

  /** @returns {Promise<void>} */
  whenJoined() {
    return this.hasMembers() ? Promise.resolve() : new Promise((resolve) => this.#waiting.push(resolve));
  }

  /** @param {Member} member */
  add(member) {
    this.#members.add(member);
    for (const resolve of this.#waiting.splice(0)) resolve();
  }

  /** @param {Member} member */
  remove(member) {
    this.#members.delete(member);
  }

  /** @param {string} user */
  revoke(user) {
    for (const member of this.#members) {
      if (member.user === user) member.revoke();
    }
  }

  /** Sends an event to one member. @param {Member} member @param {string} event @param {unknown} payload */
  push(member, event, payload) {
    member.deliver(JSON.stringify([member.joinRef, null, this.name, event, payload]));
  }

  /** @param {string} event @param {object} payload */
  broadcast(event, payload) {
    const frameAt = (/** @type {string | null} */ position) => JSON.stringify([null, position, this.name, event, payload]);
    const frame = this.history?.append(frameAt) ?? frameAt(null);
    for (const member of this.#members) member.deliver(frame);
  }

  /** @param {{from: string, event: string, payload: unknown}} push @param {Member} [sender] */
  relay(push, sender) {
    this.#sendUnstored("client", push, (member) => member !== sender);
  }

  /** Sends `phx_history` and the messages that it announces. @param {Member} member @param {HistoryRequest} request */
  catchUp(member, { at, self = "self", last = 0 }) {
    if (!this.history) {
      this.push(member, "phx_history", { at: "none", kept: false, missed: 0, state: at === undefined ? "new" : "gap" });
      return;
    }
    const { frames, ...start } = this.history.read(at, last);
    this.push(member, "phx_history", { ...start, missed: frames.length, self });
    for (const frame of frames) member.deliver(frame);
  }

  loseHistory() {
    if (!this.history) {
      throw new Error(`expected a topic with history, found "${this.name}": add it to the history option of FakeServer`);
    }
    const at = this.history.lose();
    for (const member of this.#members) this.push(member, "phx_history", { at, state: "gap" });
  }

  /** Sets or removes the meta of one owner. @param {unknown} owner @param {string} user @param {object | null} fields */
  track(owner, user, fields) {
    const before = this.#metas.get(owner);
    const text = JSON.stringify(fields);
    if (text === (before?.text ?? "null")) return;
    const meta = fields && { ...JSON.parse(text), phx_ref: `${++this.#metaRefs}`, phx_ref_prev: before?.meta.phx_ref };
    this.#metas.delete(owner);
    if (meta) this.#metas.set(owner, { user, text, meta });
    const listOf = (/** @type {Meta | undefined} */ changed) => (changed ? { [user]: { metas: [changed] } } : {});
    const diff = { joins: listOf(meta), leaves: listOf(before?.meta) };
    this.#sendUnstored("presence_diff", diff, (member) => member.permissions.has("watch"));
  }

  presences() {
    /** @type {Record<string, {metas: Meta[]}>} */
    const list = Object.create(null);
    for (const { user, meta } of this.#metas.values()) list[user] = { metas: [...(list[user]?.metas ?? []), meta] };
    return list;
  }

  /** @param {string} event @param {unknown} payload @param {(member: Member) => boolean} isReceiver */
  #sendUnstored(event, payload, isReceiver) {
    const frame = JSON.stringify([null, null, this.name, event, payload]);
    for (const member of this.#members) {
      if (isReceiver(member)) member.deliver(frame);
    }
  }
}
