// Runs the table with wingbeat/backend on Node.js, and with both classes of the Python package.

import { PACKAGES } from "./packages.js";
import { testTable } from "./table.js";

for (const tested of PACKAGES) testTable(tested);
