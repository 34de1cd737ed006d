// Chooses the rounds of a campaign. They depend only on the seed and on the kinds of faults that the set-up has.

import { randomNumbers } from "../../../kit/random.js";

/**
 * @typedef {object} Fault
 * @property {string} kind
 * @property {"leader" | "all" | number} target the servers that it hits; a number counts around
 * @property {number} after milliseconds before it begins
 * @property {number} lasts milliseconds, for the kinds that have a duration
 */

/**
 * @typedef {object} Round
 * @property {Fault[]} broker one after the other
 * @property {Fault[]} nodes at the same time as those of the broker
 * @property {number} [clientsBack] cuts off half of the clients, from before the faults until this many milliseconds
 *   after them
 * @property {"load" | "quiet" | "long quiet"} traffic when quiet, nobody sends from the first fault on
 */

/**
 * @param {number} seed
 * @param {string[]} brokerKinds
 * @param {string[]} nodeKinds
 * @returns {Generator<Round, never>}
 */
export function* rounds(seed, brokerKinds, nodeKinds) {
  const below = randomNumbers(seed);
  /** @type {<T>(items: T[]) => T} */
  const pick = (items) => /** @type {any} */ (items[below(items.length)]);
  /** Draws each kind once before it repeats one, so that a short campaign has many kinds. @param {string[]} kinds */
  const deck = (kinds) => {
    /** @type {string[]} */
    const left = [];
    return () => {
      if (left.length === 0) left.push(...kinds);
      const [kind = ""] = left.splice(below(left.length), 1);
      /** @type {Fault["target"]} */
      const target = pick(["leader", "leader", "all", below(12)]);
      return { kind, target, after: below(1_500), lasts: 200 + below(pick([2_000, 8_000])) };
    };
  };
  const [brokerFault, nodeFault] = [deck(brokerKinds), deck(nodeKinds)];
  for (;;) {
    yield {
      broker: Array.from({ length: pick([1, 1, 2]) }, brokerFault),
      nodes: Array.from({ length: below(2) }, () => ({ ...nodeFault(), target: below(12) })),
      ...pick([{}, {}, { clientsBack: 0 }, { clientsBack: 3_000 }]),
      traffic: pick(["load", "load", "load", "load", "quiet", "quiet", "quiet", "long quiet"]),
    };
  }
}

/** @param {Round} round */
export function describe({ broker, nodes, clientsBack, traffic }) {
  const faults = [...broker, ...nodes].map(({ kind, target, after, lasts }) => `${kind} (${target}, +${after}, ${lasts} ms)`);
  if (clientsBack !== undefined) faults.push(`clients away (+${clientsBack})`);
  return [traffic, ...faults].join("; ");
}
