// The part of a browser's XMLHttpRequest that phoenix 1.7 needs for long poll in Node, and `self`, where it looks for
// it.

const OPENED = 1;
const DONE = 4;

class XMLHttpRequest {
  readyState = 0;
  responseText = "";
  timeout = 0;
  onreadystatechange = null;
  onerror = null;
  ontimeout = null;
  #headers = {};
  #controller = new AbortController();

  open(method, url) {
    Object.assign(this, { method, url, readyState: OPENED });
  }

  setRequestHeader(name, value) {
    this.#headers[name] = value;
  }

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

  /** Ends the request, once. Reports the new state first, as browsers do. */
  #end(how) {
    if (this.readyState !== OPENED) return;
    this.readyState = DONE;
    this.#controller.abort();
    this.onreadystatechange?.();
    this[how]?.();
  }
}

globalThis.self = Object.assign(globalThis, { XMLHttpRequest });
