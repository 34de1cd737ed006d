// Draws the cards, and turns what a person does with them into edits.

/** @typedef {import("./replica.js").Point} Point */
/** @typedef {import("./replica.js").Replica} Replica */

export const COLOURS = ["yellow", "pink", "green", "blue", "violet"];

/** The size of the board in pixels, and of a card. */
export const BOARD = { width: 2400, height: 1600 };
const CARD = { width: 208, height: 152 };

/** @type {Record<string, Point | undefined>} */
const STEPS = { ArrowLeft: [-24, 0], ArrowRight: [24, 0], ArrowUp: [0, -24], ArrowDown: [0, 24] };

/** @type {Map<string, HTMLElement>} */
const elements = new Map();

/**
 * Returns an element that index.html has.
 * @param {string} selector
 * @param {ParentNode} [parent]
 */
export function find(selector, parent = document) {
  return /** @type {HTMLInputElement} */ (parent.querySelector(selector));
}

/** Returns a copy of a template's element. @param {string} selector */
export function copy(selector) {
  const template = /** @type {HTMLTemplateElement} */ (document.querySelector(selector));
  return /** @type {HTMLElement} */ (document.importNode(template.content, true).firstElementChild);
}

/**
 * Returns the nearest point at which a thing of this size is on the board.
 * @param {number} x
 * @param {number} y
 * @returns {Point}
 */
export function onBoard(x, y, { width, height } = CARD) {
  const clamp = (/** @type {number} */ value, /** @type {number} */ max) => Math.min(Math.max(value, 0), max);
  return [clamp(Math.round(x), BOARD.width - width), clamp(Math.round(y), BOARD.height - height)];
}

/**
 * Returns a field's text as the server accepts it: whole characters within `maxlength`, which an input method can exceed.
 * @param {HTMLInputElement} field
 */
export function textOf(field) {
  return field.value.slice(0, field.maxLength).replace(/\p{Surrogate}/gu, "");
}

/** Whether the cards are a list, as on a phone, and not at their places. */
export function isList() {
  return !find("#cursors").checkVisibility();
}

/** Puts the focus into the text of a card. @param {string} id */
export function focusCard(id) {
  elements.get(id)?.querySelector("textarea")?.focus();
}

/** Makes the page show these cards. Elements that stay keep their focus and selection. @param {Replica} replica */
export function drawCards(replica) {
  const { cards, lateCards } = replica;
  for (const [id, element] of elements) {
    if (cards.has(id)) continue;
    if (element.contains(document.activeElement)) find("#add").focus();
    element.remove();
    elements.delete(id);
  }
  for (const [id, { text, colour, at }] of cards) {
    const element = elements.get(id) ?? createCard(id, replica);
    const field = find("textarea", element);
    if (field.value !== text) field.value = text;
    element.ariaLabel = text || "Empty card";
    element.dataset.colour = colour;
    element.style.setProperty("--at", `${at[0]}px ${at[1]}px`);
    find(".late", element).hidden = !lateCards.has(id);
    find(".paint", element).ariaLabel = `Colour: ${colour}`;
  }
}

/**
 * @param {string} id
 * @param {Replica} replica
 */
function createCard(id, replica) {
  const element = copy("#card");
  const field = find("textarea", element);
  field.addEventListener("input", () => replica.edit("write", { id, text: textOf(field) }));
  find(".delete", element).addEventListener("click", () => replica.edit("delete", { id }));
  find(".paint", element).addEventListener("click", () => {
    const next = COLOURS.indexOf(element.dataset.colour ?? "") + 1;
    replica.edit("paint", { id, colour: COLOURS[next % COLOURS.length] });
  });
  makeMovable(find(".move", element), id, replica);
  // Cards are in the order of their ids, so they overlap in the same way on all pages.
  const following = [...elements.keys()].sort().find((other) => other > id);
  find("#cards").insertBefore(element, following === undefined ? null : (elements.get(following) ?? null));
  element.dataset.id = id;
  elements.set(id, element);
  return element;
}

/**
 * @param {HTMLElement} handle
 * @param {string} id
 * @param {Replica} replica
 */
function makeMovable(handle, id, replica) {
  const position = () => replica.cards.get(id)?.at ?? [0, 0];
  let grip = { x: 0, y: 0 };
  handle.addEventListener("pointerdown", ({ pointerId, clientX, clientY }) => {
    const [x, y] = position();
    grip = { x: clientX - x, y: clientY - y };
    handle.setPointerCapture(pointerId);
  });
  handle.addEventListener("pointermove", ({ pointerId, clientX, clientY }) => {
    if (!handle.hasPointerCapture(pointerId)) return;
    replica.edit("move", { id, at: onBoard(clientX - grip.x, clientY - grip.y) });
  });
  handle.addEventListener("keydown", (event) => {
    const step = STEPS[event.key];
    if (!step) return;
    event.preventDefault();
    const [x, y] = position();
    replica.edit("move", { id, at: onBoard(x + step[0], y + step[1]) });
    handle.parentElement?.scrollIntoView({ block: "nearest", inline: "nearest" });
  });
}
