// Runs in the page of `event-source.js`: opens the streams of its clients, and makes the reports of a driver.

/** @typedef {import("./script.js").Report} Report */
/** @typedef {{ topic: string, event: string, payload: any }} Envelope */

/** The broadcasts of the reference app in a plain topic, a history and a room. */
const EVENTS = ["shout", "said", "added"];

/** A call out of the page is costly, so reports wait this many milliseconds for others. */
const REPORT_DELAY = 100;

export class Streams {
  /** @type {Map<string, number>} the number of each client, by the address of its proxy */
  #numbers = new Map();
  /** @type {Map<number, (() => void)[]>} the functions that end the streams of each client */
  #stops = new Map();
  /** @type {{ number: number, report: Report }[]} */
  #unsent = [];
  #follow;
  #send;

  /**
   * @param {(url: string, token: () => Promise<string>, onEvent: (envelope: Envelope) => void) => () => void} follow
   * @param {(json: string) => void} send takes a list of reports, each with the number of its client
   */
  constructor(follow, send) {
    this.#follow = follow;
    this.#send = send;
    const onError = (/** @type {string} */ url) => this.#handleEnd(new URL(url));
    // `follow` does not tell its caller that a stream has ended, but the judge must know. The subclass only listens.
    window.EventSource = class extends EventSource {
      /** @param {string | URL} url @param {EventSourceInit} [options] */
      constructor(url, options) {
        super(url, options);
        this.addEventListener("error", () => onError(this.url));
      }
    };
  }

  /** Opens a stream for each group of topics. @param {{ number: number, address: string, groups: string[][] }} client */
  open({ number, address, groups }) {
    this.#numbers.set(address, number);
    const stops = groups.map((topics) => {
      const query = new URLSearchParams(topics.map((topic) => ["topic", topic]));
      const onEvent = (/** @type {Envelope} */ envelope) => this.#handleEvent(number, envelope);
      return this.#follow(`http://${address}/socket/sse?${query}`, async () => "unused", onEvent);
    });
    this.#stops.set(number, [...(this.#stops.get(number) ?? []), ...stops]);
  }

  /** @param {number} number */
  close(number) {
    for (const stop of this.#stops.get(number) ?? []) stop();
  }

  /** @param {number} number @param {Envelope} envelope */
  #handleEvent(number, { topic, event, payload }) {
    const report = (/** @type {Report} */ report) => this.#report(number, report);
    const { n, length, status, response, state, kept } = payload;
    if (EVENTS.includes(event)) report({ type: "message", topic, n, length });
    if (event === "phx_reply" && status === "ok") report({ type: "join", topic, items: response.items });
    if (event === "phx_reply" && status !== "ok") report({ type: "refusal", topic, reason: response.reason });
    // A topic without a history reports a gap after each reconnect. That must not excuse anything.
    if (event === "phx_history" && state === "gap" && kept !== false) report({ type: "gap", topic });
  }

  /** @param {URL} url */
  #handleEnd({ host, searchParams }) {
    const number = Number(this.#numbers.get(host));
    this.#report(number, { type: "close" });
    for (const topic of searchParams.getAll("topic")) this.#report(number, { type: "error", topic });
  }

  /** @param {number} number @param {Report} report */
  #report(number, report) {
    const flush = () => this.#send(JSON.stringify(this.#unsent.splice(0)));
    if (this.#unsent.push({ number, report }) === 1) setTimeout(flush, REPORT_DELAY);
  }
}
