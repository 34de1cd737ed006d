// Runs the table with wingbeat/backend on Node.js, and with both classes of the Python package.

import { fileURLToPath } from "node:url";

import { testTable } from "./table.js";

const beside = (path) => fileURLToPath(new URL(path, import.meta.url));

testTable("Node.js", [process.execPath, beside("drivers/javascript.js")]);
for (const name of ["Api", "AsyncApi"]) {
  testTable(`Python's ${name}`, [beside(".venv/bin/python"), "-B", beside("drivers/python.py"), name]);
}
