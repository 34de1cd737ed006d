// Plays the scenarios of the plan, and judges what the clients have seen.

import { after, describe, test } from "node:test";

import { PATIENCE } from "../../kit/wait.js";
import { admission } from "./admission.js";
import { closeBrowser } from "./drivers/page.js";
import { plan } from "./plan.js";
import { Stage } from "./stage.js";

/** Small runs mostly wait, so up to this many run at the same time. */
const SIDE_BY_SIDE = 10;

const runs = plan({ isFull: Boolean(process.env.WINGBEAT_ALL), brokers: process.env.WINGBEAT_BROKERS?.split(",") });

after(closeBrowser);

function define(run) {
  const { scenario, broker, crowd, isLarge, exceptions } = run;
  const size = isLarge ? `, ${JSON.stringify(crowd)}` : "";
  const options = { skip: broker.skip, timeout: 20 * PATIENCE };
  test(`${scenario.row}: ${scenario.name} (${broker.name}${size})`, options, async (t) => {
    for (const exception of exceptions) t.diagnostic(exception);
    await admission();
    const stage = await Stage.start(t, run);
    await scenario.play(stage);
    await stage.finish();
  });
}

describe("promises", { concurrency: SIDE_BY_SIDE }, () => runs.filter(({ isLarge }) => !isLarge).forEach(define));
describe("promises to large crowds", () => runs.filter(({ isLarge }) => isLarge).forEach(define));
