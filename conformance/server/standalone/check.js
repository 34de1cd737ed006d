// Runs commands that end by themselves, such as `wingbeat serve --check`.

import { execFile } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after } from "node:test";

import { variable } from "../../kit/program.js";

/** @typedef {Record<string, string | undefined>} Variables */

/** The folder in which the commands run. */
export const folder = mkdtempSync(join(tmpdir(), "wingbeat-settings-"));
after(() => rmSync(folder, { recursive: true }));

/** Writes a file into that folder, and returns its path. @param {string} name @param {string | Buffer} content */
export function write(name, content) {
  writeFileSync(join(folder, name), content);
  return join(folder, name);
}

/** Reads a file of the repository. @param {string} path */
export const read = (path) => readFileSync(new URL(`../../../${path}`, import.meta.url), "utf8");

/**
 * @param {string[]} args
 * @param {Variables} [env]
 * @returns {Promise<{ isOk: boolean, stdout: string, stderr: string }>}
 */
export function run(args, env = {}, program = variable("WINGBEAT_BINARY")) {
  return new Promise((resolve) => {
    execFile(program, args, { env, cwd: folder }, (error, stdout, stderr) => resolve({ isOk: !error, stdout, stderr }));
  });
}

/** @param {Variables} env @param {string[]} flags */
export const check = (env, ...flags) => run(["serve", "--check", ...flags], env);

/** Returns the printed settings, or throws the error of the check. @param {Parameters<typeof check>} args */
export async function rules(...args) {
  const { isOk, stdout, stderr } = await check(...args);
  if (!isOk) throw new Error(stderr);
  return stdout;
}
