// Keeps the page's view in its URL, so that it survives a reload and can be shared. Users keep such URLs, so names and
// values of parameters must stay. The URL never contains the token.

/**
 * @typedef {object} View
 * @property {number | null} connection shows the frames of this connection; `null`: of all
 * @property {string} filter
 * @property {boolean} raw shows frames instead of messages
 * @property {boolean} beats shows heartbeats, Pings and Pongs
 * @property {Time} time the format of times
 * @property {string} tab
 * @property {string} open the open frame as `connection.number`, or the number of the open connection
 */

/**
 * Time of day, time since the connection opened, or time since its previous event.
 * @typedef {"clock" | "open" | "previous"} Time
 */

/** @type {Time[]} */
const TIMES = ["clock", "open", "previous"];
/** How long changes are collected before the URL is updated. Browsers limit how often a page may change its URL. */
const WRITE_MS = 250;

/** @param {string} search `?filter=..&..` @returns {View} */
export function read(search) {
  const given = new URLSearchParams(search);
  const connection = Number(given.get("connection"));
  return {
    connection: Number.isSafeInteger(connection) && connection > 0 ? connection : null,
    filter: given.get("filter") ?? "",
    raw: given.get("show") === "frames",
    beats: given.get("heartbeats") !== "hidden",
    time: TIMES.find((time) => time === given.get("time")) ?? "clock",
    tab: given.get("tab") ?? "frames",
    open: given.get("open") ?? "",
  };
}

/** Returns the query string. Leaves out default values. @param {View} view */
export function write({ connection, filter, raw, beats, time, tab, open }) {
  const given = new URLSearchParams();
  if (connection !== null) given.set("connection", `${connection}`);
  if (filter !== "") given.set("filter", filter);
  if (raw) given.set("show", "frames");
  if (!beats) given.set("heartbeats", "hidden");
  if (time !== "clock") given.set("time", time);
  if (tab !== "frames") given.set("tab", tab);
  if (open !== "") given.set("open", open);
  return given.size > 0 ? `?${given}` : "";
}

export class Address {
  view = read(location.search);
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #writing;

  /** @param {Partial<View>} changes */
  change(changes) {
    Object.assign(this.view, changes);
    clearTimeout(this.#writing);
    this.#writing = setTimeout(() => history.replaceState(null, "", location.pathname + write(this.view)), WRITE_MS);
  }
}
