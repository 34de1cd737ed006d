// A tab of Chromium that can be hidden, by opening another. Pages that Playwright opens always count as visible.

import assert from "node:assert/strict";

/** @typedef {import("playwright-core").CDPSession} CDPSession */

export class Tab {
  #devtools;
  #sessionId;
  #calls = 0;

  /** @param {CDPSession} devtools of the browser @param {string} targetId @param {string} sessionId */
  constructor(devtools, targetId, sessionId) {
    this.#devtools = devtools;
    this.#sessionId = sessionId;
    this.targetId = targetId;
  }

  /** Opens a tab in the foreground. @param {CDPSession} devtools of the browser @param {string} url */
  static async open(devtools, url) {
    const { targetId } = await devtools.send("Target.createTarget", { url: "about:blank" });
    const { sessionId } = await devtools.send("Target.attachToTarget", { targetId, flatten: false });
    const tab = new Tab(devtools, targetId, sessionId);
    await tab.send("Page.enable");
    await tab.go("Page.navigate", { url });
    return tab;
  }

  /** Calls a method of the developer tools, and returns its result. @param {string} method @param {object} [params] */
  async send(method, params) {
    const id = ++this.#calls;
    const answer = this.#hear((message) => message.id === id);
    const message = JSON.stringify({ id, method, params });
    await this.#devtools.send("Target.sendMessageToTarget", { sessionId: this.#sessionId, message });
    const { error, result } = await answer;
    assert.equal(error, undefined);
    return result;
  }

  /**
   * The same for methods that open another page. Waits for the event that reports it.
   * @param {string} method
   * @param {object} params
   */
  async go(method, params, event = "Page.loadEventFired") {
    const there = this.#hear((message) => message.method === event);
    await this.send(method, params);
    await there;
  }

  /**
   * Runs the function in the page, and returns what it resolves to.
   * @param {(argument: any) => unknown} act
   * @param {unknown} [argument]
   */
  async evaluate(act, argument) {
    const expression = `(${act})(${JSON.stringify(argument)})`;
    const { result, exceptionDetails } = await this.send("Runtime.evaluate", { expression, awaitPromise: true, returnByValue: true });
    assert.equal(exceptionDetails, undefined);
    return result.value;
  }

  /** Returns the first message from the tab that `isWanted` accepts. @param {(message: any) => boolean} isWanted */
  #hear(isWanted) {
    return new Promise((resolve) => {
      const hear = (/** @type {{sessionId: string, message: string}} */ { sessionId, message }) => {
        if (sessionId !== this.#sessionId || !isWanted(JSON.parse(message))) return;
        this.#devtools.off("Target.receivedMessageFromTarget", hear);
        resolve(JSON.parse(message));
      };
      this.#devtools.on("Target.receivedMessageFromTarget", hear);
    });
  }
}
