// Measures text in bytes of UTF-8, without encoding it. This file does no IO.

const NOT_ASCII = /[\u0080-\uffff]/;

/**
 * Returns the length and the bytes of the longest start of `text` that has whole characters and fits into `maxBytes`.
 * Half a surrogate pair counts as U+FFFD.
 * @param {string} text
 * @param {number} maxBytes
 */
export function utf8Prefix(text, maxBytes) {
  const start = text.slice(0, maxBytes);
  const asciiLength = start.search(NOT_ASCII);
  if (asciiLength < 0) return { length: start.length, bytes: start.length };
  let length = asciiLength;
  let bytes = asciiLength;
  while (length < text.length) {
    const code = text.codePointAt(length) ?? 0;
    const size = code < 0x80 ? 1 : code < 0x800 ? 2 : code < 0x10000 ? 3 : 4;
    if (bytes + size > maxBytes) break;
    bytes += size;
    length += size === 4 ? 2 : 1;
  }
  return { length, bytes };
}

/** @param {string} text */
export const utf8Length = (text) => (NOT_ASCII.test(text) ? utf8Prefix(text, 3 * text.length).bytes : text.length);

/** Replaces half a surrogate pair with U+FFFD. @param {string} text */
export const wellFormed = (text) => text.replace(/[\ud800-\udfff]/gu, "\ufffd");
