// Signs the JSON Web Tokens with which clients connect (RFC 7519, with HS256).

import { encodeBase64 } from "../wingbeat/base64.js";
import { classOf } from "../wingbeat/json.js";
import { checkObject, checkOptions, oneOrMany, singleSecret, text, toJson, userId, wrongType } from "./arguments.js";

/** RFC 7518 §3.2: the key must be at least as long as the hash. */
const MIN_SECRET_BYTES = 32;

/** The claims that arguments of their own set. */
const OWN_CLAIMS = ["sub", "iat", "exp", "topics", "info"];

/**
 * @typedef {object} TokenOptions
 * @property {number} [lifetimeSeconds] how long after `issuedAt` the token expires; default 600
 * @property {Record<string, string | readonly string[]>} [topics] permissions by pattern: `{ "doc:12": ["join"] }`
 * @property {object} [info] what other users see in presence lists
 * @property {Record<string, unknown>} [claims] further claims, such as `aud`
 * @property {Date} [issuedAt] by default now. Take this time before you read the user's permissions, so that a
 *   revocation in between also applies to this token.
 */

/**
 * Returns a token for a user.
 * @param {string | Uint8Array} secret the server's `--jwt-secret`, or the decoded bytes of `--jwt-secret-base64`
 * @param {string | number | bigint} user
 * @param {TokenOptions} [options]
 * @returns {Promise<string>}
 */
export async function signToken(secret, user, options = {}) {
  const hmac = { name: "HMAC", hash: "SHA-256" };
  const bytes = secretBytes(secret);
  const parts = [{ alg: "HS256", typ: "JWT" }, allClaims(user, options)];
  const signed = parts.map((part) => base64url(utf8(toJson(part)))).join(".");
  const key = await crypto.subtle.importKey("raw", bytes, hmac, false, ["sign"]);
  const signature = await crypto.subtle.sign(hmac, key, utf8(signed));
  return `${signed}.${base64url(new Uint8Array(signature))}`;
}

/** @param {string | Uint8Array} secret */
function secretBytes(secret) {
  const isBytes = classOf(secret) === "Uint8Array";
  const bytes = isBytes ? new Uint8Array(/** @type {Uint8Array} */ (secret)) : utf8(singleSecret("a secret", secret));
  if (bytes.length < MIN_SECRET_BYTES) {
    throw new RangeError(`expected a secret of at least ${MIN_SECRET_BYTES} bytes, found ${bytes.length}`);
  }
  return bytes;
}

/** @param {unknown} user @param {TokenOptions} options */
function allClaims(user, options) {
  checkOptions(options, ["lifetimeSeconds", "topics", "info", "claims", "issuedAt"]);
  const { lifetimeSeconds = 600, issuedAt = new Date() } = options;
  const sub = userId(user);
  if (sub === "") throw new RangeError("expected a user's id, found an empty string");
  if (typeof lifetimeSeconds !== "number") throw wrongType("lifetimeSeconds as a number", lifetimeSeconds);
  if (!(lifetimeSeconds > 0)) throw new RangeError(`expected lifetimeSeconds above 0, found ${lifetimeSeconds}`);
  if (classOf(issuedAt) !== "Date") throw wrongType("issuedAt as a Date", issuedAt);

  const claims = options.claims ?? {};
  checkObject("claims", claims);
  const repeated = OWN_CLAIMS.find((name) => name in claims);
  if (repeated) throw new TypeError(`expected claims without ${OWN_CLAIMS.join(", ")}, found ${repeated}`);

  const info = options.info ?? undefined;
  if (info !== undefined) checkObject("info", info);
  const topics = topicsClaim(options.topics);

  // Round down: a token that is dated too late would escape a revocation.
  const iat = Math.floor(issuedAt.getTime() / 1000);
  return { ...claims, sub, iat, exp: iat + Math.ceil(lifetimeSeconds), topics, info };
}

/** @param {TokenOptions["topics"]} topics */
function topicsClaim(topics) {
  if (topics === undefined || topics === null) return undefined;
  checkObject("topics", topics);
  const permission = (/** @type {unknown} */ name) => text("a permission", name);
  return Object.fromEntries(Object.entries(topics).map(([pattern, names]) => [pattern, oneOrMany(names, permission)]));
}

/** @param {string} string */
const utf8 = (string) => new TextEncoder().encode(string);

/** @param {Uint8Array} bytes */
const base64url = (bytes) => encodeBase64(bytes).replaceAll("=", "").replaceAll("+", "-").replaceAll("/", "_");
