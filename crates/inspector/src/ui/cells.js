// The texts of a line in the list of frames, for each column. The names of the columns are also classes in `app.css`.

import { clock, count, counted, duration, hasDate, offset } from "./figures.js";

/** @typedef {import("./address.js").Time} Time */
/** @typedef {import("./lines.js").Line} Line */

/** The columns and their headings. */
export const COLUMNS = /** @type {const} */ ([
  ["connection", "Socket"],
  ["from", "From"],
  ["time", "Time"],
  ["kind", "Kind"],
  ["bits", "Bits"],
  ["wire", "Wire"],
  ["length", "Length"],
  ["latency", "Latency"],
  ["preview", "Message"],
]);

/** The heading of the time column. @type {Record<Time, string>} */
export const TIME_HEADINGS = { clock: "Time", open: "Since open", previous: "Since previous" };

const FLAGS = /** @type {const} */ ([
  [0x80, "F", "FIN"],
  [0x40, "1", "RSV1"],
  [0x20, "2", "RSV2"],
  [0x10, "3", "RSV3"],
]);
/** Explains the letters in the column for header bits. */
export const FLAGS_LEGEND = "F: FIN, 1 to 3: RSV1 to RSV3, M: MASK; a dot where a bit is not set";
const ARROWS = { client: "↑", server: "↓" };

/**
 * The texts of a line by column. `tag` is shown before the preview and marks violations and changed frames.
 * @param {Line} line
 * @param {Time} time
 * @param {boolean} raw whether frames are shown, not messages
 * @returns {Record<typeof COLUMNS[number][0] | "tag", string>}
 */
export function cells(line, time, raw) {
  const isMessage = line.place === "message" || (!raw && line.place === "last");
  const isFrame = line.number !== undefined;
  const wire = raw && line.place === "last" ? line.ownBytes : line.wire_bytes;
  const since = time === "previous" ? line.since_previous : line.since_open;
  return {
    connection: `${line.connection}`,
    from: line.from ? ARROWS[line.from] : "",
    time: time === "clock" && hasDate(line.at) ? clock(line.at) : offset(since),
    kind: raw && line.place === "last" ? "continuation" : line.kind,
    bits: !line.has_header
      ? ""
      : isMessage
        ? frames(line)
        : flags(line)
            .map(([letter]) => letter)
            .join(""),
    wire: line.has_header && wire !== undefined ? count(wire) : "",
    length: isFrame ? length(line, raw) : "",
    latency: line.latency === undefined ? "" : duration(line.latency),
    tag: line.violation ? "violation" : (line.origin ?? ""),
    preview: preview(line, raw),
  };
}

/**
 * Words that screen readers get instead of the arrow for the sender and the letters for the header bits.
 * @param {Line} line
 * @param {boolean} raw
 */
export function spoken(line, raw) {
  const isMessage = line.place === "message" || (!raw && line.place === "last");
  const bits = flags(line).flatMap(([letter, name]) => (letter === "·" ? [] : [name]));
  return {
    fromAloud: line.from ? `from the ${line.from}` : "",
    bitsAloud: !line.has_header ? "" : isMessage ? frames(line) : bits.join(", ") || "none",
  };
}

/** The flags of a frame header: letter (a dot if not set) and name. @param {Line} line @returns {[string, string][]} */
function flags({ first_byte: byte, mask }) {
  const masked = mask === undefined ? "·" : "M";
  return [
    ...FLAGS.map(([bit, letter, name]) => /** @type {[string, string]} */ ([byte & bit ? letter : "·", name])),
    [masked, "MASK"],
  ];
}

/** @param {Line} line */
const frames = ({ fragments }) => (fragments > 0 ? counted(fragments, "frame") : "goes on");

/**
 * The payload's size in bytes and, for a compressed message, the compression ratio.
 * @param {Line} line
 * @param {boolean} raw
 */
function length(line, raw) {
  if (raw && line.place === "last")
    return line.ownBytes === undefined ? "" : count(payloadOf(line.ownBytes, line.mask !== undefined));
  const ratio = line.message_bytes / line.wire_bytes;
  const isCompressed = line.fragments > 0 && (line.first_byte & 0x40) !== 0;
  return count(line.message_bytes) + (isCompressed ? ` ×${ratio.toFixed(ratio < 99.95 ? 1 : 0)}` : "");
}

/**
 * Calculates the size of a payload from the size of its frame (RFC 6455 §5.2).
 * @param {number} frame bytes
 * @param {boolean} isMasked
 */
function payloadOf(frame, isMasked) {
  const rest = frame - (isMasked ? 6 : 2);
  if (rest <= 125) return rest;
  return rest - 2 <= 0xffff ? rest - 2 : rest - 8;
}

/** @param {Line} line @param {boolean} raw */
function preview(line, raw) {
  if (raw && line.place === "last") return "the last frame of the message";
  if (line.violation && line.violation !== line.preview) return `${line.violation} · ${line.preview}`;
  return line.preview;
}
