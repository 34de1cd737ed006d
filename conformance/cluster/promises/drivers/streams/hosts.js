// Where the clients of server-sent events run: in one page of Chromium, in this process, or in one process of Python.

import { join } from "node:path";
import { build } from "rolldown";

import { Program } from "../../../../kit/program.js";
import { nodeRecipe, recipe } from "../../../../kit/recipes.js";
import { moduleFrom, moduleOf, newPage } from "../page.js";
import { startRunner } from "./runner.js";

/** @typedef {(order: import("./runner.js").Order) => unknown} Send */
/** @typedef {(event?: import("./runner.js").StreamEvent) => void} Listener */

export class Host {
  /** @type {Listener[]} the index is the id of a stream */
  #listeners = [];
  /** @type {Promise<Send> | undefined} */
  #started;
  #launch;

  /** @param {(onNotices: (json: string) => void, address: string) => Promise<Send>} launch */
  constructor(launch) {
    this.#launch = launch;
  }

  /** Starts the host, unless it runs. @param {string} address of a node */
  start(address) {
    this.#started ??= this.#launch((json) => {
      for (const { id, event } of JSON.parse(json)) this.#listeners[id]?.(event);
    }, address);
    return this.#started;
  }

  /** Returns the id for a new stream. @param {Listener} listener */
  listen(listener) {
    return this.#listeners.push(listener) - 1;
  }
}

/** The page has the origin of its first client. All other streams come from other origins. */
export const pageHost = new Host(async (onNotices, address) => {
  const page = await newPage(address);
  await page.exposeFunction("onNotices", onNotices);
  /** @type {Record<string, string>} */
  const urls = { follow: `http://${address}/wingbeat.js`, EventSource: await moduleFrom("./streams/event-source.js") };
  for (const library of ["@microsoft/fetch-event-source", "event-source-polyfill"]) urls[library] = await bundle(library);
  const run = await page.evaluateHandle(
    async ({ runner, urls }) => (await import(runner)).startRunner(urls, Reflect.get(window, "onNotices")),
    { runner: await moduleFrom("./streams/runner.js"), urls },
  );
  return (order) => run.evaluate((run, order) => run(order), order);
});

export const nodeHost = new Host((onNotices) =>
  startRunner({ "eventsource 4": moduleOf(nodeRecipe(4)), "eventsource 5": moduleOf(nodeRecipe(5)) }, onNotices),
);

export const pythonHost = new Host(async (onNotices) => {
  const python = join(import.meta.dirname, "../../../../server/sse/.venv/bin/python");
  const recipes = JSON.stringify({ "httpx-sse": recipe("httpx-sse"), requests: recipe("requests") });
  const { child } = new Program([python, join(import.meta.dirname, "runner.py"), recipes]).on("stdout", onNotices);
  return (order) => child.stdin.write(`${JSON.stringify(order)}\n`);
});

/** Returns the URL of one module with a library and its recipe. @param {string} library */
async function bundle(library) {
  const input = join(import.meta.dirname, "recipe.js");
  /** @type {import("rolldown").Plugin} */
  const plugin = {
    name: "recipe",
    resolveId: (id) => (id === input ? id : null),
    load: (id) => (id === input ? recipe(library) : null),
  };
  const { output } = await build({ input, plugins: [plugin], write: false });
  return moduleOf(output[0].code);
}
