// The pushes of one join that have no reply yet: those that wait to be sent, and those that are sent.

import { isControl } from "../push.js";

/** @import { Push } from "../push.js" */
/** @import { Join } from "./join.js" */
/** @import { JoinContext } from "./joins.js" */

/** @internal */
export class Outbox {
  /** @type {Push[]} pushes that wait until the topic is joined, possibly followed by a leave */
  _buffer = [];
  /** @type {Map<string | null, {push: Push, halfTime: ReturnType<typeof setTimeout>}>} the sent pushes, by ref */
  _sent = new Map();
  /**
   * Whether a push was rejected because the connection's buffer was full. Later pushes may depend on that one, so they
   * are rejected too, until the next join.
   */
  _isFull = false;

  /** @param {Pick<Join, "topic" | "ref" | "state" | "canPush" | "holdsPushes" | "handleProgress">} join @param {JoinContext} context */
  constructor(join, context) {
    this._join = join;
    this._context = context;
  }

  /** The number of the socket's present user. */
  get user() {
    return this._context.token.user;
  }

  /** The sent push with this ref. @param {string | null} ref */
  find(ref) {
    return this._sent.get(ref)?.push;
  }

  all() {
    return [...this._sentPushes(), ...this._buffer];
  }

  buffered() {
    return [...this._buffer];
  }

  /** The sent pushes, without joins and leaves. */
  unanswered() {
    return this._sentPushes().filter(({ event }) => event !== "phx_join" && event !== "phx_leave");
  }

  /** Whether a push was rejected for a full buffer, and all earlier ones have ended. Only a new join ends that state. */
  isStuck() {
    return this._isFull && this.all().length === 0;
  }

  handleRejoin() {
    this._isFull = false;
  }

  /** Sends or buffers a push of the application, or fails it. @param {Push} push */
  add(push) {
    const join = this._join;
    const { channel } = push;
    if (push.isOfFormerUser()) push.fail("user_changed");
    else if (channel.isClosed() || channel.isLeaving()) push.fail("channel_closed");
    else if (join.canPush() && (!join.holdsPushes() || isControl(push.event))) push.send();
    // A joined channel must not lose a burst because another one joins, so only the timeouts limit its held pushes.
    else if (channel.canPush() || this._bufferedBy(push) < this._context.socket.maxBufferedPushes) this.buffer(push);
    else push.fail("buffer_full");
  }

  /** @param {Push} push is sent by the next `flush` */
  buffer(push) {
    this._buffer.push(push);
  }

  /** Sends the buffered pushes. */
  flush() {
    for (const push of this.buffered()) {
      // The callback of a push that fails may have sent or ended later pushes.
      if (push.ref || push.received) continue;
      push.restart(push.timeout);
      push.send();
    }
  }

  /** Moves the buffered pushes to the outbox of another join. @param {Outbox} other */
  moveTo(other) {
    for (const push of this._buffer.splice(0)) other.buffer(push);
  }

  /** Sends a push with a new ref. @param {Push} push */
  send(push) {
    const { socket, heartbeat } = this._context;
    const { event, payload } = push;
    const ref = socket.makeRef();
    push.ref = ref;
    this._sent.set(ref, { push, halfTime: setTimeout(() => heartbeat.confirm(ref), push.timeout / 2) });
    try {
      const message = { join_ref: event === "phx_join" ? ref : this._join.ref, ref, topic: this._join.topic, event, payload };
      const isRejected = this._isFull && !isControl(event);
      // Only `false` means a full buffer: an application may wrap `socket.push` in a function that returns nothing.
      if (!isRejected && socket.push(message, push.channel) !== false) return;
      this._isFull = true;
      push.fail("buffer_full");
    } catch (error) {
      push.fail("cannot_encode", { error });
    }
  }

  /** Stops tracking a push, because it has its reply or was canceled. @param {Push} push */
  forget(push) {
    clearTimeout(this._sent.get(push.ref)?.halfTime);
    this._sent.delete(push.ref);
    this._buffer = this._buffer.filter((buffered) => buffered.id !== push.id);
  }

  /** Called when a push has got its reply, failed or timed out, and its callbacks have run. */
  handleSettled() {
    this._join.handleProgress();
  }

  /** Ends all pushes but the leaves, because the join has ended for good. */
  close() {
    for (const push of this.unanswered()) push.giveUp();
    for (const push of this.all()) {
      if (push.event !== "phx_leave") push.fail("channel_closed");
    }
  }

  _sentPushes() {
    return [...this._sent.values()].map(({ push }) => push);
  }

  /** How many pushes of this push's channel are buffered. @param {Push} push */
  _bufferedBy({ channel }) {
    return this._buffer.filter((buffered) => buffered.channel.member.id === channel.member.id).length;
  }
}
