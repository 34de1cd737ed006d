// Runs the table with wingbeat/backend on Deno and on Bun.

import { fileURLToPath } from "node:url";

import { testTable } from "../table.js";
import { OFFLINE, RUNTIMES } from "./runtimes.js";

const driver = fileURLToPath(new URL("../drivers/javascript.js", import.meta.url));

for (const [name, command] of Object.entries(RUNTIMES)) testTable(name, [...command, driver], OFFLINE);
