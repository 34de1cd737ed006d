// Draws the cards, and turns what a person does with them into edits.

/** @typedef {import("./replica.js").Point} Point */
/** @typedef {import("./replica.js").Replica} Replica */

export const COLOURS = ["yellow", "pink", "green", "blue", "violet"];

/** The size of the board in pixels, and of a card. */
const BOARD = { width: 2400, height: 1600 };
const CARD = { width: 224, height: 168 };
const MAX_CHARACTERS = 200;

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

/** Removes halves of surrogate pairs, which the server can't parse. @param {string} text */
export function wholeCharacters(text) {
  return text.replace(/\p{Surrogate}/gu, "");
}

/** The fields have no `maxlength`, because it would silently cut a pasted text. @param {string} text */
export function isTooLong(text) {
  return [...text].length > MAX_CHARACTERS;
}

/** Leaves an unchanged text alone: a screen reader would announce it again. @param {Node} node @param {string} text */
export function say(node, text) {
  if (node.textContent !== text) node.textContent = text;
}

/** Whether the cards are a list, as on a phone, and not at their places. */
export function isList() {
  return !find("#cursors").checkVisibility();
}

/** Scrolls to a card. @param {string} id */
export function revealCard(id) {
  elements.get(id)?.scrollIntoView({ block: "nearest", inline: "nearest" });
}

/** Makes the page show these cards. Elements that stay keep their focus and selection. @param {Replica} replica */
export function drawCards(replica) {
  const { cards } = replica;
  for (const [id, { text, colour, at }] of cards) {
    const element = elements.get(id) ?? createCard(id, replica);
    const field = find("textarea", element);
    if (!hasDraft(element) && field.value !== text) {
      field.value = text;
      fitText(field);
    }
    element.ariaLabel = text || "Empty card";
    element.dataset.colour = colour;
    if (!element.classList.contains("dragged")) place(element, at);
    find(".paint", element).ariaLabel = `Color: ${colour}`;
  }
  for (const [id, element] of elements) {
    const field = find("textarea", element);
    // A deleted card stays while the user is writing on it, so that the next keystrokes still reach it.
    if (cards.has(id) || hasDraft(element) || field === document.activeElement) {
      say(find(".note", element), cards.has(id) ? noteOf(element, replica.isSending(id)) : "Card deleted");
      continue;
    }
    if (element.contains(document.activeElement)) find("main").focus({ preventScroll: true });
    elements.delete(id);
    element.remove();
  }
}

/** While a card has a draft, its `data-was` attribute holds the text that the user began with. @param {HTMLElement} element */
function hasDraft(element) {
  return element.dataset.was !== undefined;
}

/**
 * Returns the last text of a card that the user has seen. A draft hides whatever others have written since it began.
 * @param {HTMLElement} element
 * @param {string} id
 * @param {Replica} replica
 */
function seenText(element, id, replica) {
  return element.dataset.was ?? replica.cards.get(id)?.text ?? "";
}

/** @param {HTMLElement} element @param {boolean} isSending */
function noteOf(element, isSending) {
  if (isTooLong(find("textarea", element).value)) return "Too long to save";
  if (hasDraft(element)) return "Enter saves";
  return isSending ? "Sending…" : "";
}

/** Shrinks the font until the whole text is visible. @param {HTMLElement} field */
function fitText(field) {
  for (let size = 17; size >= 9; size -= 1) {
    field.style.fontSize = `${size}px`;
    if (field.scrollHeight <= field.clientHeight) return;
  }
}

/** @param {HTMLElement} element @param {Point} at */
function place(element, [x, y]) {
  element.style.setProperty("--at", `${x}px ${y}px`);
}

/**
 * @param {string} id
 * @param {Replica} replica
 */
function createCard(id, replica) {
  const element = copy("#card");
  find(".paint", element).addEventListener("click", () => {
    const next = COLOURS.indexOf(element.dataset.colour ?? "") + 1;
    replica.edit(id, { kind: "paint", colour: COLOURS[next % COLOURS.length] });
  });
  makeWritable(element, id, replica);
  makeDeletable(element, id, replica);
  makeMovable(element, id, replica);
  // Cards are in the order of their ids, so they overlap in the same way on all pages.
  const following = [...elements.keys()].sort().find((other) => other > id);
  find("#cards").insertBefore(element, following === undefined ? null : (elements.get(following) ?? null));
  element.dataset.id = id;
  elements.set(id, element);
  return element;
}

/**
 * Sends a draft when the user presses Enter or leaves the card.
 * @param {HTMLElement} element
 * @param {string} id
 * @param {Replica} replica
 */
function makeWritable(element, id, replica) {
  const field = find("textarea", element);
  const send = () => {
    const { was } = element.dataset;
    const text = wholeCharacters(field.value);
    if (was !== undefined && !isTooLong(text)) {
      delete element.dataset.was;
      if (text !== was) replica.edit(id, { kind: "write", was, text });
    }
    drawCards(replica);
  };
  new ResizeObserver(() => fitText(field)).observe(element);
  field.addEventListener("input", () => {
    element.dataset.was = seenText(element, id, replica);
    fitText(field);
    drawCards(replica);
  });
  field.addEventListener("blur", send);
  field.addEventListener("keydown", (event) => {
    if (event.key !== "Enter" || event.shiftKey || event.isComposing) return;
    event.preventDefault();
    send();
  });
}

/**
 * Deletes the card with its draft when the user clicks Delete.
 * @param {HTMLElement} element
 * @param {string} id
 * @param {Replica} replica
 */
function makeDeletable(element, id, replica) {
  const button = find(".delete", element);
  // Taking the focus would end the draft, and someone else's text could replace it in the middle of the click.
  button.addEventListener("mousedown", (event) => event.preventDefault());
  button.addEventListener("click", ({ detail }) => {
    // The second half of a double click would hit the card that has taken this one's place.
    if (detail > 1) return;
    const was = seenText(element, id, replica);
    delete element.dataset.was;
    button.focus();
    replica.edit(id, { kind: "delete", was });
  });
}

/**
 * Sends a new position when the user drops the card or presses an arrow key.
 * @param {HTMLElement} element
 * @param {string} id
 * @param {Replica} replica
 */
function makeMovable(element, id, replica) {
  const handle = find(".move", element);
  const position = () => replica.cards.get(id)?.at ?? onBoard(0, 0);
  let grip = { x: 0, y: 0 };
  let at = onBoard(0, 0);
  handle.addEventListener("pointerdown", ({ pointerId, clientX, clientY }) => {
    at = position();
    grip = { x: clientX - at[0], y: clientY - at[1] };
    handle.setPointerCapture(pointerId);
  });
  handle.addEventListener("pointermove", ({ pointerId, clientX, clientY }) => {
    if (!handle.hasPointerCapture(pointerId)) return;
    at = onBoard(clientX - grip.x, clientY - grip.y);
    element.classList.add("dragged");
    place(element, at);
  });
  handle.addEventListener("lostpointercapture", () => {
    if (!element.classList.contains("dragged")) return;
    element.classList.remove("dragged");
    replica.edit(id, { kind: "move", at });
  });
  handle.addEventListener("keydown", (event) => {
    const step = STEPS[event.key];
    if (!step) return;
    event.preventDefault();
    const [x, y] = position();
    replica.edit(id, { kind: "move", at: onBoard(x + step[0], y + step[1]) });
    revealCard(id);
  });
}
