// Runs the Python client in a process: the program `python.py`. It needs `conformance/packages/sdk/setup.sh`.

import { join } from "node:path";

import { Program } from "../../../kit/program.js";

const PYTHON = join(import.meta.dirname, "../../../packages/sdk/.venv/bin/python");

/** @param {import("./script.js").Options} options @returns {Promise<import("./script.js").Driver>} */
export async function inPython({ address, report }) {
  const program = new Program([PYTHON, join(import.meta.dirname, "python.py"), `ws://${address}/socket`]);
  program.on("stdout", (line) => report(JSON.parse(line, (_, value) => value ?? undefined)));
  // A command may come after the program was stopped.
  program.child.stdin.on("error", () => {});
  return { run: (command) => program.child.stdin.write(`${JSON.stringify(command)}\n`), stop: () => program.stop() };
}
