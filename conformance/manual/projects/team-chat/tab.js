// The chat's page in Chromium, and a record of all that its socket receives.

import assert from "node:assert/strict";

import { FaultyProxy } from "../../../kit/proxy.js";

/** @typedef {{ topic: string, event: string, payload: any }} Message */
/** @typedef {{ user: string, node: { port: number }, isPolling?: boolean }} Visit */

export class Tab {
  /** @param {import("playwright-core").Page} page */
  constructor(page) {
    this.page = page;
  }

  /**
   * Opens the page, and logs in. The socket goes to the chosen node, as if a load balancer had sent it there.
   * @param {import("node:test").TestContext} t
   * @param {import("playwright-core").Browser} browser
   * @param {import("./site.js").Site} site
   * @param {Visit} visit
   */
  static async open(t, browser, site, { user, node, isPolling }) {
    const proxy = await FaultyProxy.start(node.port, t);
    if (isPolling) proxy.blockWebSockets("cut");
    const page = await browser.newPage();
    await page.goto(site.url);
    await page.evaluate(record, { written: site.nodes[0].address, chosen: proxy.address });
    const tab = new Tab(page);
    await tab.logIn(user);
    await page.getByText("Online:").first().waitFor();
    assert.ok(proxy.sentBytes > 0, "expected that the socket uses the chosen node");
    return tab;
  }

  /** @param {string} user */
  async logIn(user, password = "demo") {
    await this.page.getByLabel("Name").fill(user);
    await this.page.getByLabel("Password").fill(password);
    await this.page.getByRole("button", { name: "Log in" }).click();
  }

  /** @param {string} name */
  team(name) {
    return this.page.locator("section", { has: this.page.getByRole("heading", { name }) });
  }

  /** Sends a message, and waits until it is confirmed or rejected. @param {string} team @param {string} text */
  async say(team, text) {
    const field = this.team(team).getByRole("textbox");
    await field.fill(text);
    await field.press("Enter");
    await this.team(team).getByText("Sending…").waitFor({ state: "detached" });
  }

  /** Waits until a team shows this message or list of users. @param {string} team @param {string} text */
  shows(team, text) {
    return this.team(team).getByText(text, { exact: true }).waitFor();
  }

  /** Returns the messages since the last call. A lost connection has the topic `socket`. @returns {Promise<Message[]>} */
  takeHeard() {
    return this.page.evaluate("heard.splice(0)");
  }
}

/** Runs in the page. @param {{ written: string, chosen: string }} addresses */
async function record({ written, chosen }) {
  const { Socket } = await import(`http://${written}/wingbeat.js`);
  const { connect } = Socket.prototype;
  /** @type {Message[]} */
  const heard = [];
  Object.assign(globalThis, { heard });
  // A diff may repeat a join that the first list already had. Such a diff changes nothing.
  const refs = new Set();
  const isNews = (/** @type {Message} */ { event, payload }) => {
    const known = refs.size;
    for (const ref of JSON.stringify(payload).match(/"phx_ref":"[^"]+"/g) ?? []) refs.add(ref);
    return event !== "presence_diff" || refs.size > known || Object.keys(payload.leaves).length > 0;
  };
  Socket.prototype.connect = function () {
    Socket.prototype.connect = connect;
    this.endPoint = this.endPoint.replace(written, chosen);
    this.onMessage((/** @type {Message} */ message) => isNews(message) && heard.push(message));
    this.onClose(() => heard.push({ topic: "socket", event: "close", payload: {} }));
    this.connect();
  };
}
