// The messages of one topic, as a list that screen readers announce. Consecutive messages of one user form a group.
// Text and names come from other users, so they are only set as `textContent`, never as HTML.

/** @typedef {{message: string, from: {id: number, name: string}, at: number}} ChatMessage `at` in milliseconds */

/** The maximum number of lines per topic. Above it, the oldest ones are removed. */
const MAX_LINES = 500;
/** Messages of one user form a group if less than this time passes between them. A group shows the name once. */
const GROUP_MS = 5 * 60_000;
/** The number of colours for names. The style sheet has them as `.hue-0` to `.hue-7`. */
const HUES = 8;
/** If the list is scrolled to less than this distance from its end, in pixels, it follows new messages. */
const NEAR_END = 80;

const clock = new Intl.DateTimeFormat(undefined, { hour: "numeric", minute: "2-digit" });
const day = new Intl.DateTimeFormat(undefined, { weekday: "long", day: "numeric", month: "long" });

export class Log {
  /** @type {{id: number, at: number} | null} */
  #last = null;
  /** Whether the list scrolls to new messages. */
  #follows = true;
  #list = document.createElement("ol");
  #empty = paragraph("empty", "No recent messages.");
  #newest = document.createElement("button");
  #scroller = document.createElement("div");
  element = document.createElement("div");

  constructor() {
    this.element.className = "log";
    this.#scroller.className = "lines";
    this.#scroller.tabIndex = 0;
    this.#scroller.setAttribute("role", "log");
    this.#scroller.setAttribute("aria-label", "Messages");
    this.#scroller.append(this.#empty, this.#list);
    this.#scroller.addEventListener("scroll", () => this.#handleScroll(), { passive: true });
    // An on-screen keyboard or a growing message field must not cover the last message.
    new ResizeObserver(() => {
      if (this.#follows) this.scrollToEnd();
    }).observe(this.#scroller);
    this.#newest.className = "newest";
    this.#newest.type = "button";
    this.#newest.textContent = "Newest messages";
    this.#newest.hidden = true;
    this.#newest.addEventListener("click", () => {
      this.scrollToEnd();
      this.#scroller.focus();
    });
    this.element.append(this.#scroller, this.#newest);
  }

  /**
   * @param {ChatMessage} chatMessage
   * @param {boolean} mine whether this user has sent it
   * @param {boolean} quiet whether screen readers do not announce it
   */
  append({ message, from, at }, mine, quiet) {
    this.#scroller.setAttribute("aria-live", quiet ? "off" : "polite");
    const before = this.#last?.at ?? Date.now();
    if (new Date(before).toDateString() !== new Date(at).toDateString()) this.note(day.format(at));
    const line = document.createElement("li");
    line.className = mine ? "said mine" : "said";
    const follows = this.#last?.id === from.id && at - this.#last.at < GROUP_MS;
    line.append(byline(from, at, mine, follows), paragraph("text", message));
    if (follows) line.classList.add("follows");
    this.#add(line, mine);
    this.#last = { id: from.id, at };
  }

  /** Adds a line that no user has written, such as a notice about missing messages. @param {string} text */
  note(text) {
    const line = document.createElement("li");
    line.className = "note";
    line.textContent = text;
    this.#add(line, false);
    this.#last = null;
  }

  scrollToEnd() {
    this.#follows = true;
    this.#scroller.scrollTop = this.#scroller.scrollHeight;
    this.#newest.hidden = true;
  }

  #handleScroll() {
    const { scrollTop, scrollHeight, clientHeight } = this.#scroller;
    this.#follows = scrollHeight - scrollTop - clientHeight < NEAR_END;
    if (this.#follows) this.#newest.hidden = true;
  }

  /**
   * @param {HTMLLIElement} line
   * @param {boolean} mine the list always scrolls to the user's own messages
   */
  #add(line, mine) {
    this.#empty.hidden = true;
    this.#list.append(line);
    while (this.#list.childElementCount > MAX_LINES) this.#list.firstElementChild?.remove();
    if (mine || this.#follows) this.scrollToEnd();
    else this.#newest.hidden = false;
  }
}

/**
 * Returns the line with a message's sender and time. With `unseen`, only screen readers get the line: that is for
 * messages that directly follow another one of the same user.
 * @param {{id: number, name: string}} from
 * @param {number} at
 * @param {boolean} mine
 * @param {boolean} unseen
 */
function byline(from, at, mine, unseen) {
  const line = paragraph(unseen ? "by unseen" : "by", "");
  const who = document.createElement("bdi");
  who.className = mine ? "who" : `who hue-${hueOf(from.name)}`;
  who.textContent = from.name;
  const when = document.createElement("time");
  when.dateTime = new Date(at).toISOString();
  when.textContent = clock.format(at);
  line.append(who, " ");
  if (mine) {
    const you = document.createElement("span");
    you.className = "you";
    you.textContent = "you";
    line.append(you, " ");
  }
  line.append(when);
  return line;
}

/** The colour of a name. It depends only on the name, not on the user. @param {string} name */
export function hueOf(name) {
  let sum = 0;
  for (const letter of name) sum = (sum * 31 + (letter.codePointAt(0) ?? 0)) % 65_521;
  return sum % HUES;
}

/**
 * @param {string} className
 * @param {string} text
 */
function paragraph(className, text) {
  const element = document.createElement("p");
  element.className = className;
  element.textContent = text;
  return element;
}
