// Converts bytes to text and back. React Native has no TextDecoder, and jsdom has no TextEncoder either.

/** Converts bytes to a string with one character for each byte. @param {Uint8Array} bytes */
const toLetters = (bytes) => Array.from(bytes, (byte) => String.fromCharCode(byte)).join("");

/** @param {string} letters */
const toBytes = (letters) => Uint8Array.from(letters, (letter) => letter.charCodeAt(0));

/** @param {Uint8Array} bytes */
export function encodeBase64(bytes) {
  return btoa(toLetters(bytes));
}

/** Decodes base64, and throws if it is invalid. @param {string} text */
export function decodeBase64(text) {
  return toBytes(atob(text));
}

/** Encodes text as UTF-8. A lone half of a surrogate pair becomes U+FFFD. @param {string} text */
export function encodeUtf8(text) {
  return toBytes(unescape(encodeURIComponent(text.replace(/[\ud800-\udfff]/gu, "\ufffd"))));
}

/** Decodes UTF-8, and throws if the bytes are invalid. @param {Uint8Array} bytes */
export function decodeUtf8(bytes) {
  return decodeURIComponent(escape(toLetters(bytes)));
}

/**
 * Encodes a token for a subprotocol. Phoenix accepts only the standard alphabet of base64. But a subprotocol must not
 * contain its slash, so a token with a slash uses the alphabet for URLs, which Wingbeat accepts, too.
 * @param {string} text is encoded as UTF-8
 */
export function encodeToken(text) {
  const base64 = encodeBase64(encodeUtf8(String(text))).replace(/=/g, "");
  return base64.includes("/") ? base64.replace(/\+/g, "-").replace(/\//g, "_") : base64;
}
