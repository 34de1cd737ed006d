// Connections in memory, with the interface of a WebSocket. Their events wait in one queue, which runs in a microtask or
// when the test calls the fake server. So a client never gets an event while it sends, and no timer is needed.

const CONNECTING = 0;
const OPEN = 1;
const CLOSING = 2;
const CLOSED = 3;

/**
 * The server's side of a connection.
 * @typedef {{handleFrame: (frame: string | ArrayBuffer) => void, handleClose: () => void}} Peer
 */

export class Network {
  /** @type {(() => void)[]} */
  #queue = [];
  #isFlushing = false;
  #isCut = false;
  /** @type {Set<Link>} the links that have not closed */
  links = new Set();

  /**
   * Returns a class for the `transport` option.
   * @param {(link: Link) => Peer} accept
   * @returns {new (url: string) => Link}
   */
  transport(accept) {
    const network = this;
    return class extends Link {
      /** @param {string} url */
      constructor(url) {
        super(url, network, accept);
        network.links.add(this);
        network.#admit(this);
      }
    };
  }

  /** @param {() => void} event */
  enqueue(event) {
    if (this.#queue.push(event) === 1) Promise.resolve().then(() => this.flush());
  }

  /** Runs all waiting events, and those that they cause. */
  flush() {
    // A handler of the page may call the fake server. The running loop then delivers those events, in order.
    if (this.#isFlushing) return;
    this.#isFlushing = true;
    try {
      while (this.#queue.length > 0) this.#queue.shift()?.();
    } finally {
      this.#isFlushing = false;
    }
  }

  /** Closes the open links. New ones stay in the state "connecting" until `restore`. */
  cut() {
    this.flush();
    this.#isCut = true;
    for (const link of this.links) {
      if (link.readyState === OPEN) this.enqueue(() => link.end(1006, ""));
    }
    this.flush();
  }

  restore() {
    this.#isCut = false;
    for (const link of this.links) this.#admit(link);
    this.flush();
  }

  /** @param {Link} link */
  #admit(link) {
    this.enqueue(() => {
      if (!this.#isCut && link.readyState === CONNECTING) link.open();
    });
  }
}

export class Link {
  readyState = CONNECTING;
  bufferedAmount = 0;
  protocol = "";
  binaryType = "arraybuffer";
  /** @type {((event: any) => any) | null} */ onopen = null;
  /** @type {((event: any) => any) | null} */ onmessage = null;
  /** @type {((event: any) => any) | null} */ onerror = null;
  /** @type {((event: any) => any) | null} */ onclose = null;
  /** @type {Peer | undefined} set while the link is open or closing */
  #peer;
  #network;
  #accept;

  /** @param {string} url @param {Network} network @param {(link: Link) => Peer} accept */
  constructor(url, network, accept) {
    this.url = url;
    this.#network = network;
    this.#accept = accept;
  }

  /** Vue wraps no object with such a tag in a Proxy, which would have no access to the private fields. */
  get [Symbol.toStringTag]() {
    return "WebSocket";
  }

  /** @param {string | ArrayBuffer} frame */
  send(frame) {
    this.#network.enqueue(() => this.#peer?.handleFrame(frame));
  }

  close(code = 1005, reason = "") {
    if (this.readyState >= CLOSING) return;
    const closeCode = this.readyState === OPEN ? code : 1006;
    this.readyState = CLOSING;
    this.#network.enqueue(() => this.end(closeCode, reason));
  }

  // The methods below belong to the server's side.

  open() {
    this.readyState = OPEN;
    this.#peer = this.#accept(this);
    this.onopen?.({});
  }

  /** @param {string} data */
  deliver(data) {
    this.#network.enqueue(() => {
      if (this.readyState === OPEN) this.onmessage?.({ data });
    });
  }

  /** @param {number} code @param {string} reason */
  end(code, reason) {
    if (this.readyState === CLOSED) return;
    this.readyState = CLOSED;
    this.#network.links.delete(this);
    this.#peer?.handleClose();
    this.#peer = undefined;
    this.onclose?.({ code, reason, wasClean: code !== 1006 });
  }
}
