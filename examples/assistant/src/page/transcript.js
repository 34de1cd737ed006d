// Draws the turns of the conversation, and below them the calls that the room hasn't confirmed. All text goes into text
// nodes, so neither a user nor the model can add HTML.

/**
 * @typedef {{ kind: keyof typeof NOTES, text?: string, reason?: string }} Status
 * @typedef {{ id: string | null, prompt: string, answer: string, status: Status }} Turn
 * @typedef {{ prompt: string } | { index: number, question: string, is_approved: boolean }} Call
 * @typedef {import("/wingbeat.js").SendQueue<Call>} Queue
 */

const NOTES = {
  working: "Working…",
  done: "",
  failed: "The answer failed:",
  question: "",
  replying: "Your reply is on its way.",
  withdrawn: "Your next message withdrew this question. Nothing was done.",
  answered: "Your next message answered this question.",
  declined: "You said no.",
  approved: "You said yes. Working…",
  acted: "You said yes. Done.",
  interrupted: "This answer is incomplete.",
};

/**
 * Returns an element that the page is known to have.
 * @param {string} selector
 * @param {ParentNode} [parent]
 * @returns {any}
 */
export const find = (selector, parent = document) => parent.querySelector(selector);

/** Leaves an unchanged text alone, so that it stays selected and isn't announced again. @param {Node} node @param {string} text */
export function say(node, text) {
  if (node.textContent !== text) node.textContent = text;
}

/**
 * Returns what has become of a turn. A question is open only while nothing follows it.
 * @param {Turn} turn
 * @param {Turn | undefined} next
 * @param {boolean} isSending whether a call is on its way. It can't be taken back, so the page offers no other choice.
 * @returns {Status["kind"]}
 */
function kindOf({ status }, next, isSending) {
  if (status.kind !== "question") return status.kind;
  // In older databases, whose turns have no ID, a message could approve an action.
  if (next) return next.id === null ? "answered" : "withdrawn";
  return isSending ? "replying" : "question";
}

/** @param {Turn[]} turns @param {Queue} queue */
export function drawTranscript(turns, queue) {
  // A message can be among the turns while the queue still waits for its reply.
  const unsent = queue.unsent.filter(({ message }) => !turns.some(({ id }) => id === message.id));
  const isSending = unsent.some(({ status }) => status !== "rejected");
  drawList(find("#turns"), "#turn", turns, (element, turn, index) => {
    const { prompt, answer, status } = turn;
    const kind = kindOf(turn, turns[index + 1], isSending);
    element.dataset.status = kind;
    say(find(".prompt", element), prompt);
    say(find(".answer", element), answer);
    say(find(".note", element), [status.text, NOTES[kind], status.reason].filter(Boolean).join(" "));
    find(".choices", element).hidden = kind !== "question";
    for (const button of element.querySelectorAll("button")) {
      button.onclick = () => queue.add({ index, question: status.text ?? "", is_approved: button.value === "yes" });
    }
  });

  drawList(find("#unsent"), "#call", unsent, (element, { message, status, error }) => {
    element.dataset.status = status;
    const text = "prompt" in message ? message.prompt : `${message.question} ${message.is_approved ? "Yes" : "No"}`;
    say(find(".prompt", element), text);
    say(find(".note", element), status === "rejected" ? `Not sent: ${error.reason}.` : "Sending…");
    find("button", element).hidden = status !== "rejected";
    // A double click must not discard the next message, too.
    find("button", element).onclick = (/** @type {MouseEvent} */ { detail }) => detail < 2 && queue.remove(message.id);
  });
}

/**
 * Gives `list` one copy of the template for each item, and fills it in.
 * @template T
 * @param {HTMLElement} list
 * @param {string} template
 * @param {T[]} items
 * @param {(element: HTMLElement, item: T, index: number) => void} fill
 */
function drawList(list, template, items, fill) {
  while (list.children.length > items.length) list.lastElementChild?.remove();
  for (const [index, item] of items.entries()) {
    const element = list.children[index] ?? list.appendChild(find(template).content.firstElementChild.cloneNode(true));
    fill(element, item, index);
  }
}
