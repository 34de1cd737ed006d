// The code of the manual's page about AI answers, so that the tests run exactly what users copy.

import { readFileSync } from "node:fs";

const PAGE = readFileSync(new URL("../../docs/guide/ai-answers.md", import.meta.url), "utf8");

/** A block's first line gives its language, and may name a file. */
export const BLOCKS = [...PAGE.matchAll(/^```(\w+) ?(.*)\n([\s\S]*?)^```$/gm)].map(
  ([, language = "", file = "", code = ""]) => ({
    language,
    file,
    code,
  }),
);

/** Returns the code of the first block with this text. @param {string} text */
export function blockWith(text) {
  const block = BLOCKS.find(({ code }) => code.includes(text));
  if (!block) throw new Error(`expected a block with "${text}" in docs/guide/ai-answers.md`);
  return block.code;
}
