// Answers the server's questions for one join.

import { whenGiven } from "../params.js";

/** @import { Channel } from "../channel.js" */
/** @import { Join } from "./join.js" */

/** @internal */
export class Questions {
  /** @type {Map<number, Channel>} the channels whose handler is running, by the id of the question */
  _open = new Map();
  _isFinishing = false;

  /** @param {Pick<Join, "topic" | "ref" | "state" | "canPush" | "handleProgress">} join */
  constructor(join) {
    this._join = join;
  }

  /** Whether a handler is running whose channel has not closed. */
  hasOpen() {
    return [...this._open.values()].some((channel) => !channel.isClosed());
  }

  /** Whether a leave or a disconnect waits in `finish`. */
  isFinishing() {
    return this._isFinishing;
  }

  /** Called at a new join, to which the earlier questions do not belong. */
  clear() {
    this._open.clear();
  }

  /**
   * Sends the result of `handler` as the answer, or its error.
   * @param {Channel} channel
   * @param {number} id
   * @param {() => unknown} handler
   */
  answer(channel, id, handler) {
    const { socket } = channel;
    const join = this._join;
    const join_ref = join.ref;
    const send = (/** @type {string} */ status, /** @type {unknown} */ response) => {
      const isJoined = join.state === "joined" || (join.state === "leaving" && this._isFinishing);
      if (!isJoined || !socket.isConnected() || join_ref !== join.ref) return;
      this._open.delete(id);
      const payload = { id, status, response };
      socket.push({ join_ref, ref: socket.makeRef(), topic: join.topic, event: "phx_answer", payload }, channel);
      join.handleProgress();
    };
    this._open.set(id, channel);
    whenGiven(
      handler,
      (response) => send("ok", response),
      (/** @type {any} */ error) => send("error", { reason: String(error?.message ?? error) }),
    );
  }

  /**
   * Holds back a leave or a disconnect until the next task of the event loop, if a handler is running. The application
   * may just have resolved the handler's promise, and that answer must be sent first.
   * @param {() => void} resume called after that wait, if there is one
   */
  finish(resume) {
    if (!this._open.size || !this._join.canPush() || this._isFinishing) return;
    this._isFinishing = true;
    setTimeout(() => {
      this._isFinishing = false;
      resume();
    }, 0);
  }
}
