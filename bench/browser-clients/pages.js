// The pages that `hooks.js` times. Their rows render no elements, so the times include React but not the DOM.

import { positionOf } from "./libraries.js";
import { createElement, memo, useEffect, usePresence, useState, useTopic } from "./react.js";

/**
 * @typedef {object} Page
 * @property {string} name
 * @property {(props: {size: number}) => unknown} List
 * @property {(size: number, joinRef: string) => unknown[][]} [afterJoin] the server's messages after it accepts a join
 * @property {(size: number, n: number) => unknown[]} update the server's message for the nth update, counted from 1
 */

/** What the components have done so far. A row is ready once it has its first data. */
export const counts = { renders: 0, readyRows: 0 };

function markReady() {
  counts.readyRows += 1;
}

/** @template T @param {number} length @param {(n: number) => T} make */
const list = (length, make) => Array.from({ length }, (_, n) => make(n));

/** @param {string} topic @param {number} n @param {object} payload */
const broadcast = (topic, n, payload) => [null, positionOf(n), topic, "changed", payload];

/** Shows the changes of one order. @param {{topic: string, id: number}} props */
function Order({ topic, id }) {
  const [, setOrder] = useState(null);
  const changed = (/** @type {{id: number}} */ order) => {
    if (order.id === id) setOrder(order);
  };
  useTopic(topic, { onLoad: markReady, on: { changed } });
  counts.renders += 1;
  return null;
}

/** A row that gets its data from the list. */
const Item = memo(() => {
  useEffect(markReady, []);
  counts.renders += 1;
  return null;
});

/**
 * React takes quadratic time to add many rows to an existing element, so the element comes with its first rows.
 * @param {unknown[]} rows
 */
const listElement = (rows) => (rows.length > 0 ? createElement("ul", null, rows) : null);

function People() {
  const { users } = usePresence("board");
  counts.renders += 1;
  return listElement(users.map((user) => createElement(Item, { key: user.id, user })));
}

/** @param {{size: number}} props */
function Inbox({ size }) {
  const [notes, setNotes] = useState([]);
  const changed = (/** @type {object} */ note) => setNotes((/** @type {object[]} */ notes) => [...notes, note]);
  useTopic("inbox", { history: { last: size }, onLoad: () => setNotes([]), on: { changed } });
  counts.renders += 1;
  return listElement(notes.map((/** @type {{id: number}} */ note) => createElement(Item, { key: note.id, note })));
}

/** A user's entry after a number of changes. @param {number} id @param {number} changes */
const entryOf = (id, changes) => [`user-${id}`, { metas: [{ phx_ref: `${id}.${changes}`, name: "Ann", changes }] }];

/** @param {number} n */
const noteOf = (n) => broadcast("inbox", n, { id: n, text: "Your order is on its way." });

/** @type {Page[]} */
export const PAGES = [
  {
    name: "a topic for each row",
    List: ({ size }) => list(size, (id) => createElement(Order, { key: id, id, topic: `order:${id}` })),
    update: (size, n) => broadcast(`order:${n % size}`, n, { id: n % size, status: "shipped" }),
  },
  {
    name: "one topic for all rows",
    List: ({ size }) => list(size, (id) => createElement(Order, { key: id, id, topic: "orders" })),
    update: (size, n) => broadcast("orders", n, { id: n % size, status: "shipped" }),
  },
  {
    name: "presence list",
    List: People,
    afterJoin(size, joinRef) {
      return [[joinRef, null, "board", "presence_state", Object.fromEntries(list(size, (id) => entryOf(id, 0)))]];
    },
    update(_, n) {
      const diff = { joins: Object.fromEntries([entryOf(7, n)]), leaves: Object.fromEntries([entryOf(7, n - 1)]) };
      return [null, null, "board", "presence_diff", diff];
    },
  },
  {
    name: "message list",
    List: Inbox,
    afterJoin: (size) => list(size, (n) => noteOf(n + 1)),
    update: (size, n) => noteOf(size + n),
  },
];
