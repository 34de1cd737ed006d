// A transport around that of the fake server. It holds each frame back until the test releases it, so that a test can
// mount, broadcast or cut at any point of an exchange.

/** @typedef {import("../../../js/wingbeat/connection/transport.js").Transport} Transport */

export class Lag {
  /** @type {Record<"up" | "down", (() => void)[]>} */
  #held = { up: [], down: [] };

  /** @param {Transport} Inner @returns {Transport} */
  wrap(Inner) {
    const held = this.#held;
    return class extends Inner {
      /** @param {string} url */
      constructor(url) {
        super(url);
        const send = this.send.bind(this);
        this.send = (/** @type {string | ArrayBuffer} */ frame) => held.up.push(() => this.readyState === 1 && send(frame));
        /** @type {((event: any) => void) | null} */
        let onmessage = null;
        const hold = (/** @type {unknown} */ event) => held.down.push(() => this.readyState === 1 && onmessage?.(event));
        Object.defineProperty(this, "onmessage", {
          get: () => hold,
          set: (handler) => {
            onmessage = handler;
          },
        });
      }
    };
  }

  /** Lets frames pass. Those of a closed connection are lost. @param {"up" | "down"} direction @param {number} count */
  release(direction, count = Infinity) {
    for (const pass of this.#held[direction].splice(0, count)) pass();
  }
}
