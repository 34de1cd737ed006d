// The recipes with which libraries follow server-sent events. They come from the guide and the files that it links to,
// so the tests use exactly the code that users copy.

import { readFileSync } from "node:fs";

/** The files in conformance/sse/recipes. @type {Record<string, string>} */
const FILES = {
  "@microsoft/fetch-event-source": "fetch-event-source.js",
  "event-source-polyfill": "event-source-polyfill.js",
  eventsource: "eventsource.js",
  requests: "with_requests.py",
};

/** @param {string} path relative to this file */
function read(path) {
  return readFileSync(new URL(path, import.meta.url), "utf8");
}

/** Returns the code that defines `subscribe(url, token, onEvent)` with this library. @param {string} library */
export function recipe(library) {
  if (library in FILES) return read(`../sse/recipes/${FILES[library]}`);
  if (library !== "httpx-sse") throw new Error(`expected a library with a recipe, found ${library}`);
  const code = /^```python\n(.*?)^```$/ms.exec(read("../../docs/guide/sse.md"))?.[1];
  if (!code) throw new Error("expected the recipe for httpx-sse in docs/guide/sse.md");
  return code;
}

/** The recipe for npm `eventsource`, with an import that works anywhere. @param {4 | 5} version */
export function nodeRecipe(version) {
  const url = import.meta.resolve(version === 4 ? "eventsource4" : "eventsource");
  return recipe("eventsource").replace('"eventsource"', JSON.stringify(url));
}
