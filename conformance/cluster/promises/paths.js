// The paths on which the promises must hold: the transports, the clients and the brokers.

import { ALL_BROKERS } from "../../kit/brokers.js";
import { client } from "../../kit/clients.js";
import { inNode } from "./drivers/node.js";
import { inPage } from "./drivers/page.js";
import { inPython } from "./drivers/python.js";
import { inRust } from "./drivers/rust.js";
import { withStreams } from "./drivers/streams/driver.js";
import { nodeHost, pageHost, pythonHost } from "./drivers/streams/hosts.js";

/** @typedef {import("./drivers/script.js").Driver} Driver */
/** @typedef {import("./drivers/script.js").Options} Options */

/**
 * @typedef {object} Transport
 * @property {string} name the drivers know it by this name
 * @property {boolean} canPush a client that cannot push only receives
 * @property {number} [tooSlowCode] the close code that a client reports after it was too slow; a stream ends without one
 * @property {string[]} misses the defects of clients that matter with this transport
 */

/**
 * @typedef {object} ClientType
 * @property {string} name
 * @property {(options: Options) => Promise<Driver>} start
 * @property {string[]} [transports] their names; by default, those that can push
 * @property {Record<string, string>} [misses] the known defects of a foreign client, each with its reason
 * @property {boolean} [isInBrowser] a page is costly, so it takes part only if the scenario asks for it
 * @property {boolean} [isOnlyInFullPlan] leaves it out of the selection
 */

/** @typedef {{ transport: Transport, type: ClientType }} Path */

const STREAM = "server-sent events";

/** @type {Transport[]} */
export const TRANSPORTS = [
  { name: "WebSocket", canPush: true, tooSlowCode: 1013, misses: [] },
  { name: "long poll", canPush: true, tooSlowCode: 3410, misses: ["lostSessions", "repeatedPolls", "slowRequests"] },
  { name: STREAM, canPush: false, misses: [] },
];

const slowRequests = "it aborts each request after 20 s, even if bytes still flow";
const repeatedPolls = "it does not confirm what it has received, so a poll that the browser repeats loses broadcasts";

/** @param {string} name @param {import("./drivers/streams/hosts.js").Host} host @returns {ClientType} */
const streamClient = (name, host) => ({ name, start: withStreams(name, host), transports: [STREAM] });

/** @type {ClientType[]} */
export const CLIENTS = [
  { name: "wingbeat", start: inNode("wingbeat") },
  { name: "phoenix", start: inNode("phoenix"), misses: { slowRequests } },
  {
    name: "phoenix 1.7",
    start: inNode("phoenix 1.7"),
    misses: { ...(await client("phoenix 1.7")).misses, slowRequests },
  },
  { name: "Rust", start: inRust },
  { name: "Python", start: inPython, transports: ["WebSocket"] },
  { name: "wingbeat in Chromium", start: inPage(), isInBrowser: true },
  { name: "phoenix in Chromium", start: inPage("phoenix"), isInBrowser: true, misses: { repeatedPolls, slowRequests } },
  // The clients of one host share a page or a process, so they take part in each scenario.
  streamClient("follow", pageHost),
  streamClient("EventSource", pageHost),
  streamClient("@microsoft/fetch-event-source", pageHost),
  streamClient("eventsource 4", nodeHost),
  { ...streamClient("eventsource 5", nodeHost), isOnlyInFullPlan: true },
  { ...streamClient("event-source-polyfill", pageHost), isOnlyInFullPlan: true },
  { ...streamClient("httpx-sse", pythonHost), isOnlyInFullPlan: true },
  { ...streamClient("requests", pythonHost), isOnlyInFullPlan: true },
];

/** The brokers of the kit. With `none`, there is a single node. */
export const BROKERS = [{ name: "none", skip: false }, ...ALL_BROKERS];

/** @type {Path[]} */
export const PATHS = TRANSPORTS.flatMap((transport) =>
  CLIENTS.filter(({ transports }) => transports?.includes(transport.name) ?? transport.canPush).map((type) => ({
    transport,
    type,
  })),
);

/** The paths of a crowd, which must be cheap: JavaScript clients in Node, over WebSockets. Ours is the first. */
export const CHEAP_PATHS = PATHS.slice(0, 3);

/** @param {Path} path */
export const nameOf = ({ type, transport }) => `${type.name} by ${transport.name}`;
