// Helps to test the examples that keep their rooms in SQLite.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { fileURLToPath } from "node:url";

const built = (/** @type {string} */ name) => fileURLToPath(new URL(`../../../target/debug/${name}`, import.meta.url));

export const ASSISTANT = process.env.ASSISTANT_EXAMPLE ?? built("assistant");
export const BOARD = process.env.BOARD_EXAMPLE ?? built("examples/board");

const folder = mkdtempSync(join(tmpdir(), "wingbeat-examples-"));
// Not in a hook: those of the nodes that outlast a test run later.
process.on("exit", () => rmSync(folder, { recursive: true }));

let files = 0;
export const newFile = () => join(folder, `${files++}.sqlite`);

/** Opens a database. Its statements wait up to 30 s for the lock of a server. @param {string} file */
export const openDatabase = (file) => new DatabaseSync(file, { timeout: 30_000 });

/** Runs a statement and returns its first row as text. @param {string} file @param {string} text */
export function sql(file, text) {
  using database = openDatabase(file);
  const [row = {}] = database.prepare(text).all();
  return Object.values(row).join(" ");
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
