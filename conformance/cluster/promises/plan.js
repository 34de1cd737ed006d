// Chooses which scenario runs on which broker, and with which clients.

import { BROKERS, nameOf, PATHS } from "./paths.js";
import { BROKER_FAULTS } from "./scenarios/broker.js";
import { LINK_FAULTS } from "./scenarios/links.js";
import { NODE_FAULTS } from "./scenarios/nodes.js";
import { ORDER } from "./scenarios/order.js";
import { PUSHES } from "./scenarios/pushes.js";
import { STREAM_FAULTS } from "./scenarios/streams.js";

/** @typedef {{ history?: number, room?: number }} Crowd the number of busy topics, with more clients in each */

/**
 * @typedef {object} Scenario
 * @property {string} row its row in a table of the guide, or the heading of its section
 * @property {string} name what happens
 * @property {(stage: import("./stage.js").Stage) => Promise<void>} play causes the fault, and proves that it happened
 * @property {number} seconds about how long it takes; the longest scenarios start first
 * @property {"no broker" | "a broker" | "a broker with files"} [needs] by default, it can run with and without one
 * @property {string[]} [few] its brokers in the selection; by default, all
 * @property {number} [nodes] the number of nodes if there is a broker; by default 2
 * @property {number} [brokerLinks] how many of the first nodes reach the broker through a faulty proxy
 * @property {boolean} [hasBrowser] adds the clients in Chromium
 * @property {boolean} [separatesTopics] gives each topic its own stream of server-sent events, because the plain topic must
 *   go on while a room has stopped
 * @property {boolean} [isForStreams] leaves out the other transports, and makes the server check the tokens of the streams
 * @property {string[]} [exposes] the known defects of foreign clients that would fail it
 * @property {Crowd} [crowd]
 * @property {Crowd[]} [largeCrowds] each has a run of its own in the full plan
 */

/**
 * @typedef {object} Run
 * @property {Scenario} scenario
 * @property {(typeof BROKERS)[number]} broker
 * @property {import("./paths.js").Path[]} paths
 * @property {string[]} exceptions the paths that are left out, each with its reason
 * @property {Crowd} crowd
 * @property {boolean} isLarge whether it has one of the large crowds
 * @property {boolean} isFull whether it is part of the full plan
 */

/** @type {Scenario[]} */
export const SCENARIOS = [...LINK_FAULTS, ...STREAM_FAULTS, ...ORDER, ...NODE_FAULTS, ...BROKER_FAULTS, ...PUSHES];

/**
 * Returns the runs, the longest first.
 * @param {{ isFull?: boolean, brokers?: string[] }} [options] without options, the selection for CI
 * @returns {Run[]}
 */
export function plan({ isFull = false, brokers } = {}) {
  return [...SCENARIOS]
    .sort((first, second) => second.seconds - first.seconds)
    .flatMap((scenario) => {
      const names = brokers ?? (isFull ? undefined : scenario.few);
      const chosen = BROKERS.filter(({ name }) => canRun(scenario, name) && (names?.includes(name) ?? true));
      const large = isFull ? (scenario.largeCrowds ?? []) : [];
      const sizes = [
        { crowd: scenario.crowd ?? {}, isLarge: false },
        ...large.map((crowd) => ({ crowd, isLarge: true })),
      ];
      return chosen.flatMap((broker) =>
        sizes.map((size) => ({ scenario, broker, isFull, ...pathsOf(scenario, isFull), ...size })),
      );
    });
}

/** @param {Scenario} scenario @param {string} broker */
function canRun({ needs }, broker) {
  if (broker === "none") return !needs || needs === "no broker";
  // The Redis of the kit writes nothing to disk.
  return needs !== "no broker" && !(needs === "a broker with files" && broker === "redis");
}

/** @param {Scenario} scenario @param {boolean} isFull */
function pathsOf({ hasBrowser, isForStreams, exposes = [] }, isFull) {
  const takesPart = (/** @type {import("./paths.js").Path} */ { type, transport }) =>
    (hasBrowser || !type.isInBrowser) && (isFull || !type.isOnlyInFullPlan) && !(isForStreams && transport.canPush);
  const all = PATHS.filter(takesPart).map((path) => {
    const defect = exposes.find((name) => path.transport.misses.includes(name) && path.type.misses?.[name]);
    return { path, reason: defect && path.type.misses?.[defect] };
  });
  return {
    paths: all.filter(({ reason }) => !reason).map(({ path }) => path),
    exceptions: all.filter(({ reason }) => reason).map(({ path, reason }) => `without ${nameOf(path)}: ${reason}`),
  };
}
