// All that happens to the pages during a run, chosen from a seed.

import { setTimeout as pause } from "node:timers/promises";

import { hasHistory, needsRole, TOPICS } from "./backend.js";
import { Inbox, List, People, Widget } from "./components.js";
import { MAX_TOPICS } from "./goal.js";

/** @typedef {import("./backend.js").Backend} Backend */
/** @typedef {import("./page.js").Page} Page */

const STEPS_PER_SECOND = 25;
const SLOTS = 8;
/** With this many topics, a page also exceeds the server's join rate. */
const MANY_ROWS = 700;

/** How often each method is chosen, compared with the others. */
const WEIGHTS = {
  mount: 24,
  unmount: 6,
  hideOrShow: 24,
  setState: 12,
  write: 12,
  hideOrShowComposer: 3,
  scroll: 2,
  cut: 5,
  goOffline: 2,
  slowDown: 3,
  failBackend: 3,
  changeRole: 5,
  removeAndAdd: 1,
};

/** @type {("scrollTable" | keyof typeof WEIGHTS)[]} */
const TABLE_STEPS = ["scrollTable", "cut", "slowDown", "failBackend"];

export class Disturbances {
  /** @type {Promise<unknown>[]} the disturbances that last a while */
  #running = [];
  #backend;
  #pages;
  #random;

  /** @param {Backend} backend @param {Page[]} pages @param {(limit: number) => number} random */
  constructor(backend, pages, random) {
    this.#backend = backend;
    this.#pages = pages;
    this.#random = random;
  }

  /**
   * Disturbs the pages while the backend broadcasts. At the end, all components are visible, and only `table` has too many topics.
   * @param {number} seconds
   * @param {Page} table a page that shows nothing but rows
   */
  async run(seconds, table) {
    const steps = seconds * STEPS_PER_SECOND;
    /** @type {(keyof typeof WEIGHTS)[]} */
    const names = Object.entries(WEIGHTS).flatMap(([name, weight]) => Array(weight).fill(name));
    // The broker loses its data about every ten seconds, once in each such period.
    const period = Math.min(steps, 10 * STEPS_PER_SECOND);
    const offset = this.#random(period);
    let isOver = false;
    const feeds = TOPICS.map(async (topic) => {
      while (!isOver) await Promise.all([this.#backend.broadcast(topic), pause(100)]);
    });

    table.showRows(0, MANY_ROWS);
    table.render();
    for (let step = 0; step < steps && !this.#pages.some(({ faults }) => faults.length > 0); step++) {
      if (step % period === offset) this.#running.push(this.#loseBroker());
      for (const page of this.#pages) {
        const isTable = page === table;
        if (this.#random(isTable ? 25 : 5) > 0) continue;
        const name = this.#pick(isTable ? TABLE_STEPS : names);
        this.#running.push(Promise.resolve(this[name](page)));
      }
      await pause(this.#random(2000 / STEPS_PER_SECOND));
    }
    await Promise.all(this.#running);
    isOver = true;
    await Promise.all(feeds);

    for (const page of this.#pages) {
      page.trace("", "the disturbances end");
      page.backendDownUntil = 0;
      page.composer.isHidden = false;
      for (const slot of page.slots.values()) slot.isHidden = false;
      if (page !== table) page.rows = page.rows.slice(-MAX_TOPICS / 2);
      page.render();
    }
  }

  // The user.

  /** @param {Page} page */
  mount(page) {
    const topic = this.#pick(TOPICS);
    page.mount(this.#random(SLOTS), this.#pick([List, List, hasHistory(topic) ? Inbox : List, People, Widget]), topic);
    page.render();
  }

  /** @param {Page} page */
  unmount(page) {
    page.slots.delete(this.#pick([...page.slots.keys()]));
    page.render();
  }

  /** @param {Page} page */
  hideOrShow(page) {
    const slot = this.#pick([...page.slots.values()]);
    if (!slot) return;
    slot.isHidden = !slot.isHidden;
    page.trace(slot.view.topic, `${slot.view.name} is ${slot.isHidden ? "hidden" : "shown"}`);
    page.render();
  }

  /** @param {Page} page */
  setState(page) {
    page.setState(this.#pick(TOPICS), this.#pick([undefined, 1, 2, 3]));
    page.render();
  }

  /** @param {Page} page */
  write(page) {
    for (let count = this.#random(3); count >= 0; count--) page.write();
  }

  /** @param {Page} page */
  hideOrShowComposer(page) {
    page.composer.isHidden = !page.composer.isHidden;
    page.render();
  }

  /** @param {Page} page */
  scroll(page) {
    page.showRows(this.#random(100), this.#pick([0, 20, 20, 1.5 * MAX_TOPICS]));
    page.render();
  }

  /** @param {Page} page */
  scrollTable(page) {
    page.showRows(this.#random(100), MANY_ROWS);
    page.render();
  }

  // The network.

  /** @param {Page} page */
  cut(page) {
    page.node = this.#random(this.#backend.nodes.length);
    page.proxy.cut();
  }

  /** @param {Page} page */
  async goOffline(page) {
    if (this.#random(2)) page.proxy.refuse();
    else page.proxy.silence(this.#pick([undefined, "up", "down"]));
    await pause(this.#random(3000));
    page.proxy.restore();
  }

  /** @param {Page} page */
  async slowDown(page) {
    if (this.#random(2)) page.proxy.delay(this.#pick([50, 300]));
    else page.proxy.stall(this.#pick(["up", "down"]));
    await pause(this.#random(3000));
    page.proxy.restore();
  }

  // The backend and the broker.

  /** @param {Page} page */
  failBackend(page) {
    page.backendDownUntil = Date.now() + this.#random(4000);
  }

  /** @param {Page} page @param {string} topic @param {import("./backend.js").Role} role */
  changeRole(page, topic = this.#pick(TOPICS.filter(needsRole)), role = this.#pick(["editor", "editor", "viewer", "reader"])) {
    page.trace(topic, `the role becomes ${role}`);
    return this.#backend.changeRole(page.user, topic, role);
  }

  /** @param {Page} page */
  async removeAndAdd(page) {
    const topic = this.#pick(TOPICS.filter(needsRole));
    page.removals.add(topic);
    await Promise.all([this.changeRole(page, topic, "none"), pause(this.#random(3000))]);
    await this.changeRole(page, topic, "editor");
  }

  #loseBroker() {
    for (const page of this.#pages) page.trace("", "the broker loses its data");
    return this.#backend.loseBroker(this.#random(1500));
  }

  /** @template T @param {T[]} choices */
  #pick(choices) {
    return /** @type {T} */ (choices[this.#random(choices.length || 1)]);
  }
}
