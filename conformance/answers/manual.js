// The code of the manual's page about AI answers, so that the tests run exactly what users copy.

import { readFileSync } from "node:fs";

/** A block's first line gives its language, and may name a file. @param {string} page */
export function blocksOf(page) {
  const blocks = [...page.matchAll(/^```(\w+) ?(.*)\n([\s\S]*?)^```$/gm)];
  return blocks.map(([, language = "", file = "", code = ""]) => ({ language, file, code }));
}

export const BLOCKS = blocksOf(readFileSync(new URL("../../docs/guide/ai-answers.md", import.meta.url), "utf8"));

/** Returns the code of the first block with this text. @param {string} text */
export function blockWith(text) {
  const block = BLOCKS.find(({ code }) => code.includes(text));
  if (!block) throw new Error(`expected a block with "${text}" in docs/guide/ai-answers.md`);
  return block.code;
}
