// One scenario for every page that sends a user's messages. Whatever fails, each message appears once and in order.

import assert from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";

import { Network } from "./network.js";
import { eventually, PATIENCE } from "./wait.js";

/** @typedef {import("playwright-core").Page} Page */
/** @typedef {import("playwright-core").Locator} Locator */
/** @typedef {(page: Page) => Promise<string[]>} Read returns one string per message, oldest first, which contains its text */

/**
 * Describes a page, and its server, which already runs.
 * @typedef {object} Adapter
 * @property {(page: Page, role: "sender" | "observer") => Promise<unknown>} open loads the page, logs in, and waits until it is connected
 * @property {() => Promise<unknown>} kill ends the server with SIGKILL
 * @property {() => Promise<unknown>} restart starts it again at the same address
 * @property {(page: Page) => Locator} field
 * @property {(page: Page) => Locator} button
 * @property {Read} shown the messages that the page shows as sent
 * @property {Read} pending the messages that it shows as not yet sent
 * @property {Read} [stored] the server's messages, given the sender's page; without it, an observer opens the page
 * @property {Read} [rejected] the messages marked "Not sent", for a server that may reject them after a restart
 * @property {(page: Page) => Promise<unknown>} [untilReady] waits until the page is connected, and any answer has ended
 * @property {(page: Page) => Promise<unknown>} [afterReload] logs in again, if a reload ends the login
 * @property {(page: Page, text: string) => Promise<unknown>} [send] replaces filling the field and clicking the button
 * @property {boolean} [renewsToken] the page connects with an `authToken`, and gets a new one if the server rejects it
 * @property {boolean} [takesOneAtATime] the page accepts no message while another one is unsent or being answered
 * @property {boolean} [isVolatile] a killed server forgets its messages, so an observer who rejoins late misses some
 * @property {(keyof typeof CASES)[]} [except] the cases that do not apply to this page
 */

/** The options of a test that runs the scenario. */
export const sendingLimit = { timeout: 10 * PATIENCE };

/** Longer than the timeout of a push or of a request. */
const CUT_MS = 15_000;
const LOAD_FAILURE = /(could not|couldn['’]t|failed to|did not|didn['’]t) (be )?load/i;

/** All that the user types begins with this word. */
const MARK = "probe";

/** The sender's actions in one case. Its messages have texts of their own, and the checks ignore all others. */
class Sender {
  /** @type {string[]} */
  #sent = [];
  #count = 0;
  #name;

  /** @param {string} name @param {{ adapter: Adapter, network: Network, page: Page, observer: Page | undefined }} setting */
  constructor(name, { adapter, network, page, observer }) {
    this.#name = name;
    this.adapter = adapter;
    this.network = network;
    this.page = page;
    this.observer = observer;
  }

  get field() {
    return this.adapter.field(this.page);
  }

  newText() {
    this.#count += 1;
    return `${MARK}-${this.#name}-${this.#count}`;
  }

  /** Sends a message. @param {string} text @param {(button: Locator) => Promise<void>} [click] */
  async send(text, click) {
    this.#sent.push(text);
    if (this.adapter.send && !click) return void (await this.adapter.send(this.page, text));
    await this.field.fill(text);
    const button = this.adapter.button(this.page);
    await (click ? click(button) : button.click());
    await eventually("the page clears its field", async () => (await this.field.inputValue()) === "");
  }

  /** Sends a message that cannot be confirmed yet. @param {string} text */
  async sendPending(text) {
    await this.send(text);
    await this.#until("the page shows the messages as pending", async () => {
      assert.deepEqual(await this.#read(this.adapter.pending, this.page), this.#sent);
    });
  }

  /** Sends more such messages, if the page takes them. @param {number} count */
  async sendMore(count) {
    if (this.adapter.takesOneAtATime) return;
    for (let index = 0; index < count; index++) await this.sendPending(this.newText());
  }

  /** @param {string} text */
  untilArrives(text) {
    return eventually(`${text} arrives`, async () => (await this.#arrived()).includes(text));
  }

  /** Waits until both sides have each message once and in order. @param {{ wasKilled?: boolean }} [options] */
  async untilDelivered({ wasKilled = false } = {}) {
    const { adapter, page } = this;
    await this.#until("each message appears once and in order", async () => {
      assert.deepEqual(await this.#read(adapter.pending, page), [], "the pending messages");
      const rejected = wasKilled && adapter.rejected ? await this.#read(adapter.rejected, page) : [];
      const expected = this.#sent.filter((text) => !rejected.includes(text));
      assert.deepEqual(await this.#read(adapter.shown, page), expected, "the sender's messages");
      const arrived = await this.#arrived();
      const mayLack = wasKilled && adapter.isVolatile ? this.#sent : rejected;
      const due = this.#sent.filter((text) => arrived.includes(text) || !mayLack.includes(text));
      assert.deepEqual(arrived, due, "the messages that have arrived");
    });
    await adapter.untilReady?.(page);
  }

  /** Checks again after one more message, which any late duplicate would precede. @param {{ wasKilled?: boolean }} [options] */
  async finish(options) {
    await this.untilDelivered(options);
    if (this.observer) await this.adapter.untilReady?.(this.observer);
    const last = this.newText();
    await this.send(last);
    await this.untilArrives(last);
    await this.untilDelivered(options);
  }

  #arrived() {
    const { stored, shown } = this.adapter;
    return this.#read(stored ?? shown, this.observer ?? this.page);
  }

  /** Two texts in one message stay one entry. @param {Read} read @param {Page} page */
  async #read(read, page) {
    const pattern = new RegExp(`${MARK}-${this.#name}-\\d`, "g");
    return (await read(page)).flatMap((line) => line.match(pattern)?.join(" ") ?? []);
  }

  /** @param {string} expected @param {() => Promise<void>} check */
  #until(expected, check) {
    return eventually(expected, () => check().then(() => true));
  }
}

/** @param {Sender} sender */
async function outlastCut(sender) {
  sender.network.silence();
  await sender.sendPending(sender.newText());
  await sender.sendMore(2);
  await pause(CUT_MS);
  sender.network.restore();
  await sender.finish();
}

/** Sends a message that arrives, while the sender hears nothing of it. @param {Sender} sender */
async function sendWithoutReply(sender) {
  const text = sender.newText();
  sender.network.loseReply(text);
  await sender.sendPending(text);
  await sender.untilArrives(text);
}

/** @param {Sender} sender */
async function loseReply(sender) {
  await sendWithoutReply(sender);
  sender.network.restore();
  await sender.finish();
}

/** The server must recognize the retry, although it comes with another token. @param {Sender} sender */
async function renewToken(sender) {
  await sendWithoutReply(sender);
  const isRenewed = sender.network.expireToken();
  sender.network.restore();
  await eventually("the page connects with a new token", isRenewed);
  await sender.finish();
}

/** A duplicated tab has a copy of the unsent message, so both windows retry it. @param {Sender} sender */
async function duplicateWindow(sender) {
  const { adapter, page: first } = sender;
  await sendWithoutReply(sender);
  // As with Duplicate Tab, the new window gets a copy of `sessionStorage`.
  const [second] = await Promise.all([first.waitForEvent("popup"), first.evaluate(() => void window.open())]);
  try {
    sender.network.restore();
    await second.goto(first.url());
    await adapter.afterReload?.(second);
    sender.page = second;
    await sender.finish();
  } finally {
    sender.page = first;
    await second.close();
  }
  await sender.finish();
}

/** The second click comes at once, and then as late as a person's. @param {Sender} sender */
async function clickTwice(sender) {
  for (const delay of [0, 80]) {
    await sender.send(sender.newText(), (button) => button.dblclick({ delay }));
    await sender.untilDelivered();
  }
  await sender.finish();
}

/** @param {Sender} sender */
async function typeDuringSend(sender) {
  sender.network.stall();
  await sender.sendPending(sender.newText());
  await sender.field.pressSequentially("my next");
  sender.network.restore();
  await sender.untilDelivered();
  // These keys reach the field only if it has kept the focus.
  await sender.page.keyboard.type(" message");
  assert.equal(await sender.field.inputValue(), "my next message");
  await sender.finish();
}

/** @param {Sender} sender */
async function reloadWhileUnsent(sender) {
  const text = sender.newText();
  sender.network.loseMessage(text);
  await sender.sendPending(text);
  await sender.sendMore(1);
  await sender.page.reload();
  sender.network.restore();
  await sender.adapter.afterReload?.(sender.page);
  await sender.finish();
}

/**
 * The server dies after it has taken one message, and before the sender knows. The token expires before it is back.
 * @param {Sender} sender
 */
async function killServer(sender) {
  await sendWithoutReply(sender);
  await sender.adapter.kill();
  if (sender.adapter.renewsToken) sender.network.expireToken();
  try {
    sender.network.restore();
    await sender.sendMore(2);
  } finally {
    await sender.adapter.restart();
  }
  await sender.finish({ wasKilled: true });
}

/** First no script loads, and then only the client library fails. @param {Sender} sender */
async function failScript({ page: sender }) {
  const browser = /** @type {import("playwright-core").Browser} */ (sender.context().browser());
  const loaded = await sender.evaluate(() => performance.getEntriesByType("resource").map(({ name }) => name));
  const library = /\/wingbeat\.js/;
  for (const failing of loaded.some((url) => library.test(url)) ? [/./, library] : [/./]) {
    const page = await browser.newPage();
    const checkUrls = watchUrls(page);
    await page.route(failing, (route) => (route.request().resourceType() === "script" ? route.abort() : route.continue()));
    await page.goto(sender.url());
    await page.getByText(LOAD_FAILURE).filter({ visible: true }).first().waitFor();
    await submitAllForms(page);
    checkUrls();
    await page.close();
  }
}

/** Fills each field, and submits it in both ways. It must keep its text. @param {Page} page */
async function submitAllForms(page) {
  const usable = (/** @type {string} */ selector) => page.locator(`:is(${selector}):enabled:visible`).all();
  const fields = await usable("textarea, input:not([type]), [type=text], [type=password]");
  for (const field of fields) await field.fill(MARK);
  for (const field of fields) await field.press("Enter");
  for (const button of await usable("form button")) await button.click();
  // A form navigates in a later task.
  await page.evaluate(() => new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve))));
  for (const field of fields) assert.equal((await field.inputValue()).trim(), MARK);
}

/** Returns a check that no URL so far had a password or the user's text. @param {Page} page */
function watchUrls(page) {
  /** @type {string[]} */
  const urls = [];
  page.on("request", (request) => urls.push(request.url()));
  page.on("websocket", (socket) => urls.push(socket.url()));
  page.on("framenavigated", (frame) => urls.push(frame.url()));
  return () => assert.deepEqual(urls.splice(0).filter((url) => url.includes(MARK) || /password=/i.test(url)), []);
}

const CASES = {
  click: { title: "a double click sends one message", run: clickTwice },
  typing: { title: "a late reply leaves the next draft alone", run: typeDuringSend },
  reply: { title: "a message whose reply is lost appears once", run: loseReply },
  renewal: { title: "a message whose reply is lost appears once after a token renewal", run: renewToken },
  window: { title: "a message whose reply is lost appears once with a second window", run: duplicateWindow },
  cut: { title: "messages from a cut of 15 s arrive in order", run: outlastCut },
  reload: { title: "unsent messages survive a reload", run: reloadWhileUnsent },
  kill: { title: "a restart between a lost reply and its retry loses and repeats no message", run: killServer },
  script: { title: "a page whose script fails to load says so, and submits nothing", run: failScript },
};

/**
 * Runs each case as a subtest of `t`, which must not run its subtests concurrently. The variable SENDING_CASES selects
 * some, such as `cut,kill`.
 * @param {import("node:test").TestContext} t
 * @param {import("playwright-core").Browser} browser from `launchChromium`; `chromiumForFile` would close the pages after one case
 * @param {Adapter} adapter
 */
export async function checkSending(t, browser, adapter) {
  const network = await Network.start(t);
  const page = await browser.newPage({ proxy: network.settings });
  const observer = adapter.stored ? undefined : await browser.newPage();
  t.after(() => Promise.all([page.close(), observer?.close()]));
  const checkUrls = watchUrls(page);
  /** @type {Error[]} */
  const errors = [];
  page.on("pageerror", (error) => errors.push(error));
  await adapter.open(page, "sender");
  if (observer) await adapter.open(observer, "observer");

  const selected = process.env.SENDING_CASES?.split(",") ?? Object.keys(CASES);
  for (const [name, { title, run }] of Object.entries(CASES)) {
    if (!selected.includes(name) || adapter.except?.some((other) => other === name)) continue;
    if (name === "renewal" && !adapter.renewsToken) continue;
    await t.test(title, async (t) => {
      t.after(() => network.restore());
      await run(new Sender(name, { adapter, network, page, observer }));
      checkUrls();
      assert.deepEqual(errors.splice(0), []);
    });
  }
}
