// The recipes with which libraries follow server-sent events. They are the files that the guide links to,
// so the tests use exactly the code that users copy.

import { readFileSync } from "node:fs";

/** The files in conformance/server/sse/recipes. @type {Record<string, string>} */
const FILES = {
  "@microsoft/fetch-event-source": "fetch-event-source.js",
  "event-source-polyfill": "event-source-polyfill.js",
  eventsource: "eventsource.js",
  "httpx-sse": "with_httpx.py",
  requests: "with_requests.py",
};

/** Returns the code that defines `subscribe(url, token, onEvent)` with this library. @param {string} library */
export function recipe(library) {
  if (!(library in FILES)) throw new Error(`expected a library with a recipe, found ${library}`);
  return readFileSync(new URL(`../server/sse/recipes/${FILES[library]}`, import.meta.url), "utf8");
}

/** The recipe for npm `eventsource`, with an import that works anywhere. @param {4 | 5} version */
export function nodeRecipe(version) {
  const url = import.meta.resolve(version === 4 ? "eventsource4" : "eventsource");
  return recipe("eventsource").replace('"eventsource"', JSON.stringify(url));
}
