// The code of the manual's pages about AI answers, so that the tests run exactly what users copy.

import { readFileSync } from "node:fs";

/** A block's first line gives its language, and may name a file. @param {string} page */
export function blocksOf(page) {
  const blocks = [...page.matchAll(/^```(\w+) ?(.*)\n([\s\S]*?)^```$/gm)];
  return blocks.map(([, language = "", file = "", code = ""]) => ({ language, file, code }));
}

/** Returns the code of the blocks that name a file, by that name. @param {string} page */
export const filesOf = (page) => Object.fromEntries(blocksOf(page).flatMap(({ file, code }) => (file ? [[file, code]] : [])));

/** @param {string} name */
export const readPage = (name) => readFileSync(new URL(`../../../docs/guide/${name}`, import.meta.url), "utf8");

/** Returns the code of the first block with this text. @param {string} text */
export function blockWith(text) {
  const block = blocksOf(readPage("ai-answers.md")).find(({ code }) => code.includes(text));
  if (!block) throw new Error(`expected a block with "${text}" in docs/guide/ai-answers.md`);
  return block.code;
}
