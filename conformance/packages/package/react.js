// Loads the sources of `wingbeat/react` with each supported version of React, in jsdom.

import { rmSync } from "node:fs";
import { cp, mkdtemp, realpath, symlink } from "node:fs/promises";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { pathToFileURL } from "node:url";
import { JSDOM } from "jsdom";

const MODULES = { 18: "react18/node_modules", 19: "../../node_modules" };

const { window } = new JSDOM();
Object.assign(globalThis, { window, document: window.document });

/**
 * Copies the sources into a folder from which they find this version of React, and imports them.
 * @param {18 | 19} version
 * @returns {Promise<any>}
 */
async function loadReact(version) {
  const folder = await realpath(await mkdtemp(join(tmpdir(), "wingbeat-react-")));
  process.on("exit", () => rmSync(folder, { recursive: true }));
  await cp(join(import.meta.dirname, "../../../js"), folder, { recursive: true, filter: (path) => basename(path) !== "tests" });
  await symlink(join(import.meta.dirname, MODULES[version]), join(folder, "node_modules"));
  const require = createRequire(join(folder, "react.js"));
  const react = ["react", "react-dom", "react-dom/server", "react-dom/client"].map((name) => require(name));
  if (!react[0].version.startsWith(`${version}.`)) throw new Error(`expected React ${version}, found ${react[0].version}`);
  const own = await Promise.all(["wingbeat.js", "react.js"].map((name) => import(pathToFileURL(join(folder, name)).href)));
  return Object.assign({ folder }, ...react, ...own);
}

/** By version: the exports of React, of its renderers, of the client and of the hooks, and the `folder` of the sources. */
export const LIBRARIES = { 18: await loadReact(18), 19: await loadReact(19) };
