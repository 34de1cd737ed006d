// The commands that start the driver of each package.

import { fileURLToPath } from "node:url";

/**
 * @typedef {object} Package
 * @property {string} name
 * @property {string[]} command
 * @property {Record<string, string>} [variables]
 * @property {boolean} [isSynchronous] the driver makes each call on a thread of its own
 * @property {boolean} [usesFetch] the runtime manages the connections
 */

/** @param {string} path */
const beside = (path) => fileURLToPath(new URL(path, import.meta.url));

export const PYTHON = beside(".venv/bin/python");
export const JAVASCRIPT_DRIVER = beside("drivers/javascript.js");

/** @type {Package[]} */
export const PACKAGES = [
  { name: "Node.js", command: [process.execPath, JAVASCRIPT_DRIVER] },
  { name: "Python's Api", command: [PYTHON, "-B", beside("drivers/python.py"), "Api"], isSynchronous: true },
  { name: "Python's AsyncApi", command: [PYTHON, "-B", beside("drivers/python.py"), "AsyncApi"] },
];

/** What runtimes without Node's modules get, such as Cloudflare Workers. @type {Package} */
export const WEB_APIS = {
  name: "Node.js with the web APIs",
  command: [process.execPath, "--conditions=workerd", JAVASCRIPT_DRIVER],
  usesFetch: true,
};
