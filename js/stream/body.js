// The body of an answer's response, in a page or in a backend. Once it has ended, it ignores further text and endings.

export class Body {
  #encoder = new TextEncoder();
  /** @type {ReadableStreamDefaultController<Uint8Array> | undefined} unset once the stream has ended */
  #controller;
  /** @type {Error | undefined} follows the text that is still unread */
  #error;
  #maxUnreadBytes;

  /** @param {number} maxUnreadBytes @param {() => void} [onCancel] */
  constructor(maxUnreadBytes, onCancel) {
    this.#maxUnreadBytes = maxUnreadBytes;
    /** @type {ReadableStream<Uint8Array>} */
    this.stream = new ReadableStream(
      {
        start: (controller) => {
          this.#controller = controller;
        },
        pull: () => this.#failIfRead(),
        cancel: () => {
          this.#controller = undefined;
          onCancel?.();
        },
      },
      { highWaterMark: maxUnreadBytes, size: (bytes) => bytes.length },
    );
  }

  get isFull() {
    return Number(this.#controller?.desiredSize) <= 0;
  }

  /** @param {string} text */
  write(text) {
    if (!this.#error) this.#controller?.enqueue(this.#encoder.encode(text));
  }

  close() {
    this.#controller?.close();
    this.#controller = undefined;
  }

  /** Fails once the text so far is read, because the error of a stream discards its queue. @param {Error} error */
  fail(error) {
    this.#error = error;
    this.#failIfRead();
  }

  /** Fails at once. @param {unknown} error */
  abort(error) {
    this.#controller?.error(error);
    this.#controller = undefined;
  }

  #failIfRead() {
    if (this.#error && this.#controller?.desiredSize === this.#maxUnreadBytes) this.abort(this.#error);
  }
}
