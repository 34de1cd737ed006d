// Wingbeat for backends: signs tokens, and calls the HTTP API. Never load it in a page: the secret and the key give
// access to every topic.
//
//   import { Api, signToken } from "wingbeat/backend";
//   const token = await signToken(process.env.WINGBEAT_JWT_SECRET, user.id);
//   const api = new Api("http://127.0.0.1:4000", process.env.WINGBEAT_API_KEY);
//   await api.broadcast(`inbox:${user.id}`, "mail", { unread: 3 });
//
// This entry needs only `fetch` and WebCrypto, and declares the types. Where Node's own modules exist, the package's
// `exports` choose `backend-node.js` instead.

import { BaseApi } from "./backend/api.js";
import { FetchTransport } from "./backend/fetch_transport.js";
import { TOKEN_HEADER, tokenClaims, tokenSecret } from "./backend/token.js";
import { encodeBase64 } from "./wingbeat/base64.js";

export { AnswerFailed, WingbeatError } from "./backend/error.js";

/** @typedef {import("./backend/lifecycle.js").Ticket} Ticket */
/** @typedef {import("./backend/lifecycle.js").Ending} Ending */

/**
 * A client of the HTTP API. Create one, and share it.
 *
 * A call repeats its request after a failed or silent connection, 408, 429, 502, 503 or 504, until `timeoutMs` has
 * passed. Then it rejects with a `WingbeatError`. After a call has timed out, each later call waits at most a tenth of
 * the timeout, until Wingbeat responds again. Calls that remove users always get the full timeout.
 *
 * Up to 32 calls run at once, and 128 more that remove users. Further calls wait for their turn.
 */
export class Api extends BaseApi {
  /**
   * @param {string | URL} url the server, without `/api`, such as `http://127.0.0.1:4000`
   * @param {string} key one of the server's API keys
   * @param {import("./backend/api.js").ApiOptions} [options]
   */
  constructor(url, key, options) {
    super(new FetchTransport(url, key), options);
  }
}

/**
 * Returns a token for a user.
 * @param {string | Uint8Array} secret the server's `--jwt-secret`, or the decoded bytes of `--jwt-secret-base64`
 * @param {string | number | bigint} user
 * @param {import("./backend/token.js").TokenOptions} [options]
 * @returns {Promise<string>}
 */
export async function signToken(secret, user, options) {
  const checked = tokenSecret(secret);
  const signed = `${TOKEN_HEADER}.${base64url(utf8(tokenClaims(user, options)))}`;
  const bytes = typeof checked === "string" ? utf8(checked) : new Uint8Array(checked);
  const key = await crypto.subtle.importKey("raw", bytes, { name: "HMAC", hash: "SHA-256" }, false, ["sign"]);
  const signature = await crypto.subtle.sign("HMAC", key, utf8(signed));
  return `${signed}.${base64url(new Uint8Array(signature))}`;
}

/** @param {string} string */
const utf8 = (string) => new TextEncoder().encode(string);

/** @param {Uint8Array} bytes */
const base64url = (bytes) => encodeBase64(bytes).replaceAll("=", "").replaceAll("+", "-").replaceAll("/", "_");
