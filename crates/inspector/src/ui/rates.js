// The panel with traffic rates, latencies and unanswered requests.

import { chart, window } from "./chart.js";
import { definitions, element, find } from "./element.js";
import { bytes, clock, count, duration } from "./figures.js";

/** @typedef {import("./protocol.js").Second} Second */
/** @typedef {import("./protocol.js").Statistics} Statistics */

/** The maximum number of unanswered requests that are listed. */
const MAX_UNANSWERED = 50;
/** The number of seconds in the charts, and in the table. */
const [CHART_SECONDS, TABLE_SECONDS] = [120, 30];

/**
 * @param {Statistics} statistics
 * @param {number | null} now seconds since 1970; `null` for a file, whose last second is used
 * @param {(connection: number, number: number) => void} opened opens a frame
 */
export function showRates({ seconds: known, latency, kinds, compression }, now, opened) {
  const silent = { frames: 0, bytes: 0 };
  const last = now ?? known.at(-1)?.at ?? 0;
  const seconds = window(known, last, CHART_SECONDS, (at) => ({ at, fromClient: silent, fromServer: silent }));
  const frames = figure("Frames a second", seconds, (said) => said.frames, count);
  const wire = figure("Bytes a second", seconds, (said) => said.bytes, bytes);
  const table = /** @type {HTMLDetailsElement | null} */ (find("rates").querySelector("details"));
  const numbers = element(
    "details",
    { open: table?.open ?? false },
    element("summary", { id: "rates-numbers" }, "The same as numbers"),
    secondsTable(seconds),
  );
  const saved =
    compression.message > compression.wire
      ? `, ${Math.round((1 - compression.wire / compression.message) * 100)} % saved`
      : "";
  const compressed = `${bytes(compression.message)} to ${bytes(compression.wire)}${saved}`;
  const facts = definitions([
    ...Object.entries(kinds)
      .filter(([, number]) => number > 0)
      .map(([kind, number]) => /** @type {[string, string]} */ ([kind, count(number)])),
    ["Compressed", compression.message > 0 ? compressed : "nothing recorded"],
  ]);
  const focused = document.activeElement?.id;
  find("rates").replaceChildren(
    element("div", { class: "charts" }, frames, wire),
    numbers,
    element(
      "div",
      { class: "columns" },
      element("section", element("h3", "Answers"), latencies(latency), ...unanswered(latency.unanswered, opened)),
      element("section", element("h3", "Traffic"), facts),
    ),
  );
  if (focused) document.getElementById(focused)?.focus({ preventScroll: true });
}

/**
 * @param {string} title
 * @param {Second[]} seconds
 * @param {(said: Second["fromClient"]) => number} read
 * @param {(number: number) => string} write
 */
function figure(title, seconds, read, write) {
  const [up, down] = [
    seconds.map(({ fromClient }) => read(fromClient)),
    seconds.map(({ fromServer }) => read(fromServer)),
  ];
  const [upMax, downMax] = [Math.max(0, ...up), Math.max(0, ...down)];
  const [upNow, downNow] = [up.at(-1) ?? 0, down.at(-1) ?? 0];
  const words = (/** @type {number} */ now, /** @type {number} */ max) => `now ${write(now)}, at most ${write(max)}.`;
  const sides = `From clients: ${words(upNow, upMax)} From servers: ${words(downNow, downMax)}`;
  return element(
    "figure",
    element(
      "figcaption",
      element("strong", title),
      element("span", { class: "client" }, `↑ ${write(upNow)}, at most ${write(upMax)}`),
      element("span", { class: "server" }, `↓ ${write(downNow)}, at most ${write(downMax)}`),
    ),
    chart(up, down, `${title} over ${seconds.length} seconds. ${sides}`),
  );
}

/** @param {Second[]} seconds */
function secondsTable(seconds) {
  const headings = ["Time", "Frames ↑", "Bytes ↑", "Frames ↓", "Bytes ↓"].map((name) =>
    element("th", { scope: "col" }, name),
  );
  const lines = seconds
    .slice(-TABLE_SECONDS)
    .reverse()
    .map(({ at, fromClient, fromServer }) => {
      const cells = [
        clock(at).slice(0, 8),
        ...[fromClient.frames, fromClient.bytes, fromServer.frames, fromServer.bytes].map(count),
      ];
      return element("tr", ...cells.map((cell) => element("td", cell)));
    });
  return element("table", element("thead", element("tr", ...headings)), element("tbody", ...lines));
}

/** Shows each percentile as a bar. @param {Statistics["latency"]} latency */
function latencies({ p50, p95, p99, max }) {
  if (!max) return element("p", { class: "hint" }, "No replies yet.");
  const bars = /** @type {[string, number | null | undefined][]} */ ([
    ["Half within", p50],
    ["95 % within", p95],
    ["99 % within", p99],
    ["All within", max],
  ]);
  return definitions(
    bars.flatMap(([name, seconds]) => {
      if (seconds === null || seconds === undefined) return [];
      const bar = element("span", { class: "bar-of" });
      bar.style.width = `${Math.max((seconds / max) * 100, 0.5)}%`;
      return [
        [
          name,
          element(
            "span",
            { class: "measured" },
            element("span", duration(seconds)),
            element("span", { class: "track" }, bar),
          ),
        ],
      ];
    }),
  );
}

/**
 * @param {Statistics["latency"]["unanswered"]} requests
 * @param {(connection: number, number: number) => void} opened
 */
function unanswered(requests, opened) {
  if (requests.length === 0) return [];
  const items = requests
    .slice(0, MAX_UNANSWERED)
    .map(({ connection, number, request, age }) =>
      element(
        "li",
        element(
          "button",
          {
            type: "button",
            class: "link",
            id: `unanswered-${connection}-${number}`,
            click: () => opened(connection, number),
          },
          `Frame ${number} of socket ${connection}`,
        ),
        `, request ${request}${age === null ? "" : `, since ${duration(age)}`}`,
      ),
    );
  return [element("h3", `${count(requests.length)} not answered`), element("ul", ...items)];
}
