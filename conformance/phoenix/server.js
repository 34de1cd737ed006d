// Runs the reference app as a child process, on a free port.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";

import { holdAddress } from "../kit/port.js";

const binary = process.env.WINGBEAT_REFERENCE_APP;

/** Starts the app. After a stop, its address stays reserved: pass it here to start the app there again. */
export async function start(address) {
  if (!binary) throw new Error("WINGBEAT_REFERENCE_APP must name the reference app; `cargo xtask conformance phoenix` does");
  const listen = address ?? (await holdAddress());
  const child = spawn(binary, ["--listen", listen], { stdio: ["ignore", "pipe", "inherit"], env: { ...process.env, RUST_BACKTRACE: "0" } });
  const exited = once(child, "exit");
  const lines = createInterface({ input: child.stdout });
  for await (const line of lines) {
    if (!line.startsWith("listening on ")) continue;
    child.stdout.resume();
    return {
      address: line.slice("listening on ".length),
      async stop() {
        child.kill("SIGKILL");
        await exited;
      },
    };
  }
  throw new Error(`the reference app ended before it listened: ${(await exited).join(" ")}`);
}
