// Follows a tutorial as a reader does: saves its files, and runs its commands in bash.

import assert from "node:assert/strict";
import { appendFileSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { Program } from "../../kit/program.js";

/**
 * Creates the reader's clone in `parent`, and returns its path. It has only what readers install or copy from it. Their
 * project goes next to it, and so stays out of the checkout.
 * @param {string} parent
 */
export function makeClone(parent) {
  const clone = join(parent, "clone");
  mkdirSync(clone, { recursive: true });
  for (const name of ["examples", "python"]) {
    symlinkSync(fileURLToPath(new URL(`../../../${name}`, import.meta.url)), join(clone, name));
  }
  return clone;
}

export class Reader {
  #t;
  #numbers;
  /** The blocks of code that the reader has not used yet. @type {{ info: string, code: string }[]} */
  unused;

  /**
   * @param {import("node:test").TestContext} t the commands stop when this test ends
   * @param {string} folder where the commands run
   * @param {string} page a path relative to docs/guide
   * @param {Record<string, number>} numbers replaces numbers in the code, such as ports
   */
  constructor(t, folder, page, numbers) {
    this.#t = t;
    this.#numbers = numbers;
    this.folder = folder;
    const text = readFileSync(new URL(`../../../docs/guide/${page}`, import.meta.url), "utf8");
    this.unused = Array.from(text.matchAll(/^```(.*)\n([\s\S]*?)^```$/gm), ([, info = "", code = ""]) => ({
      info,
      code: this.#replaceNumbers(code),
    }));
  }

  /** Replaces the numbers in a file that the reader has copied, and returns its new text. @param {string} file */
  adapt(file) {
    const path = join(this.folder, file);
    const text = this.#replaceNumbers(readFileSync(path, "utf8"));
    writeFileSync(path, text);
    return text;
  }

  /** Saves the blocks that name this file, one after the other. @param {string} file */
  save(file) {
    appendFileSync(join(this.folder, file), this.takeFile(file));
  }

  /** Returns the text of the unused blocks that name this file. @param {string} file */
  takeFile(file) {
    const blocks = this.unused.filter(({ info }) => info.endsWith(` ${file}`));
    assert.ok(blocks.length > 0, `expected a block for ${file}`);
    this.unused = this.unused.filter((block) => !blocks.includes(block));
    return blocks.map(({ code }) => code).join("");
  }

  /** Returns the first unused block of commands that has this text. @param {string} text */
  take(text) {
    const block = this.unused.find(({ info, code }) => info === "sh" && code.includes(text));
    assert.ok(block, `expected a block of commands with ${text}`);
    this.unused = this.unused.filter((other) => other !== block);
    return block.code;
  }

  /** Starts commands in a new terminal. A signal to the result reaches the last command. @param {string} commands */
  start(commands) {
    const lines = commands.trim().split(/(?<!\\)\n/);
    return this.#bash([...lines.slice(0, -1), `exec ${lines.at(-1)}`].join("\n"));
  }

  /** Runs commands that must succeed, and follows their `cd`. @param {string} commands */
  async run(commands) {
    const shell = this.#bash(`${commands}\nprintf '\\nended in %s\\n' "$PWD"`);
    await shell.exited;
    this.folder = await shell.untilPrints(/^ended in (.+)/);
  }

  /** @param {string} code */
  #replaceNumbers(code) {
    return code.replace(/\b\d+\b/g, (number) => `${this.#numbers[number] ?? number}`);
  }

  /** @param {string} script */
  #bash(script) {
    const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("WINGBEAT_")));
    return new Program(["bash", "-ec", script], { t: this.#t, cwd: this.folder, env, isQuiet: true });
  }
}
