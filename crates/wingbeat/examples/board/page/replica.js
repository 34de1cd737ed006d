// This page's copy of the board: the snapshot of the last join, plus each broadcast since. The page shows its own edits
// on top of that until the room has confirmed them.

/** @typedef {[number, number]} Point */
/** @typedef {{ text: string, colour: string, at: Point }} Card */
/** @typedef {{ event: string, payload: { id: string, card?: Card } & Partial<Card> }} Edit */

/** After these errors the page sends an edit again. That is safe: an edit that runs twice has no further effect. */
const PASSING_ERRORS = [
  "room unavailable",
  "room busy",
  "room crashed",
  "no answer",
  "not saved",
  "busy",
  "rate_limited",
  "timeout",
];
const RETRY_MS = 500;
/** The pause between two edits. A drag sends only its newest position after each. */
const PAUSE_MS = 25;
/** An edit is late if the room has not confirmed it in this time. A lost connection can take far longer to notice. */
const LATE_MS = 1000;

/**
 * Changes `cards` as `handle_call` in room.rs does.
 * @param {Map<string, Card>} cards
 * @param {Edit} edit
 */
function apply(cards, { event, payload: { id, card: added, ...fields } }) {
  const card = cards.get(id);
  if (event === "delete") cards.delete(id);
  else if (card) cards.set(id, { ...card, ...fields });
  else if (added) cards.set(id, added);
}

export class Replica {
  /** @type {Map<string, Card>} */
  #confirmed = new Map();
  /** @type {Map<string, Edit & { since: number }>} the newest edit of each kind and card, and since when one waits */
  #unconfirmed = new Map();
  /** @type {import("/wingbeat.js").Channel | undefined} */
  #channel;
  /** @type {object | undefined} stands for the one push that is on its way */
  #attempt;

  /**
   * @param {() => void} onChange
   * @param {(reason: string, edit: Edit) => void} onRefusal
   */
  constructor(onChange, onRefusal) {
    this.onChange = onChange;
    this.onRefusal = onRefusal;
  }

  /** The cards to show. */
  get cards() {
    const cards = new Map(this.#confirmed);
    for (const edit of this.#unconfirmed.values()) apply(cards, edit);
    return cards;
  }

  get hasUnconfirmedEdits() {
    return this.#unconfirmed.size > 0;
  }

  /** The ids of the cards that have a late edit. */
  get lateCards() {
    const late = [...this.#unconfirmed.values()].filter(({ since }) => performance.now() - since >= LATE_MS);
    return new Set(late.map(({ payload }) => payload.id));
  }

  /**
   * Starts again from the reply to a join.
   * @param {import("/wingbeat.js").Channel} channel
   * @param {Record<string, Card>} cards
   */
  handleSnapshot(channel, cards) {
    this.#channel = channel;
    this.#confirmed = new Map(Object.entries(cards));
    this.#sendNext();
    this.onChange();
  }

  /** @param {Edit} edit */
  handleBroadcast(edit) {
    apply(this.#confirmed, edit);
    this.onChange();
  }

  /**
   * Shows an edit at once, and sends it as soon as the page is connected.
   * @param {string} event
   * @param {Edit["payload"]} payload
   */
  edit(event, payload) {
    // The room would refuse a text that comes after the deletion of its card.
    if (event === "delete") this.#unconfirmed.delete(`write ${payload.id}`);
    const key = `${event} ${payload.id}`;
    this.#unconfirmed.set(key, { event, payload, since: this.#unconfirmed.get(key)?.since ?? performance.now() });
    if (!this.#attempt) this.#sendNext();
    this.onChange();
  }

  #sendNext() {
    const [next] = this.#unconfirmed;
    this.#attempt = undefined;
    if (!next || !this.#channel?.canPush()) return;
    const [key, edit] = next;
    const attempt = {};
    this.#attempt = attempt;
    const settle = (/** @type {string | undefined} */ error) => {
      if (this.#attempt !== attempt) return;
      const isPassing = error !== undefined && PASSING_ERRORS.includes(error);
      if (!isPassing) this.#forget(key, edit);
      if (error && !isPassing) this.onRefusal(error, edit);
      setTimeout(() => this.#attempt === attempt && this.#sendNext(), isPassing ? RETRY_MS : PAUSE_MS);
      this.onChange();
    };
    this.#channel
      .push(edit.event, edit.payload)
      .receive("ok", () => settle(undefined))
      .receive("error", ({ reason }) => settle(reason))
      .receive("timeout", () => settle("timeout"));
  }

  /**
   * Removes an edit that was answered. A newer one of its kind goes to the end of the queue.
   * @param {string} key
   * @param {Edit} edit
   */
  #forget(key, edit) {
    const newest = this.#unconfirmed.get(key);
    this.#unconfirmed.delete(key);
    if (newest && newest !== edit) this.#unconfirmed.set(key, { ...newest, since: performance.now() });
  }
}
