// Converts bytes to text, hexadecimal digits and base64, and back. Masked bytes never look like real ones.

/** The start and the end of each part of a payload that hides a secret. @typedef {[number, number][]} Masked */

/** Stands for a masked secret in a text. */
export const MASKED = "‹masked›";
/** Stands for the digits of a masked byte. */
export const MASKED_BYTE = "**";

/** Bytes per line of a dump, and per group within a line. */
export const LINE_BYTES = 16;
const GROUP_BYTES = 8;
const STAR = 0x2a;

/** A byte as two digits. @param {number} byte */
export const digits = (byte) => byte.toString(16).padStart(2, "0");

/**
 * The digits of the bytes from `start` to `end`.
 * @param {Uint8Array} bytes
 * @param {Masked} masked
 */
export function digitsOf(bytes, masked, start = 0, end = bytes.length) {
  const all = Array.from(bytes.subarray(start, end), digits);
  for (const [from, to] of masked) all.fill(MASKED_BYTE, Math.max(0, from - start), Math.max(0, to - start));
  return all;
}

/**
 * The texts before, between and after the masked secrets. The quotes around a masked number are a part of them.
 * @param {Uint8Array} bytes
 * @param {Masked} masked
 */
export function textsAround(bytes, masked) {
  const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
  const texts = [];
  let copied = 0;
  for (const [start, end] of masked) {
    const mask = bytes.subarray(start, end);
    if (!mask.includes(STAR)) continue;
    texts.push(decoder.decode(bytes.subarray(copied, start + mask.indexOf(STAR))));
    copied = start + mask.lastIndexOf(STAR) + 1;
  }
  return [...texts, decoder.decode(bytes.subarray(copied))];
}

/** A byte as an ASCII character, or a dot if it is not printable. @param {number} byte */
const letter = (byte) => (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : ".");

/**
 * The three parts of a line in a dump: offset, hexadecimal digits, ASCII characters.
 * @param {Uint8Array} bytes
 * @param {number} line
 * @param {number} [width] in bytes; a multiple of `GROUP_BYTES`
 * @param {Masked} [masked]
 * @returns {[string, string, string]}
 */
export function hexLine(bytes, line, width = LINE_BYTES, masked = []) {
  const start = line * width;
  const part = [...bytes.subarray(start, start + width)];
  const groups = Array.from({ length: width / GROUP_BYTES }, (_, group) => {
    const first = start + group * GROUP_BYTES;
    return digitsOf(bytes, masked, first, first + GROUP_BYTES)
      .join(" ")
      .padEnd(GROUP_BYTES * 3 - 1);
  });
  return [start.toString(16).padStart(6, "0"), groups.join("  "), part.map(letter).join("")];
}

/** Returns the whole dump as text. @param {Uint8Array} bytes @param {Masked} [masked] */
export function hexDump(bytes, masked = []) {
  const lines = Math.ceil(bytes.length / LINE_BYTES);
  const line = (/** @type {number} */ index) => hexLine(bytes, index, LINE_BYTES, masked).join("  ").trimEnd();
  return Array.from({ length: lines }, (_, index) => line(index)).join("\n");
}

/**
 * Parses typed digits such as `81 05`, `0x81,0x05` or `8105`. Throws an error with a text for the user.
 * @param {string} text
 */
export function parseHex(text) {
  const read = text.replace(/0x|[\s,:]/gi, "");
  const wrong = /[^0-9a-f]/i.exec(read);
  if (wrong) throw new Error(`Expected hexadecimal digits, found "${wrong[0]}".`);
  if (read.length % 2 !== 0) throw new Error(`Expected two digits for each byte, found ${read.length} in all.`);
  return Uint8Array.from(read.match(/../g) ?? [], (pair) => parseInt(pair, 16));
}

/** @param {string} text */
export function fromBase64(text) {
  return Uint8Array.from(atob(text), (letter) => letter.charCodeAt(0));
}

/** @param {Uint8Array} bytes */
export function toBase64(bytes) {
  let text = "";
  for (const byte of bytes) text += String.fromCharCode(byte);
  return btoa(text);
}
