// `backend.js` with Node's own modules, which take a fraction of the CPU time of `fetch` and WebCrypto, and give
// control over connections. The documentation and the types are in `backend.js`.

import { Buffer } from "node:buffer";
import { createHmac } from "node:crypto";

import { BaseApi } from "./backend/api.js";
import { FetchTransport } from "./backend/fetch_transport.js";
import { NodeTransport } from "./backend/node_transport.js";
import { TOKEN_HEADER, tokenClaims, tokenSecret } from "./backend/token.js";

export { AnswerFailed, WingbeatError } from "./backend/error.js";

export class Api extends BaseApi {
  /** @param {string | URL} url @param {string} key @param {import("./backend/api.js").ApiOptions} [options] */
  constructor(url, key, options) {
    // Next.js bundles this entry for Cloudflare, too, where a connection or a timer can't outlive its request.
    const isCloudflare = globalThis.navigator?.userAgent === "Cloudflare-Workers";
    super(isCloudflare ? new FetchTransport(url, key) : new NodeTransport(url, key), options);
  }
}

/** @type {typeof import("./backend.js").signToken} */
export async function signToken(secret, user, options) {
  const key = tokenSecret(secret);
  const signed = `${TOKEN_HEADER}.${Buffer.from(tokenClaims(user, options)).toString("base64url")}`;
  // The text is ASCII, and "latin1" copies it faster than the default encoding.
  return `${signed}.${createHmac("sha256", key).update(signed, "latin1").digest("base64url")}`;
}
