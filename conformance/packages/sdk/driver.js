// Controls a program in `drivers`, which uses one of the backend packages. Commands and replies are lines of JSON, and
// commands run concurrently.

import { randomUUID } from "node:crypto";
import { EventEmitter, once } from "node:events";

import { Program } from "../../kit/program.js";
import { PATIENCE } from "../../kit/wait.js";
import { API_KEY } from "../../server/standalone/server.js";

/** Values that JSON lacks. A driver turns them into those of its language. */
export const special = {
  /** `None` in Python. */
  undefined: { $: "undefined" },
  number: (/** @type {"NaN" | "Infinity"} */ value) => ({ $: "number", value }),
  set: (/** @type {unknown[]} */ value) => ({ $: "set", value }),
  bytes: (/** @type {Buffer} */ bytes) => ({ $: "bytes", value: bytes.toString("hex") }),
  time: (/** @type {number} */ seconds) => ({ $: "time", value: seconds }),
  repeat: (/** @type {string} */ text, /** @type {number} */ count) => ({ $: "repeat", value: [text, count] }),
};

export class Driver {
  #replies = new EventEmitter().setMaxListeners(0);
  #program;

  /** @param {string[]} command @param {Record<string, string>} [variables] */
  constructor(command, variables = {}) {
    // The variables of this process could name a proxy.
    this.#program = new Program(command, { env: { PATH: process.env.PATH, ...variables } });
    this.#program.on("stdout", (line) => {
      const reply = JSON.parse(line);
      this.#replies.emit(reply.id, reply);
    });
  }

  stop() {
    return this.#program.stop();
  }

  /** @param {unknown} secret @param {unknown} user @returns {Promise<string>} */
  signToken(secret, user, options = {}) {
    return this.#send({ command: "sign", secret, user, options });
  }

  /** Creates an `Api`, whose calls have JavaScript's names. @param {unknown} url @param {object} [options] */
  async open(url, options = {}) {
    const api = randomUUID();
    await this.#send({ command: "open", api, url, key: API_KEY, timeoutMs: PATIENCE, ...options });
    return this.#calls(api);
  }

  /** Creates the package's fake, which has the calls of an `Api`. */
  async openFake() {
    const api = randomUUID();
    await this.#send({ command: "open", api, fake: true });
    return {
      ...this.#calls(api),
      /** Uses what only the fake has, such as `messages` or `fail`. @param {string} action */
      control: (action, details = {}) => this.#send({ command: "fake", api, action, ...details }),
    };
  }

  /** @param {string} api */
  #calls(api) {
    return {
      /** @param {string} name @param {unknown[]} args */
      call: (name, ...args) => this.#send({ command: "call", api, name, args }),
      /** What a log or a debugger shows of the object. */
      describe: () => this.#send({ command: "describe", api }),
      /** @param {unknown} ticket @param {{ onEnd?: "record" | "raise" }} [options] */
      stream: (ticket, options) => this.#stream("stream", api, ticket, options?.onEnd),
      /**
       * Like `stream`, but its `result` resolves as soon as the call has returned the body.
       * @param {unknown} ticket
       * @param {{ onEnd?: "record" | "raise" }} [options]
       */
      respond: (ticket, options) => this.#stream("respond", api, ticket, options?.onEnd),
    };
  }

  /**
   * Starts a stream. Its iterator blocks until it gets a step, and each step resolves when the iterator has taken it.
   * @param {"stream" | "respond"} command
   * @param {string} api
   * @param {unknown} ticket
   * @param {string} [onEnd]
   */
  #stream(command, api, ticket, onEnd) {
    const stream = randomUUID();
    const result = this.#send({ command, api, stream, ticket, onEnd });
    // The test awaits the result later.
    result.catch(() => {});
    /** @param {string} step @param {unknown} [chunk] */
    const feed = (step, chunk) => this.#send({ command: "feed", stream, step, chunk });
    return {
      result,
      yield: (/** @type {unknown} */ chunk) => feed("yield", chunk),
      /** Yields dots until the iterator is closed. */
      babble: () => feed("babble"),
      raise: (/** @type {string} */ message) => feed("raise", message),
      /** Raises `AnswerFailed`. */
      fail: (/** @type {string} */ reason) => feed("fail", reason),
      end: () => feed("end"),
      /** Ends the work as a timeout does in the language: with an `AbortError`, or a canceled task. */
      cancel: () => feed("cancel"),
      /** What has happened so far: `started` and `closed` for the iterator, and the ending that `onEnd` got. */
      log: () => this.#send({ command: "log", stream }),
      /** Reads the next chunk of `respond`'s body as text, or `null` at its end. Nothing else reads the body. */
      read: () => this.#send({ command: "read", stream }),
      /** Cancels that body, as a server does when its client leaves. */
      leave: () => this.#send({ command: "leave", stream }),
      /** The messages of the errors that `respond` has passed to `onError`. */
      errors: () => this.#send({ command: "errors", stream }),
    };
  }

  /**
   * Returns the command's value. Its error has the `kind` `wingbeat`, `argument` or `other`, the fields of a
   * `WingbeatError`, and in `report` all that a log would show.
   * @param {object} command
   * @returns {Promise<any>}
   */
  async #send(command) {
    const id = randomUUID();
    this.#program.child.stdin.write(`${JSON.stringify({ id, ...command })}\n`);
    const ended = this.#program.exited.then(() => [{ error: { message: "the driver has ended" } }]);
    const [{ value, error }] = await Promise.race([once(this.#replies, id), ended]);
    if (error) throw Object.assign(new Error(error.message), error);
    return value;
  }
}
