// Converts bytes to text and back.

/** @param {Uint8Array} bytes */
export function encodeBase64(bytes) {
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
}

/** @param {string} text base64; throws if it is invalid */
export function decodeBase64(text) {
  return Uint8Array.from(atob(text), (letter) => letter.charCodeAt(0));
}

/**
 * Encodes a token for a subprotocol. Phoenix accepts only the standard alphabet of base64. But a subprotocol must not
 * contain its slash, so a token with a slash uses the alphabet for URLs, which Wingbeat accepts, too.
 * @param {string} text is encoded as UTF-8
 */
export function encodeToken(text) {
  // Older versions of React Native and jsdom have no TextEncoder.
  const utf8 = encodeURIComponent(text).replace(/%(..)/g, (_, hex) => String.fromCharCode(Number.parseInt(hex, 16)));
  const base64 = btoa(utf8).replace(/=/g, "");
  return base64.includes("/") ? base64.replace(/\+/g, "-").replace(/\//g, "_") : base64;
}
