// Changes a chat in the application's database, by compare-and-swap.

import { wrongType } from "../backend/arguments.js";
import { changesOf } from "./turns.js";

/** @import { Message } from "./turns.js" */

/** A save fails only if another one has succeeded, and a chat has few writers. */
const MAX_SAVES = 10;

export class Store {
  #load;
  #save;

  /** @param {unknown} load @param {unknown} save */
  constructor(load, save) {
    if (typeof load !== "function") throw wrongType("load as a function", load);
    if (typeof save !== "function") throw wrongType("save as a function", save);
    this.#load = load;
    this.#save = save;
  }

  /** @returns {Promise<{ version: unknown, messages: Message[] }>} */
  async load() {
    const chat = await this.#load();
    if (!Array.isArray(chat?.messages)) throw wrongType("an array as the `messages` that load returns", chat?.messages);
    return chat;
  }

  /**
   * Stores and returns the result of `change`, which runs again whenever another writer was faster.
   * @param {(stored: Message[]) => Message[] | undefined} change Returns nothing to leave the chat as it is.
   */
  async update(change) {
    for (let saves = 0; saves < MAX_SAVES; saves++) {
      const { version, messages } = await this.load();
      const next = change(messages);
      if (!next) return undefined;
      const isSaved = await this.#save(version, next, changesOf(messages, next));
      // A row count or a driver's result object would be easy to misread as success.
      if (typeof isSaved !== "boolean") throw wrongType("true or false as the result of save", isSaved);
      if (isSaved) return next;
    }
    throw new Error(`expected save to accept the version that load has returned, but it refused ${MAX_SAVES} times`);
  }
}
