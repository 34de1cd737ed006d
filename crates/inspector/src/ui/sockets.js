// The list of connections, with a search. The list is updated every second and its lines can move, so the chosen and
// the focused line are tracked by their connection's id.

import { stateOf } from "./connection.js";
import { element, escaped, find } from "./element.js";
import { bytes, count, counted, duration, memory } from "./figures.js";
import { List } from "./list.js";

/** @typedef {import("./protocol.js").Connection} Connection */
/** @typedef {import("./protocol.js").Connections} Connections */
/** @typedef {import("./protocol.js").Tally} Tally */

/** The short name of a browser or program: `Chrome 143`. @param {string} userAgent */
export function programOf(userAgent) {
  // Edge and Opera also list Chrome and Safari in their user agent.
  const known = /(Edg|OPR|Firefox|Chrome|Version)\/(\d+)/.exec(userAgent.replace(/.*(?=\b(?:Edg|OPR)\/)/, ""));
  const names = /** @type {Record<string, string>} */ ({ Edg: "Edge", OPR: "Opera", Version: "Safari" });
  if (known?.[1]) return `${names[known[1]] ?? known[1]} ${known[2]}`;
  return /^[^\s/]+(?:\/[\d.]+)?/.exec(userAgent)?.[0].replace("/", " ") ?? "";
}

/** The path of a URL, without its query. @param {string} url */
export const pathOf = (url) => url.replace(/^\w+:\/\/[^/?]*/, "").replace(/[?#].*/, "") || "/";

/** Messages and bytes in each direction. @param {Pick<Connection, "fromClient" | "fromServer">[]} connections */
function traffic(connections) {
  const sum = (/** @type {"fromClient" | "fromServer"} */ side, /** @type {"messages" | "wireBytes"} */ figure) =>
    connections.reduce((all, connection) => all + connection[side][figure], 0);
  const said = (/** @type {"fromClient" | "fromServer"} */ side) =>
    `${count(sum(side, "messages"))} (${bytes(sum(side, "wireBytes"))})`;
  return `↑ ${said("fromClient")} ↓ ${said("fromServer")}`;
}

/**
 * Describes a connection in four texts: path, state, client, traffic.
 * @param {Connection} connection
 * @param {number} now seconds since 1970
 */
export function describe(connection, now) {
  const { id, url, client, userAgent, socketId, openedAt, end, status, rtt, queueBytes } = connection;
  const state = stateOf(connection);
  const age = duration(Math.max((end?.at ?? now) - openedAt, 0));
  const delays = [rtt ? duration(rtt) : "", queueBytes ? `${bytes(queueBytes)} wait` : ""];
  return [
    `${id} ${pathOf(url)}`,
    state === "open"
      ? age
      : state === "refused"
        ? `refused ${status}`
        : end
          ? `${end.code === 1006 ? "lost" : "closed"} ${end.code ?? ""}`.trim()
          : "end unknown",
    [socketId, client, userAgent && programOf(userAgent)].filter(Boolean).join(" · "),
    state === "refused" ? "" : [traffic([connection]), ...delays].filter(Boolean).join(" · "),
  ];
}

/**
 * Whether the connection's properties contain each word of the search.
 * @param {Connection} connection
 * @param {string} search
 */
export function isFound(connection, search) {
  const { id, url, client, userAgent, socketId, topics, subprotocol } = connection;
  const known = [`#${id}`, stateOf(connection), url, client, userAgent, socketId, subprotocol, ...topics]
    .join("\n")
    .toLowerCase();
  return search
    .toLowerCase()
    .split(/\s+/)
    .every((word) => known.includes(word));
}

export class Sockets {
  /** @type {Connection[]} */
  all = [];
  /** @type {Connection[]} the connections that match the search */
  #found = [];
  /** The index of the line with the keyboard focus. Line 0 stands for all sockets. */
  #active = 0;
  /** @type {number | null} */
  #chosen;
  #box = find("sockets");
  /** @type {HTMLInputElement} */
  #search = find("search");
  #list;
  #handlers;

  /**
   * @param {number | null} chosen
   * @param {object} handlers
   * @param {(id: number | null) => void} handlers.chosen `null` for all
   */
  constructor(chosen, handlers) {
    this.#chosen = chosen;
    this.#handlers = handlers;
    this.#list = new List(this.#box, find("socket-lines"), {
      count: () => this.#found.length + 1,
      make: () =>
        element(
          "div",
          { role: "option", class: "socket" },
          element("span"),
          element("span"),
          element("span"),
          element("span"),
        ),
      draw: (line, index) => this.#draw(line, index),
    });
    this.#search.addEventListener("input", () => this.#find());
    this.#search.addEventListener("keydown", (event) => {
      if (event.key !== "ArrowDown" && event.key !== "Enter") return;
      event.preventDefault();
      this.#move(this.#found.length > 0 ? 1 : 0);
      this.#box.focus();
    });
    this.#box.addEventListener("keydown", (event) => this.#handleKey(event));
    this.#box.addEventListener("click", (event) => {
      const line = /** @type {HTMLElement} */ (event.target).closest("[role=option]");
      if (line instanceof HTMLElement) this.#choose(Number(line.dataset.index));
    });
  }

  /** @param {Connections} answer */
  update({ connections, unrecorded, bytes: kept, maxBytes }) {
    this.all = connections;
    const missing = unrecorded > 0 ? `, ${count(unrecorded)} more not recorded` : "";
    // Files are loaded completely, so there is no limit to show.
    const space = maxBytes > Number.MAX_SAFE_INTEGER ? "" : ` of ${memory(maxBytes)}`;
    find("kept").textContent = `${counted(connections.length, "socket")}${missing}. ${memory(kept)}${space} kept.`;
    this.#find();
  }

  /** @param {number | null} id */
  get(id) {
    return this.all.find((connection) => connection.id === id);
  }

  /** Highlights the chosen connection. @param {number | null} id */
  set chosen(id) {
    this.#chosen = id;
    this.#active = Math.max(this.#found.findIndex((connection) => connection.id === id) + 1, 0);
    this.#list.refresh();
  }

  focus() {
    this.#search.focus();
  }

  #find() {
    const active = this.#found[this.#active - 1]?.id;
    const search = this.#search.value.trim();
    this.#found = search === "" ? this.all : this.all.filter((connection) => isFound(connection, search));
    // Find the line with the keyboard focus again, because its connection may have moved in the list.
    this.#active = Math.max(this.#found.findIndex(({ id }) => id === active) + 1, 0);
    this.#list.refresh();
  }

  /** @param {HTMLElement} line @param {number} index */
  #draw(line, index) {
    const connection = this.#found[index - 1];
    const texts = connection ? describe(connection, Date.now() / 1000) : this.#summary();
    for (const [at, text] of texts.entries()) {
      const part = line.children[at];
      const shown = escaped(text);
      if (part && part.textContent !== shown) part.textContent = shown;
    }
    line.id = `socket-${connection?.id ?? "all"}`;
    line.dataset.index = `${index}`;
    line.dataset.state = connection ? stateOf(connection) : "all";
    line.title = texts.join("\n");
    line.classList.toggle("active", index === this.#active);
    line.setAttribute("aria-selected", `${(connection?.id ?? null) === this.#chosen}`);
    line.setAttribute("aria-posinset", `${index + 1}`);
    line.setAttribute("aria-setsize", `${this.#found.length + 1}`);
    if (index === this.#active) this.#box.setAttribute("aria-activedescendant", line.id);
  }

  /** Returns the four texts of the first line, which stands for all connections. */
  #summary() {
    const open = this.all.filter((connection) => stateOf(connection) === "open").length;
    return ["All sockets", "", `${count(open)} open of ${count(this.all.length)}`, traffic(this.all)];
  }

  /** @param {number} index */
  #move(index) {
    this.#active = Math.min(Math.max(index, 0), this.#found.length);
    this.#list.reveal(this.#active);
  }

  /** @param {number} index */
  #choose(index) {
    this.#move(index);
    this.#handlers.chosen(this.#found[index - 1]?.id ?? null);
  }

  /** @param {KeyboardEvent} event */
  #handleKey(event) {
    const at = this.#active;
    const { page } = this.#list;
    const targets = /** @type {Record<string, number>} */ ({
      ArrowDown: at + 1,
      ArrowUp: at - 1,
      PageDown: at + page,
      PageUp: at - page,
      Home: 0,
      End: Infinity,
    });
    const target = targets[event.key];
    if (target !== undefined) this.#move(target);
    else if (event.key === "Enter" || event.key === " ") this.#choose(at);
    else return;
    event.preventDefault();
  }
}
