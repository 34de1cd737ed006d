// The state that each page must reach by itself once the disturbances have ended.

import { isDeepStrictEqual } from "node:util";

import { CHAT, TOPICS } from "./backend.js";

/** @typedef {import("./backend.js").Backend} Backend */
/** @typedef {import("./page.js").Page} Page */

/** The server's default limit of topics per socket. */
export const MAX_TOPICS = 100;

/**
 * Returns the first difference from the goal, if there is one.
 * @param {Backend} backend
 * @param {Page[]} pages
 * @returns {Promise<string | undefined>}
 */
export async function findLack(backend, pages) {
  for (const page of pages) {
    const lack = lackOfViews(page) ?? lackOfQueue(page);
    if (lack) return lack;
  }
  for (const topic of TOPICS) {
    const lack = await lackOfPresence(backend, pages, topic);
    if (lack) return lack;
  }
  return undefined;
}

/** A page with too many topics has as many as the server allows, and each of the others reports its error. @param {Page} page */
function lackOfViews(page) {
  const views = [...page.slots.values(), ...page.rows].map(({ view }) => view);
  const topics = new Set([CHAT, ...views.map(({ topic }) => topic)]);
  const surplus = views.filter(({ error }) => error?.reason === "too many channels joined");
  const expected = Math.max(topics.size - MAX_TOPICS, 0);
  const lacking = views.find((view) => view.lack() && (expected === 0 || !surplus.includes(view)));
  if (lacking) return page.describe(lacking.topic, `${lacking.name} ${lacking.lack()}`);
  if (surplus.length !== expected) return page.describe("", `${surplus.length} topics are left out instead of ${expected}`);
  return undefined;
}

/** @param {Page} page */
function lackOfQueue(page) {
  const { written, sent, unsent } = page.composer;
  const arrived = page.backend.said.get(page.user) ?? [];
  if (unsent.length === 0 && isDeepStrictEqual(sent, written) && isDeepStrictEqual(arrived, written)) return undefined;
  return page.describe(CHAT, `the queue has ${JSON.stringify({ written, sent, arrived, unsent })}`);
}

/** @param {Backend} backend @param {Page[]} pages @param {string} topic */
async function lackOfPresence(backend, pages, topic) {
  const viewsOf = (/** @type {Page} */ page) => Array.from(page.slots.values(), ({ view }) => view).filter((view) => view.topic === topic);
  const listed = pages.filter((page) => viewsOf(page).length > 0 && backend.roleOf(page.user, topic) === "editor");
  const expected = textOf(listed.map(({ user, slots }) => ({ id: user, metas: [{ phx_state: slots.get(topic)?.state }] })));
  for (const presences of await backend.presences(topic)) {
    const found = textOf(Object.entries(presences).map(([id, { metas }]) => ({ id, metas })));
    if (found === expected) continue;
    const wrong = pages.find(({ user }) => partOf(found, user) !== partOf(expected, user));
    const fault = `a node lists "${found}" instead of "${expected}"`;
    return wrong?.describe(topic, fault) ?? fault;
  }
  for (const page of pages) {
    const visible = backend.roleOf(page.user, topic) === "reader" ? "" : expected;
    const wrong = viewsOf(page).find(({ users }) => users && textOf(users) !== visible);
    if (wrong) return page.describe(topic, `${wrong.name} lists "${textOf(wrong.users ?? [])}" instead of "${visible}"`);
  }
  return undefined;
}

/** Describes a presence list, as in `ann=[12] bob=[null]`. @param {{id: string, metas: {phx_state?: unknown}[]}[]} users */
function textOf(users) {
  return users.map(({ id, metas }) => `${id}=${JSON.stringify(metas.map(({ phx_state }) => phx_state))}`).sort().join(" ");
}

/** @param {string} text of a presence list @param {string} user */
function partOf(text, user) {
  return text.split(" ").find((part) => part.startsWith(`${user}=`));
}
