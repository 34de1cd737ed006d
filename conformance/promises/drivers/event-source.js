// Follows topics with Chromium's `EventSource`, and the function of the guide that opens it again after a refusal. All
// clients share one page, so they are cheap enough for each scenario. Their streams come from other origins.

import { FOLLOW_MODULE } from "../../kit/follow.js";
import { moduleFrom, newPage } from "./page.js";

/** @typedef {import("./script.js").Options} Options */

/** The `report` of each client. The index is the client's number in the page. @type {Options["report"][]} */
const reporters = [];

/** @type {ReturnType<typeof openPage> | undefined} */
let shared;

/** @param {string} address */
async function openPage(address) {
  const page = await newPage(address);
  await page.exposeFunction("report", (/** @type {string} */ json) => {
    for (const { number, report } of JSON.parse(json)) reporters[number]?.(report);
  });
  const modules = [await moduleFrom("./streams.js"), FOLLOW_MODULE];
  return page.evaluateHandle(async (modules) => {
    const [{ Streams }, { follow }] = await Promise.all(modules.map((url) => import(url)));
    return new Streams(follow, Reflect.get(window, "report"));
  }, modules);
}

/** @param {Options} options @returns {Promise<import("./script.js").Driver>} */
export async function withEventSource({ address, separatesTopics, report }) {
  shared ??= openPage(address);
  const streams = await shared;
  const number = reporters.push(report) - 1;
  /** @type {string[]} */
  const joins = [];
  let flushed = Promise.resolve();
  const flush = () => {
    const groups = separatesTopics ? joins.splice(0).map((topic) => [topic]) : [joins.splice(0)];
    return streams.evaluate((streams, client) => streams.open(client), { number, address, groups });
  };
  return {
    run(command) {
      if (command.type !== "join") throw new Error(`expected the command join for a stream, got ${command.type}`);
      if (joins.push(command.topic) === 1) flushed = flushed.then(flush);
    },
    stop: () => flushed.then(() => streams.evaluate((streams, number) => streams.close(number), number)),
  };
}
