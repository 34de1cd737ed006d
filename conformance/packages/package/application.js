// Creates an empty application outside the checkout, and installs the client in it with npm.

import { execFile } from "node:child_process";
import { mkdir, mkdtemp, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";

import { variable } from "../../kit/program.js";

const run = promisify(execFile);

/** Installs the folder that `wingbeat client` writes. Returns the application's folder. */
export async function installFolder(folder = "./vendor/wingbeat") {
  const home = await create();
  await run(variable("WINGBEAT_BINARY"), ["client", "--out", folder], { cwd: home, env: {} });
  return install(home, folder);
}

/**
 * Installs the tarball of `cargo xtask pack`. Returns the application's folder.
 * @param {Record<string, string>} [versions] by name; the application already has empty packages with these versions
 */
export async function installTarball(versions = {}) {
  const home = await create();
  for (const [name, version] of Object.entries(versions)) {
    await mkdir(join(home, "vendor", name), { recursive: true });
    await writeFile(join(home, "vendor", name, "package.json"), JSON.stringify({ name, version }));
    await install(home, `./vendor/${name}`);
  }
  return install(home, variable("WINGBEAT_PACKAGE"));
}

/** Creates the application in a temporary folder of its own, which the test has to remove. */
async function create() {
  const home = join(await mkdtemp(join(tmpdir(), "wingbeat-package-")), "app");
  await mkdir(home);
  await writeFile(join(home, "package.json"), '{ "type": "module" }');
  return home;
}

/** @param {string} home @param {string} source */
async function install(home, source) {
  await run("npm", ["install", "--offline", "--no-audit", "--no-fund", source], { cwd: home });
  return home;
}
