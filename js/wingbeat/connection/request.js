// Sends one HTTP request of long polling, and reports the progress of its response.

/**
 * @typedef {object} Init
 * @property {string} method
 * @property {Record<string, string>} headers
 * @property {string | undefined} body
 * @property {AbortSignal} signal
 * @property {boolean} keepalive
 * @property {"include"} [credentials] not for React Native, whose XMLHttpRequest always sends cookies
 */

/** Random text that makes a request unique, so that no cache has a response for it. It need not be secret. @internal */
export function nonce() {
  return Math.random().toString(36).slice(2);
}

/**
 * @param {string} address
 * @param {Init} init
 * @param {(retryAfter?: string | null) => void} handleProgress called when a part of the response arrives, with its header
 *   `Retry-After`
 * @returns {Promise<any>} the JSON of the response
 */
export async function request(address, init, handleProgress) {
  // The `fetch` of React Native has no streams, so it reports no progress. Use XMLHttpRequest there.
  if (globalThis.navigator?.product === "ReactNative") return JSON.parse(await byXhr(address, init, handleProgress));
  const response = await fetch(address, init);
  const progress = () => handleProgress(response.headers?.get("Retry-After"));
  progress();
  // Polyfills and mocks may have no streams either.
  const reader = globalThis.TextDecoder && response.body?.getReader?.();
  if (!reader) return response.json();
  const decoder = new TextDecoder();
  let text = "";
  while (true) {
    const { done, value } = await reader.read();
    progress();
    if (done) return JSON.parse(text);
    text += decoder.decode(value, { stream: true });
  }
}

/**
 * @param {string} address
 * @param {Init} init
 * @param {(retryAfter?: string | null) => void} handleProgress
 * @returns {Promise<string>} the body of the response, which is not JSON if the request has failed
 */
function byXhr(address, { method, headers, body, signal }, handleProgress) {
  return new Promise((resolve) => {
    const xhr = new XMLHttpRequest();
    xhr.open(method, address);
    for (const [name, value] of Object.entries(headers)) xhr.setRequestHeader(name, value);
    xhr.onprogress = xhr.onload = () => handleProgress(xhr.getResponseHeader("Retry-After"));
    xhr.onloadend = () => resolve(xhr.responseText);
    signal.onabort = () => xhr.abort();
    xhr.send(body);
  });
}
