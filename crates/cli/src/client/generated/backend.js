// @ts-nocheck: generated; the types are in the .d.ts files
import { t as BaseApi } from "./backend/api.shared.js";
import { i as FetchTransport, n as tokenClaims, r as tokenSecret, t as TOKEN_HEADER } from "./backend/token.shared.js";
import { D as AnswerFailed, k as WingbeatError } from "./backend/source.shared.js";
// wingbeat/base64.js
const toLetters = (bytes) => Array.from(bytes, (byte) => String.fromCharCode(byte)).join("");
function encodeBase64(bytes) {
	return btoa(toLetters(bytes));
}
// backend.js
var Api = class extends BaseApi {
	constructor(url, key, options) {
		super(new FetchTransport(url, key), options);
	}
};
async function signToken(secret, user, options) {
	const checked = tokenSecret(secret);
	const signed = `${TOKEN_HEADER}.${base64url(utf8(tokenClaims(user, options)))}`;
	const bytes = typeof checked === "string" ? utf8(checked) : new Uint8Array(checked);
	const key = await crypto.subtle.importKey("raw", bytes, {
		name: "HMAC",
		hash: "SHA-256"
	}, false, ["sign"]);
	const signature = await crypto.subtle.sign("HMAC", key, utf8(signed));
	return `${signed}.${base64url(new Uint8Array(signature))}`;
}
const utf8 = (string) => new TextEncoder().encode(string);
const base64url = (bytes) => encodeBase64(bytes).replaceAll("=", "").replaceAll("+", "-").replaceAll("/", "_");
export { AnswerFailed, Api, WingbeatError, signToken };
