// One chat of a scenario, with its model, its stored messages and its tabs.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { isDeepStrictEqual } from "node:util";

import { eventually, limit } from "../../../kit/wait.js";
import { Model } from "./model.js";
import { Tab, textOf, toolsOf } from "./tab.js";

/** @import { TestContext } from "node:test" */
/** @import { Site } from "./site.js" */

/** @typedef {(chat: Chat, t: TestContext) => Promise<void>} Scenario */

export const OK = { end: "ok", reason: null };
export const STOPPED = { end: "stopped", reason: "user" };

const UUID = /^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/;

export class Chat {
  id = randomUUID();
  model = new Model();
  /** @type {Tab[]} */
  #tabs = [];

  /** @param {Site} site */
  constructor(site) {
    this.site = site;
    site.models.set(this.id, this.model);
    site.db.prepare("INSERT INTO chats (id) VALUES (?)").run(this.id);
  }

  /** Runs a scenario as a subtest, on a new chat. @param {TestContext} parent @param {Site} site @param {[string, Scenario]} entry */
  static run(parent, site, [name, scenario]) {
    return parent.test(name, limit, async (t) => {
      const chat = new Chat(site);
      try {
        await scenario(chat, t);
        chat.#checkInvariants();
      } catch (error) {
        t.diagnostic(chat.#describe());
        throw error;
      } finally {
        for (const tab of chat.#tabs) tab.close();
      }
    });
  }

  /** @returns {any[]} */
  get stored() {
    const rows = this.site.db.prepare("SELECT json FROM messages WHERE chat = ? ORDER BY position").all(this.id);
    return rows.map(({ json }) => JSON.parse(String(json)));
  }

  get storedTexts() {
    return this.stored.map(textOf);
  }

  get toolStates() {
    return toolsOf(this.stored).map(({ state }) => state);
  }

  get ending() {
    return this.stored.at(-1)?.metadata?.ending;
  }

  /** @param {import("./tab.js").TabOptions} [options] */
  async open(options = {}) {
    const tab = await Tab.open(this.site, options);
    this.#tabs.push(tab);
    await tab.show(this.id);
    return tab;
  }

  /** Opens two tabs, which use different backend processes and nodes. @param {import("./tab.js").TabOptions} [options] */
  openTwo(options = {}) {
    return Promise.all(this.site.backends.map((backend) => this.open({ ...options, backend })));
  }

  /** Sends a request without a tab. @param {string} method @param {unknown} body @param {number} [backend] */
  send(method, body, backend = 0) {
    return fetch(`${this.site.backends[backend]?.url}/${this.id}`, { method, body: JSON.stringify(body) });
  }

  /** Asks, and returns the model's call when the tab shows its first word, "one ". @param {Tab} tab */
  async begin(tab) {
    tab.ask();
    const call = (await this.model.next()).write("one ");
    await tab.untilShows("one ");
    return call;
  }

  /** Lets the model give a complete reply, and waits for the tabs. @param {string} text @param {Tab[]} [tabs] */
  async reply(text, tabs) {
    (await this.model.next()).finish(text);
    await this.untilSettled(OK, tabs);
  }

  /** Asks, and lets the model write "first " and request an approval. @param {Tab} tab */
  async requestApproval(tab) {
    tab.ask();
    (await this.model.next()).write("first ").callTools("pay");
    await this.untilSettled(OK);
  }

  /**
   * Waits until the latest answer is stored with this ending, and the tabs are idle and show exactly the stored chat.
   * @param {object} ending
   * @param {Tab[]} [tabs] by default all that are open
   */
  async untilSettled(ending, tabs = this.#tabs.filter(({ isClosed }) => !isClosed)) {
    await eventually("the answer is stored", () => this.ending);
    assert.deepEqual(this.ending, ending);
    await eventually("the tabs show the stored chat", () => {
      const expected = [false, ending, this.stored];
      return tabs.every(({ chat }) => isDeepStrictEqual([chat.isAnswering, chat.ending, plain(chat.messages)], expected));
    });
  }

  /** What holds at the end of every scenario. */
  #checkInvariants() {
    const { runs } = this.model;
    assert.equal(new Set(runs).size, runs.length, "no tool has run twice");
    const statesOf = (/** @type {any[]} */ messages) =>
      toolsOf(messages).flatMap(({ toolCallId, state }) => (runs.includes(toolCallId) ? state : []));
    const hasResult = (/** @type {string} */ state) => state === "output-available" || state === "output-error";
    assert.ok(statesOf(this.stored).every(hasResult), "a tool that ran is stored with a result");
    for (const tab of this.#tabs) {
      assert.deepEqual(tab.errors, []);
      assert.ok(!statesOf(tab.renders.flat()).includes("output-denied"), "a tool that ran never showed as denied");
      assert.ok(tab.isClosed || statesOf(tab.chat.messages).every(hasResult), "a tool that ran shows a result");
    }
    for (const { id } of this.stored) assert.match(id, UUID);
  }

  #describe() {
    const brief = (/** @type {any[]} */ messages = []) =>
      messages.map((message) => [textOf(message).slice(0, 80), ...toolsOf([message]).map(({ state }) => state), message.metadata?.ending]);
    const tabs = this.#tabs.map(({ chat, requests, errors }) => [chat?.status, chat?.isAnswering, chat?.ending, brief(chat?.messages), requests, errors]);
    return JSON.stringify({ stored: brief(this.stored), modelCalls: this.model.calls.length, tabs });
  }
}

/** Removes the fields that are `undefined`. @param {unknown} value */
const plain = (value) => JSON.parse(JSON.stringify(value));

/** Asserts that the tab's answer has never lost or repeated text. @param {Tab} tab */
export function assertGrows({ texts }) {
  for (const [at, text] of texts.entries()) assert.ok(text.startsWith(texts[at - 1] ?? ""), `the text only grows: ${texts.join("|")}`);
}

/**
 * Holds the next POST of each tab, lets `act` cause them, and then sends them together.
 * @param {Tab[]} tabs
 * @param {() => unknown} act
 * @param {() => unknown} [whileHeld]
 */
export async function holdPosts(tabs, act, whileHeld) {
  /** @type {(() => void)[]} */
  const held = [];
  for (const tab of tabs) {
    tab.intercept.POST = (send) => {
      delete tab.intercept.POST;
      return new Promise((resolve) => held.push(() => resolve(send())));
    };
  }
  act();
  await eventually("the tabs send their requests", () => held.length === tabs.length);
  await whileHeld?.();
  for (const release of held) release();
}
