// Finds the programs of other projects that tests start, such as brokers and proxies.

import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";

/** Debian puts servers into /usr/sbin, which only root has in PATH. */
const FOLDERS = [...(process.env.PATH ?? "").split(delimiter), "/usr/sbin"];

/** @param {string} program */
const find = (program) => FOLDERS.map((folder) => join(folder, program)).find((path) => existsSync(path));

/** Returns the path of a program. Throws if it is not installed. @param {string} program */
export function pathOf(program) {
  const path = find(program);
  if (!path) throw new Error(`expected ${program} in PATH or /usr/sbin; install it`);
  return path;
}

/**
 * Returns the option `skip` for a test that needs this program. If the variable CI is set, no test is skipped: without
 * the program, it fails in `pathOf`.
 * @param {string} program
 */
export const skipWithout = (program) => !process.env.CI && !find(program) && `${program} is not installed`;
