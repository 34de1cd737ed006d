// The messages of one topic, as a list that screen readers announce. Consecutive messages of one user form a group.
// Text and names come from other users, so they are only set as `textContent`, never as HTML.

/**
 * @typedef {object} ChatMessage
 * @property {string} message
 * @property {{id: number, name: string}} from
 * @property {number} [at] milliseconds since 1970
 * @property {string} [id] the sender's ID for the message
 */

/** The maximum number of messages per topic, as in the server's history. Above it, the oldest ones are removed. */
export const MAX_MESSAGES = 500;
/** The sender of a message that names none. */
const SERVER = { id: -1, name: "Server" };
/** Messages of one user form a group if less than this time passes between them. A group shows the name once. */
const GROUP_MS = 5 * 60_000;
/** The number of colours for names. The style sheet has them as `.hue-0` to `.hue-7`. */
const HUES = 8;
/** If the list is scrolled to less than this distance from its end, in pixels, it follows new messages. */
const NEAR_END = 80;

const clock = new Intl.DateTimeFormat(undefined, { hour: "numeric", minute: "2-digit" });
const day = new Intl.DateTimeFormat(undefined, { weekday: "long", day: "numeric", month: "long" });

/**
 * Reads the payload of a `broadcast` event. The HTTP API can broadcast any payload, so every field may be missing.
 * @param {any} payload
 * @returns {ChatMessage}
 */
export function readMessage(payload) {
  const { message, from, at, id } = payload ?? {};
  const name = typeof from === "string" ? from : from?.name;
  return {
    message: typeof message === "string" ? message : JSON.stringify(payload),
    from: typeof name === "string" ? { id: from.id ?? SERVER.id, name } : SERVER,
    at: typeof at === "number" && !Number.isNaN(new Date(at).getTime()) ? at : undefined,
    id: typeof id === "string" ? id : undefined,
  };
}

export class Log {
  /** @type {{id: number, name: string, at: number} | null} */
  #last = null;
  /** Whether the list scrolls to new messages. */
  #follows = true;
  /** The request for the animation frame in which the list will scroll to its end. */
  #scrollFrame = 0;
  #list = document.createElement("ol");
  #empty = paragraph("empty", "No recent messages.");
  #older = paragraph("empty", `Only the last ${MAX_MESSAGES} messages are kept.`);
  #messages = this.#list.getElementsByClassName("said");
  #newest = document.createElement("button");
  #scroller = document.createElement("div");
  element = document.createElement("div");

  constructor() {
    this.element.className = "log";
    this.#scroller.className = "lines";
    this.#scroller.tabIndex = 0;
    this.#scroller.setAttribute("role", "log");
    this.#scroller.setAttribute("aria-label", "Messages");
    this.#older.hidden = true;
    this.#scroller.append(this.#empty, this.#older, this.#list);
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
  append({ message, from, at: sentAt }, mine, quiet) {
    const at = sentAt ?? this.#last?.at ?? Date.now();
    this.#scroller.setAttribute("aria-live", quiet ? "off" : "polite");
    const before = this.#last?.at ?? Date.now();
    if (new Date(before).toDateString() !== new Date(at).toDateString()) this.note(day.format(at));
    const line = document.createElement("li");
    line.className = mine ? "said mine" : "said";
    const follows = this.#last?.id === from.id && this.#last.name === from.name && at - this.#last.at < GROUP_MS;
    line.append(byline(from, sentAt, mine, follows), paragraph("text", message));
    if (follows) line.classList.add("follows");
    this.#add(line, mine);
    this.#last = { ...from, at };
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
    // The second limit is for notes.
    while (this.#messages.length > MAX_MESSAGES || this.#list.childElementCount > 2 * MAX_MESSAGES) {
      this.#list.firstElementChild?.remove();
      this.#older.hidden = false;
    }
    if (this.#messages.length === MAX_MESSAGES) this.#older.hidden = false;
    if (!mine && !this.#follows) {
      this.#newest.hidden = false;
      return;
    }
    // Scrolling makes the browser lay out the page, so scroll once for all lines of a frame.
    cancelAnimationFrame(this.#scrollFrame);
    this.#scrollFrame = requestAnimationFrame(() => this.scrollToEnd());
  }
}

/**
 * Returns the line with a message's sender and time. With `unseen`, only screen readers get the line: that is for
 * messages that directly follow another one of the same user.
 * @param {{id: number, name: string}} from
 * @param {number | undefined} at
 * @param {boolean} mine
 * @param {boolean} unseen
 */
function byline(from, at, mine, unseen) {
  const line = paragraph(unseen ? "by unseen" : "by", "");
  const who = document.createElement("bdi");
  who.className = mine ? "who" : `who hue-${hueOf(from.name)}`;
  who.textContent = from.name;
  line.append(who, " ");
  if (mine) {
    const you = document.createElement("span");
    you.className = "you";
    you.textContent = "you";
    line.append(you, " ");
  }
  if (at !== undefined) {
    const when = document.createElement("time");
    when.dateTime = new Date(at).toISOString();
    when.textContent = clock.format(at);
    line.append(when);
  }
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
export function paragraph(className, text) {
  const element = document.createElement("p");
  element.className = className;
  element.textContent = text;
  return element;
}
