// The contents of the JSON Web Tokens with which clients connect (RFC 7519, with HS256). Each entry of the package
// signs them with its own cryptography. This file does no IO.

import {
  checkObject,
  checkOptions,
  oneOrMany,
  quote,
  sessionId,
  singleSecret,
  text,
  userId,
  wrongType,
} from "./arguments.js";
import { checkJsonObject } from "./json_value.js";
import { utf8Length } from "./utf8.js";
import { classOf } from "../wingbeat/json.js";

/** `{"alg":"HS256","typ":"JWT"}` in base64url. */
export const TOKEN_HEADER = "eyJhbGciOiJIUzI1NiIsInR5cCI6IkpXVCJ9";

/** RFC 7518 §3.2: the key must be at least as long as the hash. */
const MIN_SECRET_BYTES = 32;

// The server rejects a token beyond these limits.
const MAX_ID_BYTES = 255;
const MAX_INFO_BYTES = 4096;
const MAX_GRANTS = 100;
/** In base64, this fills the 16 KiB that the server allows for a request's URL and headers. */
const MAX_CLAIMS_BYTES = 12_288;
const MAX_EXPIRY_SECONDS = 100_000_000_000;
const MAX_AHEAD_MS = 60_000;

const OPTIONS = ["session", "lifetimeSeconds", "topics", "patterns", "info", "claims", "issuedAt"];
const PERMISSIONS = ["join", "watch", "presence", "send"];

// The ASCII codes from the hyphen to `z` include digits, letters and `./:@_`, but no quote, star or brace.
const HYPHEN = 0x2d;
const SMALL_Z = 0x7a;
const BACKSLASH = 0x5c;

/** The claims that arguments of their own set. */
const OWN_CLAIMS = ["sub", "iat", "exp", "topics", "info"];

/** @typedef {Record<string, string | readonly string[] | ReadonlySet<string>>} Grants lists of permissions */
/**
 * The options of `signToken`.
 * @typedef {object} TokenOptions
 * @property {string | number | bigint | null} [session] The ID of the user's login session, which `Api.revokeSession`
 *   logs out. Generate a random value at each login. Never pass the session cookie's secret, because the page can read
 *   the token.
 * @property {number} [lifetimeSeconds] The number of seconds from `issuedAt` until the token expires. Default: 600.
 * @property {Grants} [topics] The permissions for each topic, by its exact name: `{ "doc:12": ["join"] }`. A name that
 *   contains `*` or `{sub}` causes an error.
 * @property {Grants} [patterns] The permissions for each pattern: `{ "doc:12:*": ["join"] }`. Never build a pattern
 *   from user input.
 * @property {object} [info] The data that other users see in presence lists.
 * @property {Record<string, unknown>} [claims] Additional claims, such as `aud` or any claims used in the server's
 *   `--allow` patterns.
 * @property {Date} [issuedAt] The signing time. Default: now. Record this time before you look up the user's
 *   permissions, so that a revocation during the lookup also covers this token.
 */

/** Returns the key that signs tokens. @param {string | Uint8Array} given */
export function tokenSecret(given) {
  const isBytes = typeof given !== "string" && classOf(given) === "Uint8Array";
  const secret = isBytes ? given : singleSecret("a secret", given);
  if (secret.length >= MIN_SECRET_BYTES) return secret;
  const bytes = typeof secret === "string" ? utf8Length(secret) : secret.length;
  if (bytes >= MIN_SECRET_BYTES) return secret;
  throw new RangeError(`expected a secret of at least ${MIN_SECRET_BYTES} bytes, found ${bytes}`);
}

/** Returns a token's claims as JSON. @param {unknown} user @param {TokenOptions} [options] */
export function tokenClaims(user, options = {}) {
  checkOptions(options, OPTIONS);
  const { session, lifetimeSeconds = 600, issuedAt, topics, patterns, info, claims } = options;
  const sub = idJson("a user's id", userId(user));
  if (typeof lifetimeSeconds !== "number") throw wrongType("lifetimeSeconds as a number", lifetimeSeconds);
  if (!(lifetimeSeconds > 0)) throw new RangeError(`expected lifetimeSeconds above 0, found ${lifetimeSeconds}`);
  // Round down: a token that is dated too late would escape a revocation.
  const iat = Math.floor(issuedAtMs(issuedAt) / 1000);
  const exp = iat + Math.ceil(lifetimeSeconds);
  if (exp > MAX_EXPIRY_SECONDS) {
    throw new RangeError(`expected lifetimeSeconds that end before the year 5138, found ${lifetimeSeconds}`);
  }

  let json = `{"sub":${sub},"iat":${iat},"exp":${exp}`;
  if (isGiven(session)) {
    if (claims?.sid !== undefined) throw new TypeError("expected either session or the claim sid, found both");
    json += `,"sid":${idJson("a session's id", sessionId(session))}`;
  }
  if (isGiven(topics) || isGiven(patterns)) json += `,"topics":${topicsJson(topics ?? {}, patterns ?? {})}`;
  if (isGiven(info)) json += `,"info":${checkSize("info", objectJson("info", info), MAX_INFO_BYTES)}`;
  const others = isGiven(claims) ? claimsJson(claims) : "{}";
  json += others === "{}" ? "}" : `,${others.slice(1)}`;
  return checkSize("topics, info and claims", json, MAX_CLAIMS_BYTES);
}

/** @template T @param {T} value @returns {value is NonNullable<T>} */
const isGiven = (value) => value !== undefined && value !== null;

/** @param {string} what @param {string} id */
const idJson = (what, id) => JSON.stringify(checkSize(what, wellFormed(what, id), MAX_ID_BYTES));

/** @param {Date | undefined} issuedAt */
function issuedAtMs(issuedAt) {
  if (issuedAt === undefined) return Date.now();
  if (classOf(issuedAt) !== "Date") throw wrongType("issuedAt as a Date", issuedAt);
  const ms = issuedAt.getTime();
  if (Number.isNaN(ms)) throw new TypeError("expected issuedAt as a valid Date, found an invalid Date");
  if (ms < 0) throw new RangeError("expected issuedAt in 1970 or later, found an earlier Date");
  if (ms > Date.now() + MAX_AHEAD_MS) throw new RangeError("expected issuedAt in the past, found a Date in the future");
  return ms;
}

/** @param {Record<string, unknown>} claims */
function claimsJson(claims) {
  checkObject("claims", claims);
  const repeated = OWN_CLAIMS.find((name) => name in claims);
  if (repeated) throw new TypeError(`expected claims without ${OWN_CLAIMS.join(", ")}, found ${repeated}`);
  const { nbf } = claims;
  if (isGiven(nbf) && typeof nbf !== "number") throw wrongType("the claim nbf as a number of seconds since 1970", nbf);
  return objectJson("claims", { ...claims, toJSON: undefined });
}

/** @param {string} what @param {unknown} value */
function objectJson(what, value) {
  checkJsonObject(what, value, (why) => new RangeError(why));
  return JSON.stringify(value);
}

/**
 * Returns the claim that holds both, and in which every key is a pattern. Writing it here costs less than checking
 * the arguments and then passing them to `JSON.stringify`.
 * @param {Grants} topics
 * @param {Grants} patterns
 */
function topicsJson(topics, patterns) {
  checkObject("topics", topics);
  checkObject("patterns", patterns);
  const patternKeys = Object.keys(patterns);
  let json = '{"';
  let count = 0;
  // V8 reads `topics[name]` much faster in this loop than in one over `Object.keys`.
  for (const name in topics) {
    // biome-ignore lint/suspicious/noPrototypeBuiltins: in such a loop, V8 optimizes this form, but not `Object.hasOwn`
    if (!Object.prototype.hasOwnProperty.call(topics, name)) continue;
    const key = keyJson(name, checkExactName);
    // A name that is also a key of `patterns` is written below.
    if (patternKeys.length > 0 && Object.hasOwn(patterns, name)) continue;
    json = `${json}${key}${textAfterKey(topics[name])}`;
    count += 1;
  }
  for (const pattern of patternKeys) {
    const lists = Object.hasOwn(topics, pattern) ? [topics[pattern], patterns[pattern]] : [patterns[pattern]];
    const permissions = new Set(lists.flatMap((list) => oneOrMany(list, permission)));
    json = `${json}${keyJson(pattern, checkPattern)}${textAfterKey(permissions)}`;
    count += 1;
  }
  if (count > MAX_GRANTS) throw new RangeError(`expected at most ${MAX_GRANTS} topics and patterns, found ${count}`);
  return count === 0 ? "{}" : `${json.slice(0, -',"'.length)}}`;
}

/** Returns a key as JSON, without its quotes. @param {string} key @param {(key: string) => void} check */
function keyJson(key, check) {
  if (isPlainName(key)) return key;
  check(wellFormed("each topic and pattern", key));
  return JSON.stringify(key).slice(1, -1);
}

/** Such a name is no pattern, and needs no escapes in JSON. A regular expression takes longer. @param {string} name */
function isPlainName(name) {
  for (let i = 0; i < name.length; i++) {
    const code = name.charCodeAt(i);
    if (code < HYPHEN || code > SMALL_Z || code === BACKSLASH) return false;
  }
  return name !== "";
}

/**
 * Returns the JSON from a key's closing quote to the next key's opening quote. Fewer pieces take less time to join.
 * @param {unknown} given the key's permissions
 */
function textAfterKey(given) {
  const list = Array.isArray(given) ? given : oneOrMany(given, permission);
  if (list.length === 1) {
    if (list[0] === "join") return '":["join"],"';
    if (list[0] === "presence") return '":["presence"],"';
    if (list[0] === "send") return '":["send"],"';
  }
  let json = "";
  for (const name of list) json += `${json === "" ? '"' : ',"'}${permission(name)}"`;
  return `":[${json}],"`;
}

/** @param {string} topic */
function checkExactName(topic) {
  if (topic.includes("*") || topic.includes("{sub}")) {
    throw new RangeError(`expected exact names in topics, found ${quote(topic)}; pass a pattern in patterns instead`);
  }
}

/** @param {string} pattern */
function checkPattern(pattern) {
  if (pattern.slice(0, -1).includes("*")) {
    throw new RangeError(`expected a star only at the end of a pattern, such as doc:*, found ${quote(pattern)}`);
  }
  if (/^\{sub\}$|[^:]\{sub\}|\{sub\}[^:]/.test(pattern)) {
    const expected = "{sub} as a whole segment between colons, such as inbox:{sub}";
    throw new RangeError(`expected ${expected}, found ${quote(pattern)}`);
  }
}

/** @param {unknown} value */
function permission(value) {
  const name = text("a permission", value);
  if (PERMISSIONS.includes(name)) return name;
  throw new RangeError(`expected the permission join, watch, presence or send, found ${quote(name)}`);
}

/** @param {string} what @param {string} name */
function wellFormed(what, name) {
  if (name === "") throw new RangeError(`expected ${what} with at least one character, found an empty string`);
  if (/[\ud800-\udfff]/u.test(name)) throw new RangeError(`expected ${what} in Unicode, found half a surrogate pair`);
  return name;
}

/** @param {string} what @param {string} value @param {number} maxBytes */
function checkSize(what, value, maxBytes) {
  // A UTF-16 unit takes at most three bytes, so only long text needs counting.
  if (3 * value.length <= maxBytes || utf8Length(value) <= maxBytes) return value;
  throw new RangeError(`expected ${what} of at most ${maxBytes} bytes, found ${utf8Length(value)}`);
}
