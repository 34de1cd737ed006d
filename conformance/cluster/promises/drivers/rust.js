// Runs the Rust client in a process: the program `conformance/src/bin/driven-client.rs`.

import { dirname, join } from "node:path";

import { Program, variable } from "../../../kit/program.js";

/** @param {import("./script.js").Options} options @returns {Promise<import("./script.js").Driver>} */
export async function inRust({ address, transport, maxBufferedBytes, report }) {
  const path = join(dirname(variable("WINGBEAT_REFERENCE_APP")), "driven-client");
  const program = new Program([path, `ws://${address}/socket`, transport, ...(maxBufferedBytes ? [`${maxBufferedBytes}`] : [])]);
  program.on("stdout", (line) => report(JSON.parse(line, (_, value) => value ?? undefined)));
  // A command may come after the program was stopped.
  program.child.stdin.on("error", () => {});
  return { run: (command) => program.child.stdin.write(`${JSON.stringify(command)}\n`), stop: () => program.stop() };
}
