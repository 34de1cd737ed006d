// @ts-nocheck: generated; the types are in the .d.ts files
import { c as AnswerFailed, i as connectionFailure, l as WingbeatError, t as BaseApi } from "./backend/api.shared.js";
import { a as apiUrl, c as responseOutcome, n as tokenClaims, o as authorization, r as tokenSecret, s as isSignal, t as TOKEN_HEADER } from "./backend/token.shared.js";
// backend/fetch_transport.js
var FetchTransport = class {
	#base;
	#authorization;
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
		const response = await fetch(this.#base + route, {
			redirect: "manual",
			cache: "no-store",
			method,
			headers,
			body,
			signal
		});
		return responseOutcome(response.status, await readText(response), () => response.headers.get("retry-after"));
	}
};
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
