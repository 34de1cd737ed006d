// Runs the table with wingbeat/backend on Deno, on Bun, and with the web APIs in place of Node's modules.

import { JAVASCRIPT_DRIVER, WEB_APIS } from "../packages.js";
import { testTable } from "../table.js";
import { OFFLINE, RUNTIMES } from "./runtimes.js";

for (const [name, command] of Object.entries(RUNTIMES)) {
  testTable({ name, command: [...command, JAVASCRIPT_DRIVER], variables: OFFLINE });
}
testTable(WEB_APIS);
