// The manuals and the examples of earlier releases, to run with the current packages and server.

import { execFileSync } from "node:child_process";
import { mkdtemp, rm, symlink } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { EXAMPLE } from "./example.js";

/** Its `stream` took only a topic. */
export const FIRST = "399604a6069d947498a68609a42dc5c2a2b3567f";
/** Its manual and its example used tickets. */
export const LAST = "7aafdab7973620d61501198ce6b6011a506a8d81";

const git = (/** @type {string[]} */ ...args) => execFileSync("git", args, { cwd: join(EXAMPLE, "../..") });

/** @param {string} release @param {string} path */
export const releasedFile = (release, path) => `${git("show", `${release}:${path}`)}`;

/**
 * Copies a release's example to a folder, and builds its page with the current example's packages.
 * @param {import("node:test").TestContext} t
 * @param {string} release
 */
export async function unpackExample(t, release) {
  const cwd = await mkdtemp(join(tmpdir(), "wingbeat-released-chat-"));
  t.after(() => rm(cwd, { recursive: true }));
  execFileSync("tar", ["--extract"], { cwd, input: git("archive", `${release}:examples/ai-chat`) });
  await symlink(join(EXAMPLE, "node_modules"), join(cwd, "node_modules"));
  execFileSync("npm", ["run", "--silent", "build"], { cwd });
  return cwd;
}
