// @ts-nocheck: generated; the types are in the .d.ts files
import { A as checkObject, F as singleSecret, I as text, L as userId, M as oneOrMany, N as quote, P as sessionId, R as wrongType, j as checkOptions, v as checkJsonObject, w as utf8Length, z as classOf } from "./source.shared.js";
import { i as responseFailure, r as connectionFailure } from "./api.shared.js";
// backend/transport.js
const MAX_RESPONSE_BYTES = 16777216;
function apiUrl(url) {
	const expected = "the server's URL, such as http://127.0.0.1:4000";
	if (!["String", "URL"].includes(classOf(url))) throw wrongType(expected, url);
	const parsed = parseUrl(`${url}`);
	if (!parsed || !["http:", "https:"].includes(parsed.protocol) || `${url}`.split("://").length > 2) throw new TypeError(`expected ${expected}, found text that is not one URL with http or https`);
	if (parsed.username || parsed.password || parsed.search || parsed.hash) throw new TypeError(`expected ${expected}, found a URL with a user, a password, a query or a fragment`);
	return new URL(`${parsed.origin}${parsed.pathname.replace(/\/+$/, "")}/api/`);
}
function authorization(apiKey) {
	const key = singleSecret("an API key", apiKey);
	if (!/^[!-~]+$/.test(key)) throw new TypeError(`expected an API key of visible ASCII characters, found ${key === "" ? "an empty string" : "a space or another character"}`);
	return `Bearer ${key}`;
}
function responseOutcome(status, body, retryAfter) {
	const json = parseObject(body);
	if (status === 200 && json !== void 0) return { json };
	return { error: responseFailure(status, json, retryAfter() ?? null) };
}
const isSignal = (error) => typeof error?.digest === "string" || error?.$$typeof !== void 0;
function parseUrl(text) {
	try {
		return new URL(text);
	} catch {
		return;
	}
}
function parseObject(text) {
	try {
		return text.trimStart().startsWith("{") ? JSON.parse(text) : void 0;
	} catch {
		return;
	}
}
// backend/fetch_transport.js
var FetchTransport = class {
	#base;
	#authorization;
	#cacheOption = cacheOption();
	constructor(url, key) {
		this.#base = apiUrl(url).href;
		this.#authorization = authorization(key);
	}
	newKey() {
		return crypto.randomUUID();
	}
	start(request, report) {
		const controller = new AbortController();
		this.#fetch(request, controller.signal).then(report, (error) => {
			report({ error: isSignal(error) ? error : connectionFailure(error) });
		});
		return {
			isSent: true,
			abort: () => controller.abort()
		};
	}
	async #fetch({ route, body, idempotencyKey }, signal) {
		const headers = { authorization: this.#authorization };
		if (body !== void 0) headers["content-type"] = "application/json";
		if (idempotencyKey !== void 0) headers["idempotency-key"] = idempotencyKey;
		const method = body === void 0 ? "GET" : "POST";
		const options = {
			...this.#cacheOption,
			redirect: "manual"
		};
		const response = await fetch(this.#base + route, {
			...options,
			method,
			headers,
			body,
			signal
		});
		return responseOutcome(response.status, await readText(response), () => response.headers.get("retry-after"));
	}
};
function cacheOption() {
	return "cache" in (globalThis.Request?.prototype ?? {}) ? { cache: "no-store" } : { next: { revalidate: 0 } };
}
async function readText(response) {
	if (!response.body) return "";
	const reader = response.body.getReader();
	const decoder = new TextDecoder();
	let text = "";
	let bytes = 0;
	for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
		bytes += chunk.value.length;
		if (bytes > 16777216) {
			await reader.cancel();
			return "";
		}
		text += decoder.decode(chunk.value, { stream: true });
	}
	return text;
}
// backend/token.js
const TOKEN_HEADER = "eyJhbGciOiJIUzI1NiIsInR5cCI6IkpXVCJ9";
const MIN_SECRET_BYTES = 32;
const MAX_ID_BYTES = 255;
const MAX_INFO_BYTES = 4096;
const MAX_GRANTS = 100;
const MAX_CLAIMS_BYTES = 12288;
const MAX_EXPIRY_SECONDS = 1e11;
const MAX_AHEAD_MS = 6e4;
const OPTIONS = [
	"session",
	"lifetimeSeconds",
	"topics",
	"patterns",
	"info",
	"claims",
	"issuedAt"
];
const PERMISSIONS = [
	"join",
	"watch",
	"presence",
	"send"
];
const HYPHEN = 45;
const SMALL_Z = 122;
const BACKSLASH = 92;
const OWN_CLAIMS = [
	"sub",
	"iat",
	"exp",
	"topics",
	"info"
];
function tokenSecret(given) {
	const secret = typeof given !== "string" && classOf(given) === "Uint8Array" ? given : singleSecret("a secret", given);
	if (secret.length >= MIN_SECRET_BYTES) return secret;
	const bytes = typeof secret === "string" ? utf8Length(secret) : secret.length;
	if (bytes >= MIN_SECRET_BYTES) return secret;
	throw new RangeError(`expected a secret of at least ${MIN_SECRET_BYTES} bytes, found ${bytes}`);
}
function tokenClaims(user, options = {}) {
	checkOptions(options, OPTIONS);
	const { session, lifetimeSeconds = 600, issuedAt, topics, patterns, info, claims } = options;
	const sub = idJson("a user's id", userId(user));
	if (typeof lifetimeSeconds !== "number") throw wrongType("lifetimeSeconds as a number", lifetimeSeconds);
	if (!(lifetimeSeconds > 0)) throw new RangeError(`expected lifetimeSeconds above 0, found ${lifetimeSeconds}`);
	const iat = Math.floor(issuedAtMs(issuedAt) / 1e3);
	const exp = iat + Math.ceil(lifetimeSeconds);
	if (exp > MAX_EXPIRY_SECONDS) throw new RangeError(`expected lifetimeSeconds that end before the year 5138, found ${lifetimeSeconds}`);
	let json = `{"sub":${sub},"iat":${iat},"exp":${exp}`;
	if (isGiven(session)) {
		if (claims?.sid !== void 0) throw new TypeError("expected either session or the claim sid, found both");
		json += `,"sid":${idJson("a session's id", sessionId(session))}`;
	}
	if (isGiven(topics) || isGiven(patterns)) json += `,"topics":${topicsJson(topics ?? {}, patterns ?? {})}`;
	if (isGiven(info)) json += `,"info":${checkSize("info", objectJson("info", info), MAX_INFO_BYTES)}`;
	const others = isGiven(claims) ? claimsJson(claims) : "{}";
	json += others === "{}" ? "}" : `,${others.slice(1)}`;
	return checkSize("topics, info and claims", json, MAX_CLAIMS_BYTES);
}
const isGiven = (value) => value !== void 0 && value !== null;
const idJson = (what, id) => JSON.stringify(checkSize(what, wellFormed(what, id), MAX_ID_BYTES));
function issuedAtMs(issuedAt) {
	if (issuedAt === void 0) return Date.now();
	if (classOf(issuedAt) !== "Date") throw wrongType("issuedAt as a Date", issuedAt);
	const ms = issuedAt.getTime();
	if (Number.isNaN(ms)) throw new TypeError("expected issuedAt as a valid Date, found an invalid Date");
	if (ms < 0) throw new RangeError("expected issuedAt in 1970 or later, found an earlier Date");
	if (ms > Date.now() + MAX_AHEAD_MS) throw new RangeError("expected issuedAt in the past, found a Date in the future");
	return ms;
}
function claimsJson(claims) {
	checkObject("claims", claims);
	const repeated = OWN_CLAIMS.find((name) => name in claims);
	if (repeated) throw new TypeError(`expected claims without ${OWN_CLAIMS.join(", ")}, found ${repeated}`);
	const { nbf } = claims;
	if (isGiven(nbf) && typeof nbf !== "number") throw wrongType("the claim nbf as a number of seconds since 1970", nbf);
	return objectJson("claims", {
		...claims,
		toJSON: void 0
	});
}
function objectJson(what, value) {
	checkJsonObject(what, value, (why) => new RangeError(why));
	return JSON.stringify(value);
}
function topicsJson(topics, patterns) {
	checkObject("topics", topics);
	checkObject("patterns", patterns);
	const patternKeys = Object.keys(patterns);
	let json = "{\"";
	let count = 0;
	for (const name in topics) {
		if (!Object.prototype.hasOwnProperty.call(topics, name)) continue;
		const key = keyJson(name, checkExactName);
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
	return count === 0 ? "{}" : `${json.slice(0, -2)}}`;
}
function keyJson(key, check) {
	if (isPlainName(key)) return key;
	check(wellFormed("each topic and pattern", key));
	return JSON.stringify(key).slice(1, -1);
}
function isPlainName(name) {
	for (let i = 0; i < name.length; i++) {
		const code = name.charCodeAt(i);
		if (code < HYPHEN || code > SMALL_Z || code === BACKSLASH) return false;
	}
	return name !== "";
}
function textAfterKey(given) {
	const list = Array.isArray(given) ? given : oneOrMany(given, permission);
	if (list.length === 1) {
		if (list[0] === "join") return "\":[\"join\"],\"";
		if (list[0] === "presence") return "\":[\"presence\"],\"";
		if (list[0] === "send") return "\":[\"send\"],\"";
	}
	let json = "";
	for (const name of list) json += `${json === "" ? "\"" : ",\""}${permission(name)}"`;
	return `":[${json}],"`;
}
function checkExactName(topic) {
	if (topic.includes("*") || topic.includes("{sub}")) throw new RangeError(`expected exact names in topics, found ${quote(topic)}; pass a pattern in patterns instead`);
}
function checkPattern(pattern) {
	if (pattern.slice(0, -1).includes("*")) throw new RangeError(`expected a star only at the end of a pattern, such as doc:*, found ${quote(pattern)}`);
	if (/^\{sub\}$|[^:]\{sub\}|\{sub\}[^:]/.test(pattern)) throw new RangeError(`expected {sub} as a whole segment between colons, such as inbox:{sub}, found ${quote(pattern)}`);
}
function permission(value) {
	const name = text("a permission", value);
	if (PERMISSIONS.includes(name)) return name;
	throw new RangeError(`expected the permission join, watch, presence or send, found ${quote(name)}`);
}
function wellFormed(what, name) {
	if (name === "") throw new RangeError(`expected ${what} with at least one character, found an empty string`);
	if (/[\ud800-\udfff]/u.test(name)) throw new RangeError(`expected ${what} in Unicode, found half a surrogate pair`);
	return name;
}
function checkSize(what, value, maxBytes) {
	if (3 * value.length <= maxBytes || utf8Length(value) <= maxBytes) return value;
	throw new RangeError(`expected ${what} of at most ${maxBytes} bytes, found ${utf8Length(value)}`);
}
export { MAX_RESPONSE_BYTES as a, isSignal as c, FetchTransport as i, responseOutcome as l, tokenClaims as n, apiUrl as o, tokenSecret as r, authorization as s, TOKEN_HEADER as t };
