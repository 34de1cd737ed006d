// Reads the file of a board; see `conformance/src/reference_app/board_file.rs`.

import { createHash } from "node:crypto";
import { readdir, readFile } from "node:fs/promises";
import { join } from "node:path";

/** @param {string} rooms the folder of all boards @param {string} topic @returns {Promise<number[]>} */
export async function savedBoard(rooms, topic) {
  const folder = join(rooms, createHash("sha256").update(topic).digest("hex"));
  const generation = Math.max(...(await readdir(folder)).map(Number));
  // The file is missing before the first save, and for a moment when another node loads the board.
  return JSON.parse(await readFile(join(folder, `${generation}`, "items.json"), "utf8").catch(() => "[]"));
}
