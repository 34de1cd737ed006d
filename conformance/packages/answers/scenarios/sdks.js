// Bundles code with the sources of the npm package, and with the lowest or the latest version of the AI SDK.

import { randomUUID } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { build } from "rolldown";

const SOURCES = join(import.meta.dirname, "../../../../js");
const MODULES = join(import.meta.dirname, "../../../node_modules");
const REACT_18 = join(import.meta.dirname, "../../package/react18/node_modules");

const ENTRIES = {
  "wingbeat/ai-sdk/backend": join(SOURCES, "ai-sdk/backend.js"),
  "wingbeat/ai-sdk": join(SOURCES, "ai-sdk.js"),
  "wingbeat/backend": join(SOURCES, "backend-node.js"),
  wingbeat: join(SOURCES, "wingbeat.js"),
};

/** The folders of the peer dependencies. */
export const SDKS = {
  latest: {
    ai: join(MODULES, "ai"),
    "@ai-sdk/react": join(MODULES, "@ai-sdk/react"),
    react: join(MODULES, "react"),
    "react-dom": join(MODULES, "react-dom"),
  },
  lowest: {
    ai: join(MODULES, "ai-lowest"),
    "@ai-sdk/react": join(MODULES, "ai-lowest-react"),
    react: join(REACT_18, "react"),
    "react-dom": join(REACT_18, "react-dom"),
  },
};

/** @typedef {keyof typeof SDKS} Sdk */

const folder = mkdtempSync(join(tmpdir(), "wingbeat-scenarios-"));
process.on("exit", () => rmSync(folder, { recursive: true, force: true }));

/** @type {Map<string, Promise<string>>} */
const bundles = new Map();

/** Returns the path of the bundle. @param {string} file relative to this folder @param {Sdk} sdk */
export function bundle(file, sdk) {
  const key = `${sdk} ${file}`;
  const path = bundles.get(key) ?? write(file, sdk);
  bundles.set(key, path);
  return path;
}

/** @param {string} file @param {Sdk} sdk */
async function write(file, sdk) {
  const path = join(folder, `${randomUUID()}.mjs`);
  await build({
    input: join(import.meta.dirname, file),
    platform: "node",
    // The paths in js/tsconfig.json name declarations.
    tsconfig: false,
    resolve: { alias: { ...ENTRIES, ...SDKS[sdk] } },
    output: { file: path, codeSplitting: false },
    logLevel: "silent",
  });
  return path;
}
