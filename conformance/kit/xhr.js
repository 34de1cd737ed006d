// The part of a browser's XMLHttpRequest that phoenix 1.7 needs for long poll in Node, and `self`, where it looks for
// it.

const OPENED = 1;
const DONE = 4;

export class XMLHttpRequest {
  readyState = 0;
  responseText = "";
  timeout = 0;
  method = "";
  url = "";
  /** @type {(() => void) | null} */
  onreadystatechange = null;
  /** @type {Record<string, string>} */
  #headers = {};
  #controller = new AbortController();

  /** @param {string} method @param {string} url */
  open(method, url) {
    Object.assign(this, { method, url, readyState: OPENED });
  }

  /** @param {string} name @param {string} value */
  setRequestHeader(name, value) {
    this.#headers[name] = value;
  }

  /** @param {string | null} body */
  send(body) {
    const overdue = this.timeout && setTimeout(() => this.#end("ontimeout"), this.timeout);
    const { signal } = this.#controller;
    fetch(this.url, { method: this.method, headers: this.#headers, body, signal })
      .then((response) => response.text())
      .then(
        (text) => {
          this.responseText = text;
          this.#end("onload");
        },
        () => this.#end("onerror"),
      )
      .finally(() => clearTimeout(overdue));
  }

  abort() {
    this.#end("onabort");
  }

  /** Ends the request, once. Reports the new state first, as browsers do. @param {string} how the name of a callback */
  #end(how) {
    if (this.readyState !== OPENED) return;
    this.readyState = DONE;
    this.#controller.abort();
    this.onreadystatechange?.();
    /** @type {any} */ (this)[how]?.();
  }
}

Object.assign(globalThis, { XMLHttpRequest, self: globalThis });
