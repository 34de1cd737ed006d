// Takes one attempt through the life of an answer: the first check, its chunks, `onEnd` and the last piece. It reads
// and sends independently, so an outage never stops the iterator, and an iterator that blocks never stops the
// keep-alive pieces.

import { WingbeatError } from "./error.js";
import { publicError } from "./failure.js";
import { failureReason, newId } from "./lifecycle.js";
import { within } from "./pause.js";
import { Pieces } from "./pieces.js";
import { openSource } from "./source.js";

/** A new answer needs the state only to pick its IDs, so it goes on without the state after this long. */
const FIRST_CHECK_MS = 250;

/** The check before `onEnd` holds up no text, and keeps a worker that was frozen from storing over its retry. */
const LAST_CHECK_MS = 1000;

/** How long an interrupted iterator may take to end. An SDK reports its partial message in this time. */
const GRACE_MS = 1000;

/** @typedef {import("./lifecycle.js").Ending} Ending */
/** @typedef {import("./lifecycle.js").State} State */
/** @typedef {import("./piece_sender.js").Stream} Stream */
/** @typedef {(ending: Ending) => unknown} OnEnd */
/**
 * @typedef {object} Carriers
 * @property {import("./piece_sender.js").PieceSender} sender
 * @property {import("./poller.js").Poller} poller
 * @property {() => string} random returns hex digits
 * @property {number} timeoutMs
 */

export class Relay {
  #target;
  #carriers;
  #pieces = new Pieces();
  #answer;
  #attempt = "";
  /** @type {Ending | undefined} the iterator has to quit once this is set */
  #ending;
  /** Aborted when something other than the iterator sets the ending. */
  #interruption = new AbortController();
  /** @type {import("./source.js").Source | undefined} */
  #source;
  #isSourceClosed = false;
  #isReplaced = false;
  #hadState = false;
  #wasClosed = false;

  /** @param {import("./requests.js").Target} target @param {Carriers} carriers */
  constructor(target, carriers) {
    this.topic = target.topic;
    this.#answer = target.answer ?? "";
    this.#target = target;
    this.#carriers = carriers;
  }

  /**
   * Runs a job's attempt, unless the state shows that nobody needs it. Returns when the last piece is sent. Throws the
   * error of `onEnd` or of the iterator, or else a `WingbeatError`.
   * @param {unknown} chunks
   * @param {OnEnd} [onEnd]
   * @returns {Promise<Ending>}
   */
  async run(chunks, onEnd) {
    const { sender, poller, timeoutMs } = this.#carriers;
    // A queue may deliver a job again after it has succeeded, and only the state shows that.
    const state = await this.#readFirstState(this.#target.answer ? timeoutMs : FIRST_CHECK_MS);
    this.#pickIds(state);
    const needless = this.#finalEnding(state);
    if (needless) {
      if (typeof chunks !== "function") await within(GRACE_MS, openSource(chunks).close());
      return needless;
    }
    const stream = sender.open(this.topic, this.#pieces);
    poller.watch(this);
    const thrown = await this.#catch(this.#readUntilInterrupted(chunks, stream));
    if (onEnd) this.handleState(await within(LAST_CHECK_MS, poller.read(this.topic)));
    poller.unwatch(this);
    const unstored = await this.#catch(this.#reportEnding(onEnd));
    return this.#finish(stream, unstored ?? thrown);
  }

  /**
   * Like `run`, but also writes the text to the body of a response, which waits for no check of the state.
   * @param {unknown} chunks
   * @param {import("../stream/body.js").Body} body
   * @param {OnEnd} [onEnd]
   * @returns {Promise<Ending>}
   */
  async respond(chunks, body, onEnd) {
    const { sender, poller } = this.#carriers;
    this.#pieces.onText = (text) => {
      if (body.isFull) body.abort(new Error("The answer was cut off, because the client didn't read it."));
      else body.write(text);
    };
    const stream = sender.open(this.topic, this.#pieces);
    const reading = this.#catch(this.#readUntilInterrupted(chunks, stream));
    const started = this.#startMirror(stream);
    const thrown = await reading;
    poller.unwatch(this);
    const unstored = await this.#catch(this.#reportEnding(onEnd));

    const finished = started.then(() => this.#finish(stream, unstored ?? thrown));
    // Nothing delays the fake, so a test that has read the body can find all pieces.
    if (!sender.isPaced) await Promise.allSettled([finished]);
    if (unstored) body.fail(new Error("The answer couldn't be saved."));
    else body.close();
    return finished;
  }

  /**
   * Only proof ends an attempt. A missing or lower state may come from a node that has restarted or lags.
   * @param {State | null | undefined} state
   */
  handleState(state) {
    // A Stop needs the answer's ID, which the next piece restores.
    if (this.#hadState && !state) this.#pieces.hurryKeepAlive();
    this.#hadState = Boolean(state);
    if (!state || state.answer < this.#answer) return;
    if (state.answer > this.#answer) {
      if (!this.#ending) this.#interrupt({ end: "stopped", reason: "superseded" });
    } else if (state.attempt > this.#attempt || (state.end === "ok" && state.attempt !== this.#attempt)) {
      this.#isReplaced = true;
      // `stopped` would count as a Stop of the whole answer on a node that has not seen the other attempt.
      this.#interrupt({ end: "failed", reason: "superseded" });
    } else if (state.end === "stopped") {
      this.#interrupt({ end: "stopped", reason: state.reason });
    }
  }

  /**
   * Handles a Stop from this process. Returns whether the Stop's answer has ended here for good.
   * @param {import("./requests.js").Target} target
   * @param {string} reason
   */
  handleStop({ topic, answer }, reason) {
    if (topic !== this.topic || (answer && answer !== this.#answer)) return false;
    if (!this.#ending) this.#interrupt({ end: "stopped", reason });
    return this.#ending?.end !== "failed";
  }

  handleClose() {
    if (this.#ending) return;
    this.#wasClosed = true;
    this.#interrupt({ end: "failed", reason: "cancelled" });
  }

  /**
   * Returns `undefined` if the state can't be read in time, or before an interruption. The polls repeat a failed read.
   * @param {number} waitMs
   * @returns {Promise<State | null | undefined>}
   */
  #readFirstState(waitMs) {
    const { poller } = this.#carriers;
    return new Promise((resolve) => {
      /** @param {State | null} [state] */
      const handleState = (state) => {
        clearTimeout(timer);
        poller.unwatch(watcher);
        resolve(state);
      };
      const timer = setTimeout(handleState, waitMs);
      const watcher = { topic: this.topic, handleState };
      this.#interruption.signal.addEventListener("abort", () => handleState());
      poller.watch(watcher);
      poller.read(this.topic).then((state) => {
        if (state !== undefined) handleState(state);
      });
    });
  }

  /** @param {State | null | undefined} state */
  #pickIds(state) {
    const { random } = this.#carriers;
    this.#answer ||= newId(state?.answer ?? "", random());
    this.#attempt = newId(state?.answer === this.#answer ? state.attempt : "", random());
    this.#pieces.start(this.#answer, this.#attempt, this.#target.continues);
  }

  /**
   * Returns the answer's ending if no attempt can change it anymore.
   * @param {State | null | undefined} state
   * @returns {Ending | undefined}
   */
  #finalEnding(state) {
    if (this.#ending?.end === "stopped") return this.#ending;
    if (!state || state.answer < this.#answer) return undefined;
    if (state.answer > this.#answer) return { end: "stopped", reason: "superseded" };
    return state.end === "ok" || state.end === "stopped" ? { end: state.end, reason: state.reason } : undefined;
  }

  /** The pieces of a response wait for the first check, which their IDs depend on. @param {Stream} stream */
  async #startMirror(stream) {
    const { sender, poller } = this.#carriers;
    const state = await this.#readFirstState(FIRST_CHECK_MS);
    this.#pickIds(state);
    sender.hurry(stream);
    if (this.#ending) return;
    poller.watch(this);
    this.handleState(state);
  }

  /** @param {Stream} stream @param {{ error: unknown } | undefined} thrown */
  async #finish(stream, thrown) {
    const ending = /** @type {Ending} */ (this.#ending);
    const unsent = await this.#carriers.sender.finish(stream, ending);
    if (thrown) throw thrown.error;
    if (this.#wasClosed) {
      const details = { code: "connection", maybeDone: stream.maybeDone };
      throw new WingbeatError("the Api was closed before the answer ended", details);
    }
    if (unsent) throw publicError(unsent, stream);
    return ending;
  }

  /** @param {Ending} ending */
  #interrupt(ending) {
    const wasReading = !this.#ending;
    this.#ending = ending;
    if (wasReading) this.#interruption.abort();
  }

  /** @param {unknown} chunks @param {Stream} stream */
  async #readUntilInterrupted(chunks, stream) {
    const { signal } = this.#interruption;
    const takesSignal = typeof chunks === "function";
    if (signal.aborted) return takesSignal ? undefined : within(GRACE_MS, openSource(chunks).close());
    const interrupted = new Promise((resolve) => signal.addEventListener("abort", resolve));
    const reading = this.#read(chunks, stream);
    await Promise.race([reading, interrupted]);
    if (!signal.aborted) return undefined;
    // A source that has got the signal ends by itself.
    await within(GRACE_MS, Promise.all([reading, takesSignal ? undefined : this.#closeSource()]));
    this.#closeSource();
    return undefined;
  }

  /** @param {unknown} chunks @param {Stream} stream */
  async #read(chunks, stream) {
    const { signal } = this.#interruption;
    try {
      const source = openSource(typeof chunks === "function" ? await chunks(signal) : chunks);
      this.#source = source;
      if (this.#isSourceClosed) await source.close();
      while (!this.#isSourceClosed) {
        const { done, value } = await source.next();
        if (done) break;
        const room = this.#carriers.sender.write(stream, value);
        if (room) await room;
      }
      this.#ending ??= { end: "ok", reason: null };
    } catch (error) {
      // Each SDK has an error of its own for an abort.
      if (signal.aborted) return;
      this.#handleError(error);
      await within(GRACE_MS, this.#closeSource());
      throw error;
    }
  }

  async #closeSource() {
    if (this.#isSourceClosed) return;
    this.#isSourceClosed = true;
    await this.#source?.close();
  }

  /** @param {OnEnd} [onEnd] */
  async #reportEnding(onEnd) {
    if (!this.#isReplaced) await onEnd?.({ .../** @type {Ending} */ (this.#ending) });
  }

  /** Returns the error in an object, because `undefined` can be thrown, too. @param {Promise<unknown>} step */
  async #catch(step) {
    try {
      await step;
      return undefined;
    } catch (error) {
      this.#handleError(error);
      return { error };
    }
  }

  /** The iterator or `onEnd` has thrown. An answer that could not be stored is not complete. @param {unknown} error */
  #handleError(error) {
    if (!this.#ending || this.#ending.end === "ok") this.#ending = { end: "failed", reason: failureReason(error) };
  }
}
