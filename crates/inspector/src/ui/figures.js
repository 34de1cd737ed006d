// Formats numbers, sizes, times and durations.

const whole = new Intl.NumberFormat("en");
const short = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });

/** A number with all digits: `12,345`. @param {number} number */
export const count = (number) => whole.format(number);

/**
 * A number with its noun: `1 frame`, `2 frames`.
 * @param {number} number
 * @param {string} thing
 */
export const counted = (number, thing) => `${count(number)} ${thing}${number === 1 ? "" : "s"}`;

/** A size with three digits and a unit: `12.3 kB`. One kB has 1000 bytes. @param {number} number */
export const bytes = (number) => size(number, 1000, ["B", "kB", "MB", "GB", "TB"]);

/** An amount of memory, in the binary units in which its limit is configured: `64 MiB`. @param {number} number */
export const memory = (number) => size(number, 1024, ["B", "KiB", "MiB", "GiB", "TiB"]);

/**
 * @param {number} number
 * @param {number} step the factor between two units
 * @param {string[]} units
 */
function size(number, step, units) {
  let unit = 0;
  let rest = number;
  while (rest >= 999.5 && unit < units.length - 1) {
    rest /= step;
    unit += 1;
  }
  return `${short.format(rest)} ${units[unit]}`;
}

/** A duration: `0.42 ms`, `1.5 s`, `3 min 20 s`, `2 h 5 min`. @param {number} seconds */
export function duration(seconds) {
  if (seconds < 0.9995) return `${short.format(seconds * 1000)} ms`;
  if (seconds < 59.95) return `${short.format(seconds)} s`;
  const all = Math.round(seconds);
  if (all < 3600) return `${Math.floor(all / 60)} min ${all % 60} s`;
  const minutes = Math.floor(all / 60);
  if (minutes < 24 * 60) return `${Math.floor(minutes / 60)} h ${minutes % 60} min`;
  return `${Math.floor(minutes / 60 / 24)} d ${Math.floor(minutes / 60) % 24} h`;
}

const padded = (/** @type {number} */ number, digits = 2) => `${number}`.padStart(digits, "0");

/** The local time of day with milliseconds: `18:35:04.123`. @param {number} seconds since 1970 */
export function clock(seconds) {
  const date = new Date(seconds * 1000);
  const time = [date.getHours(), date.getMinutes(), date.getSeconds()].map((part) => padded(part)).join(":");
  return `${time}.${padded(date.getMilliseconds(), 3)}`;
}

/**
 * Whether a time is a real date. Some files have no times, or count them from the start of the browser.
 * @param {number} seconds since 1970
 */
export const hasDate = (seconds) => seconds >= Date.UTC(2000) / 1000;

/** The local date and time: `2026-12-17 18:35:04.123`. @param {number} seconds since 1970 */
export function moment(seconds) {
  if (!hasDate(seconds)) return "not recorded";
  const date = new Date(seconds * 1000);
  const day = [date.getFullYear(), date.getMonth() + 1, date.getDate()].map((part) => padded(part)).join("-");
  return `${day} ${clock(seconds)}`;
}

/** A time difference with microseconds: `+1.234567`. @param {number} seconds */
export const offset = (seconds) => `${seconds < 0 ? "−" : "+"}${Math.abs(seconds).toFixed(6)}`;
