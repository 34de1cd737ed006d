// The function with which a page follows server-sent events, and opens its stream again after a refusal. It comes from
// the text of the guide, so the tests use exactly the code that users copy.

import { readFile } from "node:fs/promises";

const guide = await readFile(new URL("../../docs/guide/sse.md", import.meta.url), "utf8");
const block = guide.split("```").find((block) => block.includes("export function follow"));
if (!block) throw new Error("expected a block with `export function follow` in docs/guide/sse.md");

/** The URL of a module for pages, which exports `follow(url, token, onEvent)`. */
export const FOLLOW_MODULE = `data:text/javascript,${encodeURIComponent(block.replace(/^js/, ""))}`;
