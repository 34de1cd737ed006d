// The commands that run a script on Deno and on Bun. Their npm packages would need install scripts to link to these.

import { fileURLToPath } from "node:url";

/** @param {string} path */
const installed = (path) => fileURLToPath(new URL(`node_modules/${path}`, import.meta.url));

const DENO = installed(`@deno/linux-${process.arch}-glibc/deno`);
const BUN = installed(`@oven/bun-linux-${process.arch.replace("arm64", "aarch64")}/bin/bun`);

export const RUNTIMES = {
  Deno: [DENO, "run", "--no-lock", "--allow-net=127.0.0.1", "--allow-env"],
  Bun: [BUN, "--no-install"],
};

/** With these variables, neither contacts its maker. */
export const OFFLINE = { DENO_NO_UPDATE_CHECK: "1", DO_NOT_TRACK: "1" };
