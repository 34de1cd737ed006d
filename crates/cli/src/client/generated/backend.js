// @ts-nocheck: generated from backend.js; the types are in backend.d.ts
// crates/channels/js/wingbeat/json.js
const OPAQUE = /^((Shared)?ArrayBuffer|DataView|Blob|File|FormData|URLSearchParams|Headers|ReadableStream|RegExp|Map|Set|Promise)$/;
const classOf = (value) => Object.prototype.toString.call(value).slice(8, -1);
const isThenable = (value) => typeof value?.then === "function";
function sendable(value) {
	if (typeof value !== "object") return value;
	const name = isThenable(value) ? "Promise" : classOf(value);
	if (OPAQUE.test(name)) throw new TypeError(`expected a JSON value, found ${name}`);
	return value;
}
// crates/channels/js/backend/arguments.js
function wrongType(expected, value) {
	const found = value === null || value === void 0 ? value : classOf(value);
	return new TypeError(`expected ${expected}, found ${found}`);
}
function text(what, value) {
	if (typeof value !== "string") throw wrongType(`${what} as a string`, value);
	return value;
}
const topicName = (topic) => text("a topic", topic);
function userId(user) {
	if (typeof user === "string" || typeof user === "bigint" || Number.isSafeInteger(user)) return String(user);
	throw wrongType("a user's id as a string, or as a whole number below 2^53", user);
}
function oneOrMany(values, read) {
	return Array.isArray(values) || classOf(values) === "Set" ? Array.from(values, read) : [read(values)];
}
function singleSecret(what, value) {
	const secret = text(what, value);
	if (secret.includes(",")) throw new TypeError(`expected ${what} without a comma: only the server takes OLD,NEW, so pass one of the two`);
	return secret;
}
function checkObject(what, value) {
	if (classOf(value) !== "Object") throw wrongType(`${what} as an object`, value);
}
function checkOptions(options, known) {
	checkObject("the options", options);
	const unknown = Object.keys(options).find((name) => !known.includes(name));
	if (unknown !== void 0) throw new TypeError(`expected only the options ${known.join(", ")}, found ${unknown}`);
}
function toJson(value) {
	return JSON.stringify(value, (_, part) => {
		if (typeof part === "number" && !Number.isFinite(part)) throw new TypeError(`expected a JSON value, found ${part}`);
		return sendable(part);
	});
}
// crates/channels/js/backend/failure.js
const REPEATED_STATUSES = [
	408,
	429,
	502,
	503,
	504
];
const CERTIFICATE_CODE = /CERT|UNABLE_TO_VERIFY|INVALID_CA|INVALID_PURPOSE|HOSTNAME_MISMATCH/;
const CERTIFICATE_MESSAGE = /invalid peer certificate/;
const NOT_CONNECTED_CODE = /^(ECONNREFUSED|ENOTFOUND|EAI_AGAIN|UND_ERR_CONNECT_TIMEOUT|ConnectionRefused)$/;
const NOT_CONNECTED_MESSAGE = /client error \(Connect\)/;
var Failure = class extends Error {
	constructor(message, { code, status, field, retryAfterMs, isTransient = false, isUncertain = false, cause }) {
		super(message, { cause });
		this.code = code;
		this.status = status;
		this.field = field;
		this.retryAfterMs = retryAfterMs;
		this.isTransient = isTransient;
		this.isUncertain = isUncertain;
	}
};
function timeoutFailure() {
	return new Failure("expected a response within timeoutMs, found none", {
		code: "timeout",
		isTransient: true,
		isUncertain: true
	});
}
function connectionFailure(cause) {
	const reason = cause?.cause ?? cause;
	const code = String(reason?.code);
	const messages = `${cause?.message} ${reason?.message}`;
	const isCertificate = CERTIFICATE_CODE.test(code) || CERTIFICATE_MESSAGE.test(messages);
	const isUnsent = isCertificate || NOT_CONNECTED_CODE.test(code) || NOT_CONNECTED_MESSAGE.test(messages);
	return new Failure(`the connection to Wingbeat failed: ${reason?.message || code}`, {
		code: "connection",
		isTransient: !isCertificate,
		isUncertain: !isUnsent,
		cause
	});
}
function responseFailure({ status, headers }, body) {
	const isOwn = typeof body?.error === "string" && typeof body.message === "string" && "field" in body;
	return new Failure(isOwn ? body.message : `expected a response of Wingbeat's API, found another with status ${status}`, {
		code: isOwn ? body.error : "connection",
		status,
		field: isOwn ? body.field : null,
		retryAfterMs: retryAfterMs(headers.get("retry-after")),
		isTransient: REPEATED_STATUSES.includes(status),
		isUncertain: status < 300 || status >= 500 && !(isOwn && status === 503)
	});
}
function retryAfterMs(field) {
	if (field === null) return null;
	if (/^\d+$/.test(field)) return Number(field) * 1e3;
	const date = field.endsWith("GMT") ? Date.parse(field) : NaN;
	return Number.isNaN(date) ? null : Math.max(0, date - Date.now());
}
// crates/channels/js/backend/pause.js
function pause(ms, signal) {
	return new Promise((resolve) => {
		if (ms <= 0 || signal?.aborted) return resolve();
		const end = () => {
			clearTimeout(timer);
			signal?.removeEventListener("abort", end);
			resolve();
		};
		const timer = setTimeout(end, ms);
		signal?.addEventListener("abort", end);
	});
}
// crates/channels/js/backend/call.js
const FIRST_PAUSE_MS = 100;
const MAX_PAUSE_MS = 1e3;
const REMOVALS = [
	"revoke",
	"disconnect",
	"kick"
];
var Call = class {
	maybeDone = false;
	#server;
	#deadline;
	#repeats;
	#attemptMs;
	constructor(server, { timeoutMs, repeats, attemptMs = () => timeoutMs }) {
		this.#server = server;
		this.#deadline = performance.now() + timeoutMs;
		this.#repeats = repeats;
		this.#attemptMs = attemptMs;
	}
	async send(request) {
		const isWrite = request.body !== void 0;
		const isRemoval = REMOVALS.includes(request.route);
		const attemptMs = isRemoval ? Number.POSITIVE_INFINITY : this.#attemptMs();
		for (let longestMs = FIRST_PAUSE_MS;; longestMs = Math.min(2 * longestMs, MAX_PAUSE_MS)) try {
			const response = await this.#server.send(request, Math.min(attemptMs, this.#deadline - performance.now()));
			this.maybeDone ||= isWrite;
			return response;
		} catch (failure) {
			if (!(failure instanceof Failure)) throw failure;
			const isPartial = failure.status === 503 && isRemoval;
			this.maybeDone ||= isWrite && (failure.isUncertain || isPartial);
			if (!this.#repeats(failure)) throw failure;
			const pauseMs = (failure.retryAfterMs ?? 0) + longestMs * (1 - Math.random() / 2);
			if (performance.now() + pauseMs >= this.#deadline) throw failure;
			await pause(pauseMs);
		}
	}
};
// crates/channels/js/backend/error.js
var WingbeatError = class extends Error {
	constructor(message, { code, status = null, retryAfterMs = null, maybeDone = false, cause }) {
		super(message, cause === void 0 ? void 0 : { cause });
		this.name = "WingbeatError";
		this.code = code;
		this.status = status;
		this.retryAfterMs = retryAfterMs;
		this.maybeDone = maybeDone;
	}
};
// crates/channels/js/backend/pieces.js
const MAX_PIECE_BYTES = 32768;
const MAX_BUFFER_BYTES = 16777216;
const encoder = new TextEncoder();
const scratch = new Uint8Array(MAX_PIECE_BYTES);
var Pieces = class {
	hasHole = false;
	#next = 0;
	#text = "";
	#bytes = 0;
	#half = "";
	#decoder = new TextDecoder("utf-8", { ignoreBOM: true });
	#end;
	get hasNews() {
		return this.#text !== "" || this.#end !== void 0;
	}
	get hasFullPiece() {
		return this.#bytes >= MAX_PIECE_BYTES;
	}
	add(chunk) {
		const text = this.#half + this.#decode(chunk);
		this.#half = /[\ud800-\udbff]/.test(text.slice(-1)) ? text.slice(-1) : "";
		this.#append(text.slice(0, text.length - this.#half.length));
	}
	finish(end) {
		this.#append(this.#half + this.#decoder.decode());
		this.#end = end;
	}
	leaveHole() {
		this.hasHole = true;
		this.#next += 1;
		this.#text = "";
		this.#bytes = 0;
	}
	take() {
		const { read, written } = encoder.encodeInto(this.#text.slice(0, MAX_PIECE_BYTES), scratch);
		const piece = {
			n: this.#next,
			text: this.#text.slice(0, read)
		};
		this.#next += 1;
		this.#text = this.#text.slice(read);
		this.#bytes -= written;
		return this.#text === "" && this.#end ? {
			...piece,
			end: this.#end
		} : piece;
	}
	#decode(chunk) {
		if (typeof chunk === "string") return chunk === "" ? "" : this.#decoder.decode() + chunk;
		if (ArrayBuffer.isView(chunk)) return this.#decoder.decode(chunk, { stream: true });
		throw wrongType("each chunk as a string or a Uint8Array", chunk);
	}
	#append(text) {
		if (this.hasHole) return;
		this.#text += text.replace(/[\ud800-\udfff]/gu, "�");
		this.#bytes += encoder.encode(text).length;
		if (this.#bytes > 16777216) this.leaveHole();
	}
};
// crates/channels/js/backend/relay.js
const INTERVAL_MS = 100;
const KEEP_ALIVE_MS = 1e4;
const RETRY_MS = 500;
const MAX_RETRY_AFTER_MS = 12e4;
const REFUSALS = [
	400,
	403,
	413
];
const isOutage = ({ status }) => status === void 0 || !REFUSALS.includes(status);
var Relay = class {
	maybeDone = false;
	#pieces = new Pieces();
	#reading = new AbortController();
	#refusal;
	#topic;
	#server;
	#timeoutMs;
	constructor(topic, server, timeoutMs) {
		this.#topic = topic;
		this.#server = server;
		this.#timeoutMs = timeoutMs;
	}
	async run(chunks) {
		const [sent, read] = await Promise.allSettled([this.#sendAll(), this.#read(chunks)]);
		if (read.status === "rejected") throw read.reason;
		if (sent.status === "rejected") throw sent.reason;
		if (this.#refusal) throw this.#refusal;
		if (this.#pieces.hasHole) throw new Failure(`expected at most ${MAX_BUFFER_BYTES} bytes waiting to be sent, found more, and dropped the rest`, { code: "too_large" });
	}
	async #read(chunks) {
		try {
			for await (const chunk of chunks) this.#pieces.add(chunk);
			this.#pieces.finish("ok");
		} catch (error) {
			const isStop = error?.name === "AbortError";
			this.#pieces.finish(isStop ? "ok" : "failed");
			if (!isStop) throw error;
		} finally {
			this.#reading.abort();
		}
	}
	async #sendAll() {
		let sentAt = Number.NEGATIVE_INFINITY;
		for (;;) {
			const now = performance.now();
			if (this.#pieces.hasNews || now - sentAt >= KEEP_ALIVE_MS) {
				sentAt = now;
				const piece = this.#pieces.take();
				await this.#deliver(piece);
				if (piece.end) return;
			}
			if (!this.#pieces.hasFullPiece) await pause(now + INTERVAL_MS - performance.now(), this.#reading.signal);
		}
	}
	async #deliver(piece) {
		const body = JSON.stringify({
			topic: this.#topic,
			event: "piece",
			payload: piece
		});
		for (;;) {
			const isLastCall = this.#reading.signal.aborted;
			const call = new Call(this.#server, {
				timeoutMs: this.#timeoutMs,
				repeats: isOutage
			});
			try {
				await call.send({
					route: "broadcast",
					body
				});
				return;
			} catch (failure) {
				if (!(failure instanceof Failure) || isOutage(failure) && isLastCall) throw failure;
				if (!isOutage(failure)) {
					this.#refusal ??= failure;
					this.#pieces.leaveHole();
					return;
				}
				await pause(RETRY_MS + Math.min(failure.retryAfterMs ?? 0, MAX_RETRY_AFTER_MS), this.#reading.signal);
			} finally {
				this.maybeDone ||= call.maybeDone;
			}
		}
	}
};
// crates/channels/js/backend/server.js
const MAX_RESPONSE_BYTES = 16777216;
var Server = class {
	#base;
	#key;
	constructor(url, key) {
		this.#base = `${baseUrl(url)}/api/`;
		this.#key = singleSecret("an API key", key);
		if (!/^[!-~]+$/.test(this.#key)) {
			const found = this.#key === "" ? "an empty string" : "a space or another character";
			throw new TypeError(`expected an API key of visible ASCII characters, found ${found}`);
		}
	}
	async send({ route, body, idempotencyKey }, timeoutMs) {
		const headers = new Headers({ authorization: `Bearer ${this.#key}` });
		if (body !== void 0) headers.set("content-type", "application/json");
		if (idempotencyKey !== void 0) headers.set("idempotency-key", idempotencyKey);
		const method = body === void 0 ? "GET" : "POST";
		const timeout = new AbortController();
		const timer = setTimeout(() => timeout.abort(), Math.max(0, timeoutMs));
		let response;
		let json;
		try {
			response = await fetch(this.#base + route, {
				redirect: "manual",
				cache: "no-store",
				method,
				headers,
				body,
				signal: timeout.signal
			});
			json = await readObject(response);
		} catch (error) {
			throw timeout.signal.aborted ? timeoutFailure() : connectionFailure(error);
		} finally {
			clearTimeout(timer);
		}
		if (response.status !== 200 || json === void 0) throw responseFailure(response, json);
		return json;
	}
};
function baseUrl(url) {
	const expected = "the server's URL, such as http://127.0.0.1:4000";
	if (typeof url !== "string" && !(url instanceof URL)) throw wrongType(expected, url);
	const parsed = URL.canParse(url) ? new URL(url) : void 0;
	if (!parsed || !["http:", "https:"].includes(parsed.protocol) || `${url}`.split("://").length > 2) throw new TypeError(`expected ${expected}, found text that is not one URL with http or https`);
	if (parsed.username || parsed.password || parsed.search || parsed.hash) throw new TypeError(`expected ${expected}, found a URL with a user, a password, a query or a fragment`);
	return parsed.origin + parsed.pathname.replace(/\/+$/, "");
}
async function readObject(response) {
	if (!response.body) return void 0;
	const reader = response.body.getReader();
	const decoder = new TextDecoder();
	let text = "";
	let bytes = 0;
	for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
		bytes += chunk.value.length;
		if (bytes > MAX_RESPONSE_BYTES) {
			await reader.cancel();
			return;
		}
		text += decoder.decode(chunk.value, { stream: true });
	}
	try {
		return text.trimStart().startsWith("{") ? JSON.parse(text) : void 0;
	} catch {
		return;
	}
}
// crates/channels/js/backend/api.js
const MAX_TIMEOUT_MS = 6e4;
const HANG_DIVISOR = 10;
const MAX_CONCURRENT_REVOCATIONS = 250;
var Api = class {
	#server;
	#timeoutMs;
	#isDown = false;
	#hang;
	constructor(url, key, options = {}) {
		checkOptions(options, ["timeoutMs"]);
		const { timeoutMs = 5e3 } = options;
		if (typeof timeoutMs !== "number") throw wrongType("timeoutMs as a number", timeoutMs);
		if (!(timeoutMs > 0 && timeoutMs <= MAX_TIMEOUT_MS)) throw new RangeError(`expected timeoutMs above 0 and up to ${MAX_TIMEOUT_MS}, found ${timeoutMs}`);
		this.#server = new Server(url, key);
		this.#timeoutMs = timeoutMs;
	}
	async broadcast(topics, event, payload) {
		const names = oneOrMany(topics, topicName);
		const body = toJson({
			...topicFields(names),
			event: text("an event", event),
			payload
		});
		if (names.length === 0) return;
		await this.#send({
			route: "broadcast",
			body,
			idempotencyKey: crypto.randomUUID()
		});
	}
	async batch(messages) {
		if (!Array.isArray(messages)) throw wrongType("the messages as an array", messages);
		for (const message of messages) checkObject("each message", message);
		if (messages.length === 0) return;
		await this.#send({
			route: "batch",
			body: toJson({ messages }),
			idempotencyKey: crypto.randomUUID()
		});
	}
	async revoke(users, ...nothing) {
		if (nothing.length > 0) throw new TypeError("expected only users, found a second argument; use revokeTopics");
		const ids = oneOrMany(users, userId);
		if (ids.length === 0) return;
		await this.#send({
			route: "revoke",
			body: toJson({ ids })
		});
	}
	async revokeTopics(users, topics) {
		const ids = oneOrMany(users, userId);
		const names = oneOrMany(topics, topicName);
		if (ids.length === 0 || names.length === 0) return;
		await this.#run(async (call) => {
			try {
				await call.send({
					route: "revoke",
					body: toJson({
						ids,
						...topicFields(names)
					})
				});
			} catch (error) {
				if (!(error instanceof Failure && error.field === "topics" && /unknown field/.test(error.message))) throw error;
				await revokeEachTopic(call, ids, names);
			}
		});
	}
	async disconnect(user) {
		await this.#send({
			route: "disconnect",
			body: toJson({ id: userId(user) })
		});
	}
	async kick(user, topic) {
		await this.#send({
			route: "kick",
			body: toJson({
				id: userId(user),
				topic: topicName(topic)
			})
		});
	}
	async presence(topic) {
		const pages = await this.#list("presence", { topic: topicName(topic) });
		return Object.fromEntries(pages.flatMap((page) => Object.entries(page.presences)));
	}
	async online() {
		const pages = await this.#list("online", {});
		return new Set(pages.flatMap((page) => page.users));
	}
	async topicInfo(topic) {
		return this.#send({ route: `topic?${new URLSearchParams({ topic: topicName(topic) })}` });
	}
	async userInfo(user) {
		return this.#send({ route: `user?${new URLSearchParams({ id: userId(user) })}` });
	}
	async stream(topic, chunks) {
		const relay = new Relay(topicName(topic), this.#server, this.#timeoutMs);
		try {
			await relay.run(chunks);
		} catch (error) {
			throw publicError(error, relay.maybeDone);
		}
	}
	#list(route, parameters) {
		return this.#run(async (call) => {
			const query = new URLSearchParams(parameters);
			const pages = [];
			for (;;) {
				const page = await call.send({ route: `${route}?${query}` });
				pages.push(page);
				if (typeof page.next !== "string") return pages;
				query.set("after", page.next);
			}
		});
	}
	#send(request) {
		return this.#run((call) => call.send(request));
	}
	async #run(sendRequests) {
		const wasDown = this.#isDown;
		const repeats = (failure) => failure.isTransient && !wasDown;
		const attemptMs = () => this.#takeAttemptMs();
		const call = new Call(this.#server, {
			timeoutMs: this.#timeoutMs,
			repeats,
			attemptMs
		});
		try {
			const result = await sendRequests(call);
			this.#isDown = false;
			this.#hang = void 0;
			return result;
		} catch (error) {
			if (error instanceof Failure && error.isTransient) this.#isDown = true;
			const isHang = error instanceof Failure && error.code === "timeout" && error.status === void 0;
			this.#hang = isHang ? this.#hang ?? { requests: 0 } : void 0;
			throw publicError(error, call.maybeDone);
		}
	}
	#takeAttemptMs() {
		if (!this.#hang) return this.#timeoutMs;
		this.#hang.requests += 1;
		return this.#hang.requests % HANG_DIVISOR === 0 ? this.#timeoutMs : this.#timeoutMs / HANG_DIVISOR;
	}
};
function topicFields(topics) {
	return topics.length === 1 ? { topic: topics[0] } : { topics };
}
async function revokeEachTopic(call, ids, topics) {
	const results = [];
	for (let start = 0; start < topics.length; start += MAX_CONCURRENT_REVOCATIONS) {
		const requests = topics.slice(start, start + MAX_CONCURRENT_REVOCATIONS).map((topic) => call.send({
			route: "revoke",
			body: toJson({
				ids,
				topic
			})
		}));
		results.push(...await Promise.allSettled(requests));
	}
	const failed = results.find((result) => result.status === "rejected");
	if (failed) throw failed.reason;
}
function publicError(error, maybeDone) {
	if (!(error instanceof Failure)) return error;
	const { code, status, retryAfterMs, cause } = error;
	return new WingbeatError(error.message, {
		code,
		status,
		retryAfterMs,
		maybeDone,
		cause
	});
}
// crates/channels/js/wingbeat/base64.js
const toLetters = (bytes) => Array.from(bytes, (byte) => String.fromCharCode(byte)).join("");
function encodeBase64(bytes) {
	return btoa(toLetters(bytes));
}
// crates/channels/js/backend/token.js
const MIN_SECRET_BYTES = 32;
const OWN_CLAIMS = [
	"sub",
	"iat",
	"exp",
	"topics",
	"info"
];
async function signToken(secret, user, options = {}) {
	const hmac = {
		name: "HMAC",
		hash: "SHA-256"
	};
	const bytes = secretBytes(secret);
	const signed = [{
		alg: "HS256",
		typ: "JWT"
	}, allClaims(user, options)].map((part) => base64url(utf8(toJson(part)))).join(".");
	const key = await crypto.subtle.importKey("raw", bytes, hmac, false, ["sign"]);
	const signature = await crypto.subtle.sign(hmac, key, utf8(signed));
	return `${signed}.${base64url(new Uint8Array(signature))}`;
}
function secretBytes(secret) {
	const bytes = classOf(secret) === "Uint8Array" ? new Uint8Array(secret) : utf8(singleSecret("a secret", secret));
	if (bytes.length < MIN_SECRET_BYTES) throw new RangeError(`expected a secret of at least ${MIN_SECRET_BYTES} bytes, found ${bytes.length}`);
	return bytes;
}
function allClaims(user, options) {
	checkOptions(options, [
		"lifetimeSeconds",
		"topics",
		"info",
		"claims",
		"issuedAt"
	]);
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
	const info = options.info ?? void 0;
	if (info !== void 0) checkObject("info", info);
	const topics = topicsClaim(options.topics);
	const iat = Math.floor(issuedAt.getTime() / 1e3);
	return {
		...claims,
		sub,
		iat,
		exp: iat + Math.ceil(lifetimeSeconds),
		topics,
		info
	};
}
function topicsClaim(topics) {
	if (topics === void 0 || topics === null) return void 0;
	checkObject("topics", topics);
	const permission = (name) => text("a permission", name);
	return Object.fromEntries(Object.entries(topics).map(([pattern, names]) => [pattern, oneOrMany(names, permission)]));
}
const utf8 = (string) => new TextEncoder().encode(string);
const base64url = (bytes) => encodeBase64(bytes).replaceAll("=", "").replaceAll("+", "-").replaceAll("/", "_");
export { Api, WingbeatError, signToken };
