// The panel with channel topics: members, traffic and presences.

import { element, find } from "./element.js";
import { count, counted } from "./figures.js";
import { readJson } from "./json.js";
import { tree } from "./tree.js";

/** @typedef {import("./protocol.js").Topic} Topic */

/** The maximum number of listed topics. Those with the most messages come first. */
const MAX_TOPICS = 500;
/** The maximum number of listed members per topic. */
const MAX_MEMBERS = 200;

export class Topics {
  /** @type {Set<string>} the expanded topics */
  #open = new Set();
  #shown = "";
  #handlers;

  /**
   * @param {object} handlers
   * @param {(connection: number) => void} handlers.chosen
   * @param {(topic: string) => void} handlers.filtered shows the frames of a topic
   */
  constructor(handlers) {
    this.#handlers = handlers;
  }

  /** @param {Topic[]} topics */
  update(topics) {
    // Leaves an unchanged table alone, so that selection and focus are not lost.
    const shown = JSON.stringify(topics);
    if (shown === this.#shown) return;
    this.#shown = shown;
    const sorted = [...topics].sort((a, b) => b.messages - a.messages || a.topic.localeCompare(b.topic));
    const focused = document.activeElement?.id;
    const headings = ["Topic", "Members", "Messages", "A second", "Present"].map((name) =>
      element("th", { scope: "col" }, name),
    );
    const lines = sorted.slice(0, MAX_TOPICS).flatMap((topic, index) => this.#lines(topic, index));
    const rest =
      topics.length > MAX_TOPICS
        ? [element("p", { class: "hint" }, `${counted(topics.length - MAX_TOPICS, "quieter topic")} not shown.`)]
        : [];
    const table = element("table", element("thead", element("tr", ...headings)), element("tbody", ...lines));
    find("topics").replaceChildren(
      ...(topics.length > 0 ? [table, ...rest] : [element("p", { class: "empty" }, "No client has joined a topic.")]),
    );
    if (focused) document.getElementById(focused)?.focus();
  }

  /** @param {Topic} topic @param {number} index */
  #lines(topic, index) {
    const { members, everywhere = 0, messages, perSecond, presences } = topic;
    const isOpen = this.#open.has(topic.topic);
    const more = element(
      "tr",
      { id: `topic-${index}-more`, hidden: !isOpen },
      element("td", { colspan: 5 }, ...(isOpen ? this.#members(topic) : [])),
    );
    const toggle = element(
      "button",
      {
        type: "button",
        class: "link code",
        id: `topic-${index}`,
        "aria-expanded": `${isOpen}`,
        "aria-controls": more.id,
      },
      topic.topic,
    );
    toggle.addEventListener("click", () => {
      const opens = more.hidden;
      if (opens) this.#open.add(topic.topic);
      else this.#open.delete(topic.topic);
      more.hidden = !opens;
      toggle.setAttribute("aria-expanded", `${opens}`);
      more.firstElementChild?.replaceChildren(...(opens ? this.#members(topic) : []));
    });
    const figures = [
      // `everywhere` counts the members on all nodes. If other nodes have members too, show both numbers.
      everywhere > members.length ? `${count(members.length)} of ${count(everywhere)}` : count(members.length),
      count(messages),
      count(Math.round(perSecond * 10) / 10),
      presences ? count(presences.length) : "–",
    ];
    return [
      element("tr", element("th", { scope: "row" }, toggle), ...figures.map((figure) => element("td", figure))),
      more,
    ];
  }

  /** @param {Topic} topic */
  #members({ topic, members, presences }) {
    const links = members
      .slice(0, MAX_MEMBERS)
      .map((id) =>
        element(
          "li",
          element("button", { type: "button", class: "link", click: () => this.#handlers.chosen(id) }, `Socket ${id}`),
        ),
      );
    const rest =
      members.length > MAX_MEMBERS
        ? [element("li", { class: "hint" }, `and ${count(members.length - MAX_MEMBERS)} more`)]
        : [];
    const filter = element(
      "button",
      { type: "button", click: () => this.#handlers.filtered(topic) },
      "Show its frames",
    );
    const present = (presences ?? []).map(({ key, metas }) => tree(readJson(metas), key, 3));
    return [
      element("p", filter),
      element("ul", { class: "members" }, ...links, ...rest),
      element("div", { class: "code" }, ...present),
    ];
  }
}
