// The panel with the list of frames, its filter and its display options.

import { unknownKeys } from "./completion.js";
import { find } from "./element.js";
import { Feed } from "./feed.js";
import { count, counted } from "./figures.js";
import { Filter } from "./filter.js";
import { Grid } from "./grid.js";
import { Lines } from "./lines.js";

/** @typedef {import("./address.js").Address} Address */
/** @typedef {import("./lines.js").Line} Line */

/** How many values of each filter key, such as `topic`, are stored to suggest them while the user types a filter. */
const MAX_KNOWN = 200;
/** The delay between applying a filter and announcing the number of matching lines to screen readers. */
const NEWS_MS = 1000;

export class Frames {
  lines = new Lines();
  #missed = 0;
  /** Whether the list is paused and shows rows from before the last reconnect. */
  #isStale = false;
  /**
   * The timer that announces the number of lines to screen readers, after most of the lines have arrived.
   * @type {ReturnType<typeof setTimeout> | undefined}
   */
  #news;
  /** @type {Record<string, Set<string>>} */
  #known = { topic: new Set(), event: new Set(), status: new Set(), protocol: new Set() };
  #address;
  #handlers;
  #grid;
  #feed;
  filter;
  /** Whether no more rows will come, as for a file. The list then starts at the top instead of following the end. */
  isOver = false;

  /**
   * @param {Address} address
   * @param {object} handlers
   * @param {(event: string, payload?: object) => Promise<any>} handlers.ask
   * @param {(line: Line, isAsked: boolean) => void} handlers.chosen the user selected a line; `isAsked`: and wants to
   * open it
   * @param {() => void} handlers.closed closes the details
   * @param {(words: string) => void} handlers.news announces a text to screen readers
   */
  constructor(address, handlers) {
    this.#address = address;
    this.#handlers = handlers;
    const { view } = address;
    this.#feed = new Feed(handlers.ask, {
      begun: () => this.#begin(),
      came: (rows, missed) => this.#add(rows, missed),
    });
    this.#grid = new Grid(this.lines, view, {
      chosen: (line) => handlers.chosen(line, false),
      opened: (line) => handlers.chosen(line, true),
      closed: handlers.closed,
      followed: () => this.#showSwitches(),
    });
    this.filter = new Filter(view.filter, {
      changed: async (filter) => {
        await this.#feed.watch(filter, view.connection);
        address.change({ filter });
        this.#showCount();
      },
      known: (key) => this.#known[key] ?? [],
      left: () => this.#grid.focus(),
    });
    this.lines.choose(view.raw, view.beats);
    this.#listen();
    this.#showSwitches();
    this.#grid.reset();
  }

  /** Loads all stored rows again after a reconnect. A paused list stays as it is until the user continues. */
  async restart() {
    this.#isStale = this.#feed.isPaused && this.lines.length > 0;
    if (this.#isStale) return;
    const { filter, connection } = this.#address.view;
    await this.#feed.watch(filter, connection).catch((error) => this.filter.complain(error));
  }

  /** Shows the frames of one connection, or of all (`null`). @param {number | null} connection */
  async look(connection) {
    this.#address.change({ connection });
    this.lines.clear();
    this.#grid.reset();
    await this.restart();
  }

  /** Pauses or continues loading. */
  togglePause() {
    this.#feed.isPaused = !this.#feed.isPaused;
    if (this.#isStale) this.restart();
    this.#showSwitches();
    this.#handlers.news(this.#feed.isPaused ? "Paused." : "Continued.");
  }

  /** @param {1 | -1} step */
  chooseError(step) {
    this.#grid.chooseError(step);
    this.#grid.focus();
  }

  focus() {
    this.#grid.focus();
  }

  #begin() {
    // A new filter ends a pause, so that its result is visible.
    this.#feed.isPaused = false;
    this.#showSwitches();
    this.lines.clear();
    this.#missed = 0;
    clearTimeout(this.#news);
    this.#news = setTimeout(() => this.#handlers.news(`${counted(this.lines.shown.length, "line")}.`), NEWS_MS);
    this.#grid.chosen = null;
    this.#grid.follows = !this.isOver;
    this.#grid.reset();
    this.#showCount();
  }

  /** @param {import("./protocol.js").Row[]} rows @param {number} missed */
  #add(rows, missed) {
    this.#missed = missed;
    for (const row of rows) {
      for (const [key, values] of Object.entries(this.#known)) {
        const value = row[/** @type {"topic"} */ (key)];
        if (value && values.size < MAX_KNOWN) values.add(value);
      }
    }
    this.#grid.refresh(this.lines.add(rows));
    this.#showCount();
  }

  #listen() {
    const { view } = this.#address;
    const redraw = () => {
      this.lines.choose(view.raw, view.beats);
      this.#grid.reset();
      this.#showSwitches();
      this.#showCount();
    };
    find("shown").addEventListener("change", (event) => {
      this.#address.change({ raw: /** @type {HTMLInputElement} */ (event.target).value === "frames" });
      redraw();
    });
    find("beats").addEventListener("change", (event) => {
      this.#address.change({ beats: !(/** @type {HTMLInputElement} */ (event.target).checked) });
      redraw();
    });
    find("time").addEventListener("change", (event) => {
      this.#address.change({
        time: /** @type {import("./address.js").Time} */ (/** @type {HTMLSelectElement} */ (event.target).value),
      });
      redraw();
    });
    find("pause").addEventListener("click", () => this.togglePause());
    find("follow").addEventListener("click", () => (this.#grid.follows = !this.#grid.follows));
    find("clear").addEventListener("click", () => {
      this.lines.clear();
      redraw();
    });
  }

  #showSwitches() {
    const { raw, beats, time } = this.#address.view;
    for (const choice of find("shown").querySelectorAll("input")) choice.checked = (choice.value === "frames") === raw;
    /** @type {HTMLInputElement} */ (find("beats")).checked = !beats;
    /** @type {HTMLSelectElement} */ (find("time")).value = time;
    find("pause").setAttribute("aria-pressed", `${this.#feed.isPaused}`);
    // `#grid` may be unset, because the grid's constructor already calls this method.
    find("follow").setAttribute("aria-pressed", `${this.#grid?.follows ?? true}`);
  }

  /** Shows below the list how many lines it has, and how many are missing. */
  #showCount() {
    const { shown, length, forgotten } = this.lines;
    const { filter, raw, beats } = this.#address.view;
    const parts = [
      counted(shown.length, raw ? "frame" : "line"),
      beats ? "" : "heartbeats hidden",
      this.#missed > 0 ? `${count(this.#missed)} missed: deleted before this page received them` : "",
      forgotten > 0 ? `${count(forgotten)} older ones removed from this page` : "",
    ];
    find("count").textContent = parts.filter(Boolean).join(" · ");
    find("empty").hidden = shown.length > 0;
    const [unknown] = unknownKeys(filter, this.filter.keys);
    const searched = unknown === undefined ? "" : ` "${unknown}:" is not a filter key, and was searched as text.`;
    find("empty").textContent =
      length > 0
        ? "All frames are hidden."
        : filter === ""
          ? "No frames yet."
          : `No frames match the filter yet.${searched}`;
  }
}
