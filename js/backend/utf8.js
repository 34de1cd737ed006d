// Measures text in bytes of UTF-8, without encoding it. This file does no IO.

/**
 * Returns the length and the bytes of the longest start of `text` that has whole characters and fits into `maxBytes`.
 * Half a surrogate pair counts as U+FFFD.
 * @param {string} text
 * @param {number} maxBytes
 */
export function utf8Prefix(text, maxBytes) {
  let length = 0;
  let bytes = 0;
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
export const utf8Length = (text) => utf8Prefix(text, Number.POSITIVE_INFINITY).bytes;
