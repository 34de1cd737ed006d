// @ts-nocheck: generated; the types are in the .d.ts files
// wingbeat/json.js
const classOf = (value) => Object.prototype.toString.call(value).slice(8, -1);
const isThenable = (value) => typeof value?.then === "function";
// backend/arguments.js
function wrongType(expected, value) {
	const found = value === null || value === void 0 ? value : classOf(value);
	return new TypeError(`expected ${expected}, found ${found}`);
}
const quote = (name) => JSON.stringify(name.length > 24 ? `${name.slice(0, 24)}…` : name);
function text(what, value) {
	if (typeof value === "string") return value;
	if (classOf(value) === "String") return String.prototype.valueOf.call(value);
	throw wrongType(`${what} as a string`, value);
}
function userId(user) {
	if (typeof user === "string" || typeof user === "bigint" || Number.isSafeInteger(user)) return String(user);
	if (classOf(user) === "String") return text("a user's id", user);
	throw wrongType("a user's id as a string, or as a whole number below 2^53", user);
}
function oneOrMany(values, read) {
	if (typeof values === "string") return [read(values)];
	return Array.isArray(values) || classOf(values) === "Set" ? Array.from(values, read) : [read(values)];
}
function singleSecret(what, value) {
	let secret = text(what, value);
	if (/^\ufeff|[\r\n]/.test(secret)) {
		const lines = secret.replace(/^\ufeff/, "").split(/[\r\n]/).filter((line) => line.trim() !== "");
		if (lines.length > 1) throw new TypeError(`expected ${what} as one line, found ${lines.length} lines`);
		secret = lines[0] ?? "";
	}
	if (secret !== secret.trim()) throw new TypeError(`expected only ${what}, found a space around it`);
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
// backend/attempts.js
var Attempts = class {
	#transport;
	#request;
	#running = [];
	#outcomes = [];
	#wake;
	constructor(transport, request) {
		this.#transport = transport;
		this.#request = request;
	}
	get isPending() {
		return this.#running.length > 0 || this.#outcomes.length > 0;
	}
	get isSent() {
		return this.#outcomes.length > 0 || this.#running.some((attempt) => attempt.isSent);
	}
	start() {
		const attempt = this.#transport.start(this.#request, (outcome) => {
			if (!this.#running.includes(attempt)) return;
			this.#running = this.#running.filter((other) => other !== attempt);
			this.#outcomes.push(outcome);
			this.#wake?.();
		});
		this.#running.push(attempt);
	}
	next(waitMs, isBackground = false) {
		return new Promise((resolve) => {
			if (this.#outcomes.length > 0) return resolve(this.#outcomes.shift());
			const wake = () => {
				clearTimeout(timer);
				this.#wake = void 0;
				resolve(this.#outcomes.shift());
			};
			const timer = setTimeout(wake, Math.max(0, Math.ceil(waitMs)));
			this.#wake = wake;
			if (!isBackground) return;
			timer.unref?.();
			for (const attempt of this.#running) attempt.unref?.();
		});
	}
	abort() {
		for (const attempt of this.#running.splice(0)) attempt.abort();
	}
};
// backend/error.js
const NEVER_SENT = "the request was never sent";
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
// backend/failure.js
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
	constructor(message, details) {
		super(message, { cause: details.cause });
		this.code = details.code;
		this.status = details.status;
		this.retryAfterMs = details.retryAfterMs;
		this.isTransient = details.isTransient ?? false;
		this.isUncertain = details.isUncertain ?? false;
		this.isFromHealthyServer = details.isFromHealthyServer ?? false;
	}
};
function timeoutFailure() {
	return new Failure("expected a response within timeoutMs, found none", {
		code: "timeout",
		isTransient: true
	});
}
function connectionFailure(error, isSent) {
	const reason = error?.cause ?? error;
	const code = String(reason?.code);
	const messages = `${error?.message} ${reason?.message}`;
	const isCertificate = CERTIFICATE_CODE.test(code) || CERTIFICATE_MESSAGE.test(messages);
	const isUnsent = isCertificate || NOT_CONNECTED_CODE.test(code) || NOT_CONNECTED_MESSAGE.test(messages);
	const cause = Object.assign(new Error(reason?.message || code), { code: reason?.code });
	return new Failure(`the connection to Wingbeat failed: ${cause.message}`, {
		code: "connection",
		isTransient: !isCertificate,
		isUncertain: !isUnsent && isSent !== false,
		cause
	});
}
function responseFailure(status, body, retryAfter) {
	const isOwn = typeof body?.error === "string" && typeof body.message === "string" && "field" in body;
	return new Failure(isOwn ? body.message : `expected a response of Wingbeat's API, found another with status ${status}`, {
		code: isOwn ? body.error : "connection",
		status,
		retryAfterMs: retryAfterMs(retryAfter),
		isTransient: REPEATED_STATUSES.includes(status),
		isUncertain: status < 300 || status >= 500 && !(isOwn && status === 503),
		isFromHealthyServer: isOwn && status < 500
	});
}
function publicError(error, { maybeDone, wasSent }) {
	if (!(error instanceof Failure)) return error;
	const { code, status, retryAfterMs, cause } = error;
	return new WingbeatError(wasSent ? error.message : `${error.message}; ${NEVER_SENT}`, {
		code,
		status,
		retryAfterMs,
		maybeDone,
		cause
	});
}
function retryAfterMs(field) {
	if (field === null) return null;
	if (/^\d+$/.test(field)) return Number(field) * 1e3;
	const date = field.endsWith("GMT") ? Date.parse(field) : NaN;
	return Number.isNaN(date) ? null : Math.max(0, date - Date.now());
}
// backend/call.js
const MAX_TIMEOUT_MS = 6e4;
const OUTAGE_DIVISOR = 10;
const FIRST_PAUSE_MS = 100;
const MAX_PAUSE_MS = 1e3;
const STALL_MS = 100;
var Call = class {
	maybeDone = false;
	wasSent = false;
	deadline = 0;
	#link;
	#rules;
	#createdAt = performance.now();
	#maxWaitMs;
	#beganAt = 0;
	#isCutShort = false;
	#wasStalled = false;
	constructor(link, rules) {
		this.#link = link;
		this.#rules = rules;
		this.#maxWaitMs = this.#allowedMs();
	}
	begin() {
		const allowedMs = this.#allowedMs();
		this.#beganAt = performance.now();
		this.#isCutShort = allowedMs < this.#link.timeoutMs;
		this.deadline = this.#beganAt + allowedMs;
		if (this.#link.outage.timedOutAt <= this.#createdAt) return;
		const expiresAt = this.#createdAt + this.#maxWaitMs;
		if (this.#isCutShort || expiresAt <= this.#beganAt) this.deadline = Math.min(this.deadline, expiresAt);
	}
	async send(request) {
		const startedAt = performance.now();
		if (startedAt >= this.deadline) throw timeoutFailure();
		const isWrite = request.body !== void 0;
		const attempts = new Attempts(this.#link.transport, request);
		try {
			const json = await this.#repeat(attempts, isWrite, startedAt);
			this.wasSent = true;
			this.maybeDone ||= isWrite;
			return json;
		} finally {
			this.wasSent ||= attempts.isSent;
			this.maybeDone ||= isWrite && attempts.isSent;
			if (this.#isCutShort && attempts.isPending) this.#link.outage.probe(attempts);
			else attempts.abort();
		}
	}
	async #repeat(attempts, isWrite, startedAt) {
		const { transport, outage, timeoutMs } = this.#link;
		let longestPauseMs = FIRST_PAUSE_MS;
		let now = startedAt;
		let retryAt = now + timeoutMs / 2;
		attempts.start();
		for (;;) {
			const wakeAt = this.#mayRetryAt(retryAt) ? retryAt : this.deadline;
			const outcome = await attempts.next(wakeAt - now);
			if (outcome) outage.handleOutcome(outcome);
			if (outcome && "json" in outcome) return outcome.json;
			now = Math.max(performance.now(), outcome ? now : wakeAt);
			if (this.#isCutShort && !outage.isOn) this.#restoreTimeout();
			if (outcome) {
				const failure = this.#handleError(outcome.error, isWrite);
				retryAt = now + (failure.retryAfterMs ?? 0) + longestPauseMs * (1 - Math.random() / 2);
				longestPauseMs = Math.min(2 * longestPauseMs, MAX_PAUSE_MS);
				if (this.#mayRetryAt(retryAt) || attempts.isPending) continue;
				if (!failure.isFromHealthyServer && (failure.retryAfterMs ?? 0) < timeoutMs) outage.handleTimeout();
				throw failure;
			} else if (now < this.deadline) {
				if (now < retryAt) continue;
				if (attempts.isPending) transport.closeIdle?.();
				attempts.start();
			} else if (now - wakeAt > STALL_MS && attempts.isPending && !this.#wasStalled) {
				this.#wasStalled = true;
				this.deadline = now + Math.min(now - wakeAt, timeoutMs / 2);
			} else {
				transport.closeIdle?.();
				outage.handleTimeout();
				throw timeoutFailure();
			}
			retryAt = now + timeoutMs / 2;
		}
	}
	#mayRetryAt(time) {
		return time < Math.min(this.deadline, this.#beganAt + MAX_TIMEOUT_MS) - 1;
	}
	#restoreTimeout() {
		this.#isCutShort = false;
		this.deadline = Math.max(this.deadline, this.#beganAt + this.#link.timeoutMs);
	}
	#handleError(failure, isWrite) {
		if (!(failure instanceof Failure)) throw failure;
		const { transport, outage, timeoutMs } = this.#link;
		const isPartial = failure.status === 503 && this.#rules.isRemoval === true;
		this.wasSent ||= failure.isUncertain || failure.status !== void 0;
		this.maybeDone ||= isWrite && (failure.isUncertain || isPartial);
		if (failure.status === void 0) transport.closeIdle?.();
		if (!this.#rules.repeats(failure)) throw failure;
		if (failure.status === 429 && this.#rules.queue.isInBurst && outage.succeededAt > this.#beganAt) this.deadline = Math.min(outage.succeededAt + timeoutMs, this.#beganAt + MAX_TIMEOUT_MS);
		return failure;
	}
	#allowedMs() {
		const { outage, timeoutMs } = this.#link;
		return outage.isOn && !this.#rules.isPatient ? timeoutMs / OUTAGE_DIVISOR : timeoutMs;
	}
};
// backend/pause.js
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
// backend/utf8.js
function utf8Prefix(text, maxBytes) {
	let length = 0;
	let bytes = 0;
	while (length < text.length) {
		const code = text.codePointAt(length) ?? 0;
		const size = code < 128 ? 1 : code < 2048 ? 2 : code < 65536 ? 3 : 4;
		if (bytes + size > maxBytes) break;
		bytes += size;
		length += size === 4 ? 2 : 1;
	}
	return {
		length,
		bytes
	};
}
const utf8Length = (text) => utf8Prefix(text, Number.POSITIVE_INFINITY).bytes;
// backend/pieces.js
const MAX_PIECE_BYTES = 32768;
const MAX_BUFFER_BYTES = 16777216;
var Pieces = class {
	hasHole = false;
	#next = 0;
	#text = "";
	#bytes = 0;
	#half = "";
	#decoder;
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
		this.#append(this.#half + this.#flush());
		this.#end = end;
	}
	leaveHole() {
		this.hasHole = true;
		this.#next += 1;
		this.#text = "";
		this.#bytes = 0;
	}
	take() {
		const { length, bytes } = utf8Prefix(this.#text, MAX_PIECE_BYTES);
		const piece = {
			n: this.#next,
			text: this.#text.slice(0, length)
		};
		this.#next += 1;
		this.#text = this.#text.slice(length);
		this.#bytes -= bytes;
		return this.#text === "" && this.#end ? {
			...piece,
			end: this.#end
		} : piece;
	}
	#decode(chunk) {
		if (typeof chunk === "string") return chunk === "" ? "" : this.#flush() + chunk;
		if (classOf(chunk) === "String") return this.#flush() + chunk;
		if (classOf(chunk) !== "Uint8Array") throw wrongType("each chunk as a string or a Uint8Array", chunk);
		this.#decoder ??= new TextDecoder("utf-8", { ignoreBOM: true });
		return this.#decoder.decode(chunk, { stream: true });
	}
	#flush() {
		return this.#decoder?.decode() ?? "";
	}
	#append(text) {
		if (this.hasHole) return;
		this.#text += text.replace(/[\ud800-\udfff]/gu, "�");
		this.#bytes += utf8Length(text);
		if (this.#bytes > 16777216) this.leaveHole();
	}
};
// backend/json_value.js
const MAX_DEPTH = 100;
function checkJsonObject(what, value, tooDeep) {
	const json = typeof value?.toJSON === "function" ? value.toJSON(what) : value;
	if (!(typeof json === "object" && json !== null && !Array.isArray(json) && !isBoxed(json))) throw wrongType(`${what} as an object`, value);
	if (objectFits(json, what, MAX_DEPTH)) return;
	JSON.stringify(value);
	throw tooDeep(`${what}: expected at most ${MAX_DEPTH} levels of nesting, found more`);
}
function fits(given, key, levels) {
	if (typeof given === "string") return true;
	let value = given;
	if (typeof value?.toJSON === "function") {
		if (classOf(value) === "Date" && Number.isNaN(value.getTime())) throw notJson("an invalid Date", key);
		if (value.toJSON === Date.prototype.toJSON) return true;
		value = value.toJSON(key);
	}
	if (typeof value === "number" && !Number.isFinite(value)) throw notJson(`${value}`, key);
	if (typeof value === "bigint") throw notJson("BigInt", key, "convert it to a string");
	return typeof value !== "object" || value === null || objectFits(value, key, levels);
}
function objectFits(object, key, levels) {
	if (Array.isArray(object)) {
		if (levels === 0) return false;
		for (const item of object) if (!fits(item, key, levels - 1)) return false;
		return true;
	}
	if (isThenable(object)) throw notJson("Promise", key, "await it");
	const names = Object.keys(object);
	if (!isPlain(object)) {
		if (isBoxed(object)) return fits(object.valueOf(), key, levels);
		checkClass(object, names, key);
	}
	if (levels === 0) return false;
	for (const name of names) if (!fits(object[name], name, levels - 1)) return false;
	return true;
}
function checkClass(object, names, key) {
	const name = classOf(object);
	if (name === "Error" || name === "DOMException") throw notJson("Error", key, "pass its message");
	if (ArrayBuffer.isView(object)) throw notJson(name, key, "convert it to an array or to base64");
	if (names.length === 0 && (name !== "Object" || Symbol.iterator in object) || /^(Map|Set|Blob|File)$/.test(name)) throw notJson(name, key);
}
const isPlain = (object) => Object.getPrototypeOf(object) === Object.prototype;
const isBoxed = (object) => !isPlain(object) && /^(String|Number|Boolean|BigInt)$/.test(classOf(object));
function notJson(found, key, advice) {
	return new TypeError(`expected a JSON value, found ${found} in ${JSON.stringify(key)}${advice ? `; ${advice}` : ""}`);
}
// backend/requests.js
const MAX_ITEMS = 1e3;
const MAX_NAME_CHARACTERS = 1024;
const RESERVED_TOPIC = /^(phx_|phoenix$)/;
const RESERVED_EVENT = /^(phx_|chan_reply_|(disconnect|heartbeat|reauth|presence_(state|diff|count)|wingbeat_dropped)$)/;
const PATTERN = /\*(:|$)|\{[0-9a-f-]*[^0-9a-f{}-][^{}]*\}/i;
function broadcast(topics, event, payload) {
	const names = oneOrMany(topics, ownTopic);
	checkCount("topics", names.length);
	const message = {
		topic: names[0],
		event: ownEvent(event),
		payload: checkedPayload(payload)
	};
	if (names.length === 0) return void 0;
	return post("broadcast", names.length === 1 ? message : {
		...message,
		topic: void 0,
		topics: names
	});
}
function batch(messages) {
	if (!Array.isArray(messages)) throw wrongType("the messages as an array", messages);
	checkCount("messages", messages.length);
	if (messages.length === 0) return void 0;
	return post("batch", { messages: Array.from(messages, numberedMessage) });
}
function piece(topic, payload) {
	return post("broadcast", {
		topic: ownTopic(topic),
		event: "piece",
		payload
	});
}
function revoke(users) {
	const ids = oneOrMany(users, id);
	checkCount("ids", ids.length);
	return ids.length === 0 ? void 0 : post("revoke", { ids });
}
function revokeTopics(users, topics) {
	const ids = [...new Set(oneOrMany(users, id))];
	const names = [...new Set(oneOrMany(topics, revokedTopic))];
	const pairs = ids.length * names.length;
	checkCount("pairs of id and topic", pairs);
	return pairs === 0 ? void 0 : post("revoke", {
		ids,
		topics: names
	});
}
const disconnect = (user) => post("disconnect", { id: id(user) });
const kick = (user, topic) => post("kick", {
	id: id(user),
	topic: anyTopic(topic)
});
const presence = (topic) => get("presence", { topic: anyTopic(topic) });
const topicInfo = (topic) => get("topic", { topic: ownTopic(topic) });
const userInfo = (user) => get("user", { id: id(user) });
const post = (route, fields) => ({
	route,
	body: JSON.stringify(fields)
});
const get = (route, query) => ({ route: `${route}?${new URLSearchParams(query)}` });
function numberedMessage(message, index) {
	try {
		return batchMessage(message);
	} catch (error) {
		if (error instanceof WingbeatError) throw new WingbeatError(`messages[${index}].${error.message}`, error);
		throw error;
	}
}
function batchMessage(given) {
	const message = typeof given?.toJSON === "function" ? given.toJSON() : given;
	checkObject("each message", message);
	for (const field of Object.keys(message)) {
		if (field === "topic" || field === "event" || field === "payload" || message[field] === void 0) continue;
		throw invalid(`${field}: unknown field, expected only topic, event, payload`);
	}
	return {
		topic: ownTopic(message.topic),
		event: ownEvent(message.event),
		payload: checkedPayload(message.payload)
	};
}
function checkedPayload(payload) {
	if (payload === void 0 || payload === null || Array.isArray(payload) && payload.length === 0) return void 0;
	checkJsonObject("payload", payload, invalid);
	return payload;
}
const id = (user) => name("id", userId(user));
const anyTopic = (topic) => name("topic", text("a topic", topic));
const ownTopic = (topic) => unreserved("topic", anyTopic(topic), RESERVED_TOPIC);
const ownEvent = (event) => unreserved("event", name("event", text("an event", event)), RESERVED_EVENT);
function revokedTopic(value) {
	const topic = ownTopic(value);
	if (PATTERN.test(topic)) throw invalid(`topic: expected one topic, found the pattern ${quote(topic)}`);
	return topic;
}
function name(field, value) {
	const length = value.length <= MAX_NAME_CHARACTERS ? value.length : [...value].length;
	if (length === 0 || length > MAX_NAME_CHARACTERS) throw invalid(`${field}: expected 1 to ${MAX_NAME_CHARACTERS} characters, found ${length}`);
	return value;
}
function unreserved(field, value, reserved) {
	if (reserved.test(value)) throw invalid(`${field}: ${quote(value)} is reserved by the protocol`);
	return value;
}
function checkCount(what, count) {
	if (count <= MAX_ITEMS) return;
	throw new WingbeatError(`expected at most ${MAX_ITEMS} ${what}, found ${count}; ${NEVER_SENT}`, {
		code: "too_large",
		status: 413
	});
}
const invalid = (why) => new WingbeatError(`${why}; ${NEVER_SENT}`, {
	code: "invalid",
	status: 400
});
// backend/relay.js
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
	wasSent = false;
	#pieces = new Pieces();
	#reading = new AbortController();
	#refusal;
	#topic;
	#sender;
	constructor(topic, sender) {
		this.#topic = text("a topic", topic);
		this.#sender = sender;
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
	async #deliver(piece$1) {
		const request = piece(this.#topic, piece$1);
		for (;;) {
			const isLastCall = this.#reading.signal.aborted;
			try {
				await this.#sender.sendPiece(request, isOutage, this);
				return;
			} catch (failure) {
				if (!(failure instanceof Failure) || isOutage(failure) && isLastCall) throw failure;
				if (!isOutage(failure)) {
					this.#refusal ??= failure;
					this.#pieces.leaveHole();
					return;
				}
				await pause(RETRY_MS + Math.min(failure.retryAfterMs ?? 0, MAX_RETRY_AFTER_MS), this.#reading.signal);
			}
		}
	}
};
// backend/outage.js
const PROBE = { route: "presence?topic=wingbeat&limit=1" };
const MEMORY_MS = 6e4;
var Outage = class {
	succeededAt = Number.NEGATIVE_INFINITY;
	#respondedAt = Number.NEGATIVE_INFINITY;
	timedOutAt = Number.NEGATIVE_INFINITY;
	#probedAt;
	#transport;
	#timeoutMs;
	constructor(transport, timeoutMs) {
		this.#transport = transport;
		this.#timeoutMs = timeoutMs;
	}
	get isOn() {
		if (this.#probedAt !== void 0 && performance.now() - this.#probedAt > 2 * this.#timeoutMs) {
			this.#probedAt = void 0;
			this.timedOutAt = Number.NEGATIVE_INFINITY;
		}
		return Number.isFinite(this.timedOutAt) && performance.now() - this.timedOutAt < MEMORY_MS;
	}
	handleOutcome(outcome) {
		const isSuccess = "json" in outcome;
		if (!isSuccess && !(outcome.error instanceof Failure && outcome.error.isFromHealthyServer)) return;
		this.timedOutAt = Number.NEGATIVE_INFINITY;
		this.#respondedAt = performance.now();
		if (isSuccess) this.succeededAt = this.#respondedAt;
	}
	handleTimeout() {
		const now = performance.now();
		if (now - this.#respondedAt >= this.#timeoutMs / 2) this.timedOutAt = now;
	}
	async probe(attempts) {
		if (this.#probedAt !== void 0 || !this.isOn) return attempts.abort();
		let probe = attempts;
		if (!attempts.isSent) {
			attempts.abort();
			probe = new Attempts(this.#transport, PROBE);
			probe.start();
		}
		this.#probedAt = performance.now();
		const outcome = await probe.next(this.#timeoutMs, true);
		this.#probedAt = void 0;
		probe.abort();
		if (outcome) this.handleOutcome(outcome);
	}
};
// backend/queue.js
const OVERDUE_MS = 1e3;
var Queue = class {
	isInBurst = false;
	#places;
	#timeoutMs;
	#running = new Map();
	#first;
	#last;
	constructor(places, timeoutMs) {
		this.#places = places;
		this.#timeoutMs = timeoutMs;
	}
	enter(call) {
		if (this.#running.size >= this.#places) this.#freeOverdue();
		if (this.#running.size < this.#places) return void this.#admit(call);
		return new Promise((resolve) => {
			const timer = setInterval(() => this.#freeOverdue(), this.#timeoutMs);
			const waiter = { admit: () => {
				clearInterval(timer);
				this.#admit(call);
				resolve();
			} };
			if (this.#last) this.#last.next = waiter;
			else this.#first = waiter;
			this.#last = waiter;
		});
	}
	leave(call) {
		const waiter = this.#first;
		if (!this.#running.delete(call)) return;
		if (!waiter) {
			if (this.#running.size === 0) this.isInBurst = false;
			return;
		}
		this.#first = waiter.next;
		if (!this.#first) this.#last = void 0;
		waiter.admit();
	}
	#admit(call) {
		this.#running.set(call, performance.now());
		if (this.#running.size === this.#places) this.isInBurst = true;
	}
	#freeOverdue() {
		const limit = performance.now() - OVERDUE_MS;
		for (const [call, admittedAt] of this.#running) {
			if (admittedAt + this.#timeoutMs >= limit) return;
			if (call.deadline < limit) this.leave(call);
		}
	}
};
// backend/sender.js
const MAX_CALLS = 32;
const MAX_REMOVALS = 128;
const isTransient = (failure) => failure.isTransient;
var Sender = class {
	#link;
	#ordinary;
	#removals;
	#pieces;
	constructor(transport, timeoutMs) {
		this.#link = {
			transport,
			timeoutMs,
			outage: new Outage(transport, timeoutMs)
		};
		this.#ordinary = {
			queue: new Queue(MAX_CALLS, timeoutMs),
			repeats: isTransient
		};
		const queue = new Queue(MAX_REMOVALS, timeoutMs);
		this.#removals = {
			queue,
			repeats: isTransient,
			isPatient: true,
			isRemoval: true
		};
		this.#pieces = new Queue(MAX_CALLS, timeoutMs);
	}
	publish(request) {
		if (!request) return void 0;
		return this.#run(this.#ordinary, request, (call) => {
			return call.send({
				route: request.route,
				body: request.body,
				idempotencyKey: this.#link.transport.newKey()
			});
		});
	}
	remove(request) {
		return request && this.#run(this.#removals, request, (call) => call.send(request));
	}
	read(request) {
		return this.#run(this.#ordinary, request, (call) => call.send(request));
	}
	list(request) {
		const { route } = request;
		return this.#run(this.#ordinary, request, async (call) => {
			const pages = [await call.send(request)];
			while (typeof pages.at(-1).next === "string") {
				const after = new URLSearchParams({ after: pages.at(-1).next });
				pages.push(await call.send({ route: `${route}${route.includes("?") ? "&" : "?"}${after}` }));
			}
			return pages;
		});
	}
	async sendPiece(request, repeats, stream) {
		const call = new Call(this.#link, {
			queue: this.#pieces,
			repeats,
			isPatient: true
		});
		try {
			await this.#pieces.enter(call);
			call.begin();
			await call.send(request);
		} finally {
			this.#pieces.leave(call);
			stream.maybeDone ||= call.maybeDone;
			stream.wasSent ||= call.wasSent;
		}
	}
	async #run(rules, request, sendRequests) {
		const announcement = this.#link.transport.announce?.(request);
		if (announcement) await announcement;
		const call = new Call(this.#link, rules);
		try {
			await rules.queue.enter(call);
			call.begin();
			return await sendRequests(call);
		} catch (error) {
			throw publicError(error, call);
		} finally {
			rules.queue.leave(call);
		}
	}
};
// backend/api.js
var BaseApi = class {
	#sender;
	constructor(transport, options = {}) {
		checkOptions(options, ["timeoutMs"]);
		const { timeoutMs = 5e3 } = options;
		if (typeof timeoutMs !== "number") throw wrongType("timeoutMs as a number", timeoutMs);
		if (!(timeoutMs > 0 && timeoutMs <= 6e4)) throw new RangeError(`expected timeoutMs above 0 and up to ${MAX_TIMEOUT_MS}, found ${timeoutMs}`);
		this.#sender = new Sender(transport, timeoutMs);
	}
	async broadcast(topics, event, payload) {
		await this.#sender.publish(broadcast(topics, event, payload));
	}
	async batch(messages) {
		await this.#sender.publish(batch(messages));
	}
	async revoke(users, ...nothing) {
		if (nothing.length > 0) throw new TypeError("expected only users, found a second argument; use revokeTopics");
		await this.#sender.remove(revoke(users));
	}
	async revokeTopics(users, topics) {
		await this.#sender.remove(revokeTopics(users, topics));
	}
	async disconnect(user) {
		await this.#sender.remove(disconnect(user));
	}
	async kick(user, topic) {
		await this.#sender.remove(kick(user, topic));
	}
	async presence(topic) {
		const pages = await this.#sender.list(presence(topic));
		return Object.fromEntries(pages.flatMap((page) => Object.entries(page.presences)));
	}
	async online() {
		const pages = await this.#sender.list({ route: "online" });
		return new Set(pages.flatMap((page) => page.users));
	}
	async topicInfo(topic) {
		return this.#sender.read(topicInfo(topic));
	}
	async userInfo(user) {
		return this.#sender.read(userInfo(user));
	}
	async stream(topic, chunks) {
		const relay = new Relay(topic, this.#sender);
		try {
			await relay.run(chunks);
		} catch (error) {
			throw publicError(error, relay);
		}
	}
};
export { connectionFailure as a, checkObject as c, quote as d, singleSecret as f, classOf as g, wrongType as h, MAX_TIMEOUT_MS as i, checkOptions as l, userId as m, checkJsonObject as n, responseFailure as o, text as p, utf8Length as r, WingbeatError as s, BaseApi as t, oneOrMany as u };
