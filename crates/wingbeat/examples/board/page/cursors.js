// Live cursors. The room only passes them on, so each page repeats its position, and hides cursors that fall silent.

import { copy, find, isList, onBoard } from "./cards.js";

/** @typedef {import("./replica.js").Point} Point */

const SEND_MS = 50;
const REPEAT_MS = 1500;
const HIDE_MS = 4000;

/** @type {Map<number, { element: HTMLElement, timer: number }>} by the id of the member */
const cursors = new Map();

/**
 * Reports where the pointer is on the board, or `null` when it leaves.
 * @param {(at: Point | null) => void} send
 */
export function watchPointer(send) {
  const board = find("#board");
  /** @type {Point | null} */
  let at = null;
  let due = Infinity;
  board.addEventListener("pointermove", ({ clientX, clientY }) => {
    const { left, top } = board.getBoundingClientRect();
    at = isList() ? null : onBoard(clientX - left, clientY - top, { width: 0, height: 0 });
    due = 0;
  });
  board.addEventListener("pointerleave", () => {
    at = null;
    due = 0;
  });
  setInterval(() => {
    if (performance.now() < due) return;
    due = at ? performance.now() + REPEAT_MS : Infinity;
    send(at);
  }, SEND_MS);
}

/**
 * Moves the cursor of another member, or hides it.
 * @param {number} member
 * @param {string} name
 * @param {Point | null} at
 */
export function drawCursor(member, name, at) {
  const known = cursors.get(member);
  clearTimeout(known?.timer);
  if (!at) {
    known?.element.remove();
    cursors.delete(member);
    return;
  }
  const element = known?.element ?? find("#cursors").appendChild(copy("#cursor"));
  // With a step of 137 degrees, members with neighbouring ids get very different colours.
  element.style.setProperty("--hue", `${((member % 360) * 137) % 360}`);
  element.style.translate = `${at[0]}px ${at[1]}px`;
  find("span", element).textContent = name;
  cursors.set(member, { element, timer: window.setTimeout(() => drawCursor(member, name, null), HIDE_MS) });
}

export function hideCursors() {
  for (const member of cursors.keys()) drawCursor(member, "", null);
}
