// This page's copy of the board: the snapshot of the last join, plus each broadcast since. The page shows its own edits
// on top of that until the room has confirmed them.

import { SendQueue } from "/wingbeat.js";

/** @typedef {[number, number]} Point */
/** @typedef {{ text: string, colour: string, at: Point }} Card */
/** @typedef {{ kind: "add" | "write" | "paint" | "move" | "delete", was?: string } & Partial<Card>} Change */
/** @typedef {{ card: string, change: Change }} Edit */

export class Replica {
  /** @type {Map<string, Card>} */
  #cards = new Map();
  #onChange;

  /**
   * @param {(edit: Edit) => import("/wingbeat.js").Push} push
   * @param {() => void} onChange
   * @param {(card: string) => void} onAdded called when the room has confirmed a new card of this page
   */
  constructor(push, onChange, onAdded) {
    this.#onChange = onChange;
    /** @type {SendQueue<Edit>} */
    this.queue = new SendQueue(push, {
      onChange,
      onSent: ({ card, change }) => change.kind === "add" && onAdded(card),
      storageKey: "unsent:board:team",
    });
  }

  /** The cards to show. A new card appears only after the room has chosen its place. */
  get cards() {
    const cards = new Map(this.#cards);
    for (const { message, status } of this.queue.unsent) {
      const card = cards.get(message.card);
      const { kind, was: _, ...fields } = message.change;
      if (!card || status === "rejected" || kind === "add") continue;
      if (kind === "delete") cards.delete(message.card);
      else cards.set(message.card, { ...card, ...fields });
    }
    return cards;
  }

  /** @param {string} card */
  isSending(card) {
    return this.queue.unsent.some(({ message, status }) => message.card === card && status !== "rejected");
  }

  /** @param {Record<string, Card>} cards */
  handleSnapshot(cards) {
    this.#cards = new Map(Object.entries(cards));
    this.#onChange();
  }

  /**
   * An edit stays in the queue after its broadcast, because only the reply says that it is saved.
   * @param {string} id
   * @param {Card | null} card
   */
  handleBroadcast(id, card) {
    if (card) this.#cards.set(id, card);
    else this.#cards.delete(id);
    this.#onChange();
  }

  /** @param {string} card @param {Change} change */
  edit(card, change) {
    this.queue.add({ card, change });
  }
}
