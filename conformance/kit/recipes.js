// The recipes with which libraries follow server-sent events. They come from the text of the guide, so the tests use
// exactly the code that users copy.

import { readFile } from "node:fs/promises";

const guide = await readFile(new URL("../../docs/guide/sse.md", import.meta.url), "utf8");

/** Returns the code that defines `subscribe(url, token, onEvent)` with this library. @param {string} library */
export function recipe(library) {
  const section = guide.split("\n### ").find((section) => section.split(/\s/, 1)[0] === library);
  const code = /^```\w+\n(.*?)^```$/ms.exec(section ?? "")?.[1];
  if (!code) throw new Error(`expected a section with code for ${library} in docs/guide/sse.md`);
  return code;
}

/** The recipe for npm `eventsource`, with an import that works anywhere. @param {4 | 5} version */
export function nodeRecipe(version) {
  const url = import.meta.resolve(version === 4 ? "eventsource4" : "eventsource");
  return recipe("eventsource").replace('"eventsource"', JSON.stringify(url));
}
