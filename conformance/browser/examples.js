// Helps to test the examples that keep their rooms in SQLite.

import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const built = (/** @type {string} */ name) => fileURLToPath(new URL(`../../target/debug/${name}`, import.meta.url));

export const ASSISTANT = process.env.ASSISTANT_EXAMPLE ?? built("assistant");
export const BOARD = process.env.BOARD_EXAMPLE ?? built("examples/board");

const folder = mkdtempSync(join(tmpdir(), "wingbeat-examples-"));
// Not in a hook: those of the nodes that outlast a test run later.
process.on("exit", () => rmSync(folder, { recursive: true }));

let files = 0;
export const newFile = () => join(folder, `${files++}.sqlite`);

/** Runs a statement and returns its first row. Node.js 20 has no SQLite. @param {string} file @param {string} text */
export function sql(file, text) {
  const run = `import sqlite3, sys
with sqlite3.connect(sys.argv[1], 30) as db: print(*db.execute(sys.argv[2]).fetchone() or [])`;
  return execFileSync("python3", ["-c", run, file, text], { encoding: "utf8" }).trim();
}

/**
 * Makes the statements of one kind fail, and returns the function that ends this.
 * @param {string} file
 * @param {string} statements such as `INSERT ON actions`
 */
export function breakWrites(file, statements) {
  sql(file, `CREATE TRIGGER fail BEFORE ${statements} BEGIN SELECT raise(ABORT, 'disk full'); END`);
  return () => sql(file, "DROP TRIGGER fail");
}

/**
 * Checks that a page says so if its script fails to load, and only then.
 * @param {import("playwright-core").Browser} browser
 * @param {string} url
 */
export async function checkLoadFailure(browser, url) {
  const page = await browser.newPage();
  const message = page.getByText("The page could not load its script.");
  await page.goto(url);
  await message.waitFor({ state: "detached" });
  await page.route("**/*.js", (route) => route.abort());
  await page.reload();
  await message.waitFor();
  await page.close();
}
