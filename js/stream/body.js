// The body of an answer's response.

/** How much of an answer may wait for a page that does not read it. */
export const MAX_UNREAD_BYTES = 16 * 1024 * 1024;

export class Body {
  #encoder = new TextEncoder();
  /** @type {ReadableStreamDefaultController<Uint8Array> | undefined} */
  #controller;
  /** @type {Error | undefined} follows the text that is still unread */
  #error;

  /** @param {() => void} onCancel */
  constructor(onCancel) {
    /** @type {ReadableStream<Uint8Array>} */
    this.stream = new ReadableStream(
      {
        start: (controller) => {
          this.#controller = controller;
        },
        pull: () => this.#failIfRead(),
        cancel: onCancel,
      },
      { highWaterMark: MAX_UNREAD_BYTES, size: (bytes) => bytes.length },
    );
  }

  get isFull() {
    return Number(this.#controller?.desiredSize) <= 0;
  }

  /** @param {string} text */
  write(text) {
    this.#controller?.enqueue(this.#encoder.encode(text));
  }

  close() {
    this.#controller?.close();
  }

  /** Fails once the page has read the text so far, because the error of a stream discards its queue. @param {Error} error */
  fail(error) {
    this.#error = error;
    this.#failIfRead();
  }

  /** Fails at once. @param {unknown} error */
  abort(error) {
    this.#controller?.error(error);
  }

  #failIfRead() {
    if (this.#error && this.#controller?.desiredSize === MAX_UNREAD_BYTES) this.abort(this.#error);
  }
}
