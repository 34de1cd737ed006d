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
function identifier(what, id) {
	if (typeof id === "string" || typeof id === "bigint" || Number.isSafeInteger(id)) return String(id);
	if (classOf(id) === "String") return text(what, id);
	throw wrongType(`${what} as a string, or as a whole number below 2^53`, id);
}
const userId = (user) => identifier("a user's id", user);
const sessionId = (session) => identifier("a session's id", session);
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
var AnswerFailed = class extends Error {
	constructor(reason, options) {
		super(text("a reason", reason), options);
		this.name = "AnswerFailed";
		this.reason = this.message;
	}
};
// backend/utf8.js
const NOT_ASCII = /[\u0080-\uffff]/;
function utf8Prefix(text, maxBytes) {
	const start = text.slice(0, maxBytes);
	const asciiLength = start.search(NOT_ASCII);
	if (asciiLength < 0) return {
		length: start.length,
		bytes: start.length
	};
	let length = asciiLength;
	let bytes = asciiLength;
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
const utf8Length = (text) => NOT_ASCII.test(text) ? utf8Prefix(text, 3 * text.length).bytes : text.length;
const wellFormed = (text) => text.replace(/[\ud800-\udfff]/gu, "�");
const UNKNOWN_ID = "0".repeat(20);
const isId = (value) => typeof value === "string" && /^[0-9a-f]{20}$/.test(value);
function newId(above, random) {
	return Math.max(Date.now(), Number.parseInt(above.slice(0, 12) || "0", 16) + 1).toString(16).padStart(12, "0") + random.slice(0, 8);
}
function parseStates({ answers }, count) {
	const isIdOrEmpty = (value) => value === "" || isId(value);
	const isState = (it) => it === null || isIdOrEmpty(it.answer) && isIdOrEmpty(it.attempt);
	if (Array.isArray(answers) && answers.length === count && answers.every(isState)) return answers;
	throw new WingbeatError("expected a state for each topic, found other JSON", {
		code: "connection",
		status: 200
	});
}
function failureReason(error) {
	if (error instanceof AnswerFailed) {
		const reason = wellFormed(error.reason);
		return reason.slice(0, utf8Prefix(reason, 256).length);
	}
	return error?.name === "AbortError" || error?.name === "TimeoutError" ? "cancelled" : "error";
}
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
function within(ms, promise) {
	return new Promise((resolve, reject) => {
		const timer = setTimeout(() => resolve(void 0), ms);
		promise.finally(() => clearTimeout(timer)).then(resolve, reject);
	});
}
// backend/failure.js
const REPEATED_STATUSES = [
	408,
	429,
	502,
	503,
	504
];
const MAX_BACKGROUND_DELAY_MS = 1e4;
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
function backgroundDelayMs(error) {
	return error instanceof Failure ? Math.min(error.retryAfterMs ?? 0, MAX_BACKGROUND_DELAY_MS) : 0;
}
function retryAfterMs(field) {
	if (field === null) return null;
	if (/^\d+$/.test(field)) return Number(field) * 1e3;
	const date = field.endsWith("GMT") ? Date.parse(field) : NaN;
	return Number.isNaN(date) ? null : Math.max(0, date - Date.now());
}
// backend/pieces.js
const MAX_PIECE_BYTES = 32768;
const MAX_BUFFER_BYTES = 16777216;
const FAR_AHEAD_BYTES = 4194304;
const QUICK_PIECES = 2;
const KEEP_ALIVE_MS = 1e4;
var Pieces = class {
	failure;
	#answer = "";
	#attempt = "";
	#continues;
	#next = 0;
	#text = "";
	#bytes = 0;
	#half = "";
	#decoder;
	#ending;
	#isOver = false;
	#keepAliveAt = Number.NEGATIVE_INFINITY;
	#lastChunkAt = Number.NEGATIVE_INFINITY;
	#quickPieces = 0;
	get isUrgent() {
		if (this.#ending) return !this.#isOver;
		return this.#bytes >= MAX_PIECE_BYTES || this.#bytes > 0 && this.#quickPieces > 0;
	}
	get isFarAhead() {
		return this.#bytes > FAR_AHEAD_BYTES;
	}
	start(answer, attempt, continues) {
		this.#answer = answer;
		this.#attempt = attempt;
		this.#continues = continues;
	}
	add(chunk, now) {
		const text = this.#half + this.#decode(chunk);
		if (text === "") return;
		if (now - this.#lastChunkAt >= 100) this.#quickPieces = QUICK_PIECES;
		this.#lastChunkAt = now;
		const last = text.charCodeAt(text.length - 1);
		this.#half = last >= 55296 && last <= 56319 ? text.slice(-1) : "";
		this.#append(text.slice(0, text.length - this.#half.length));
	}
	limitBuffer() {
		if (this.#bytes <= 16777216) return;
		const why = `expected at most ${MAX_BUFFER_BYTES} bytes waiting to be sent, found more, and dropped the rest`;
		this.handleRejected(new Failure(why, { code: "too_large" }));
		this.#next += 1;
	}
	finish(ending) {
		this.#append(this.#half + this.#flush());
		this.#ending = ending;
	}
	hasPiece(now) {
		return !this.#isOver && (this.#bytes > 0 || this.#ending !== void 0 || now >= this.#keepAliveAt);
	}
	take(now) {
		const isAll = this.#bytes <= MAX_PIECE_BYTES;
		const size = isAll ? {
			length: this.#text.length,
			bytes: this.#bytes
		} : utf8Prefix(this.#text, MAX_PIECE_BYTES);
		const text = this.#text.slice(0, size.length);
		const piece = {
			answer: this.#answer,
			attempt: this.#attempt,
			n: this.#next,
			text
		};
		if (this.#continues && this.#next === 0) piece.continues = this.#continues;
		this.#next += 1;
		this.#text = this.#text.slice(size.length);
		this.#bytes -= size.bytes;
		this.#keepAliveAt = now + KEEP_ALIVE_MS;
		if (text !== "" && this.#quickPieces > 0) this.#quickPieces -= 1;
		if (isAll && this.#ending) {
			this.#isOver = true;
			piece.end = this.#ending.end;
			if (this.#ending.reason !== null) piece.reason = this.#ending.reason;
		}
		return piece;
	}
	handleRejected(failure) {
		this.failure ??= failure;
		this.#text = "";
		this.#bytes = 0;
	}
	repeatEnding() {
		this.#isOver = false;
	}
	hurryKeepAlive() {
		this.#keepAliveAt = Number.NEGATIVE_INFINITY;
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
		if (this.failure || this.#ending) return;
		const bytes = utf8Length(text);
		this.#text += bytes === text.length ? text : wellFormed(text);
		this.#bytes += bytes;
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
const piece = (topic, payload) => post("broadcast", {
	topic,
	event: "piece",
	payload
});
const answerStates = (topics) => ({
	...post("answers", { topics }),
	isRead: true
});
function target(ticket) {
	if (classOf(ticket) === "String") return { topic: ownTopic(ticket) };
	if (classOf(ticket) !== "Object") throw wrongType("a ticket from beginAnswer, or a topic as a string", ticket);
	const topic = ownTopic(ticket.topic);
	const answer = answerId("answer", ticket.answer);
	if (ticket.continues === void 0 || ticket.continues === null) return {
		topic,
		answer
	};
	return {
		topic,
		answer,
		continues: answerId("continues", ticket.continues)
	};
}
function stopReason(value) {
	const reason = wellFormed(text("a reason", value));
	const bytes = utf8Length(reason);
	if (bytes > 256) throw invalid(`reason: expected at most 256 bytes, found ${bytes}`);
	return reason;
}
function revoke(users) {
	const ids = oneOrMany(users, id);
	checkCount("ids", ids.length);
	return ids.length === 0 ? void 0 : post("revoke", { ids });
}
function revokeSession(user, session) {
	return post("revoke", {
		id: id(user),
		session: name("session", sessionId(session))
	});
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
function answerId(field, value) {
	const id = text(`the ticket's ${field}`, value);
	if (!isId(id)) throw invalid(`ticket.${field}: expected an ID from beginAnswer, found other text`);
	return id;
}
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
	if (count <= 1e3) return;
	throw new WingbeatError(`expected at most ${MAX_ITEMS} ${what}, found ${count}; ${NEVER_SENT}`, {
		code: "too_large",
		status: 413
	});
}
const invalid = (why) => new WingbeatError(`${why}; ${NEVER_SENT}`, {
	code: "invalid",
	status: 400
});
// backend/piece_sender.js
const MAX_BATCH_BYTES = 262144;
const MAX_PIECES_PER_MS = 5;
const TICK_PIECES_PER_MS = 4;
const GAP_MS = 5;
const FIRST_PAUSE_MS$1 = 100;
const MAX_PAUSE_MS$1 = 1e3;
const STATUSES_OF_ONE_MESSAGE = [
	400,
	403,
	413
];
var PieceSender = class {
	#sender;
	#timeoutMs;
	#isPaced;
	#streams = new Set();
	#due = new Set();
	#unsent = [];
	#outage;
	#isSending = false;
	#readyAt = Number.NEGATIVE_INFINITY;
	#paidUntil = Number.NEGATIVE_INFINITY;
	#ticker;
	#activity = new AbortController();
	constructor(sender, timeoutMs, isPaced) {
		this.#sender = sender;
		this.#timeoutMs = timeoutMs;
		this.#isPaced = isPaced;
	}
	open(topic, pieces) {
		const stream = {
			prefix: `{"topic":${JSON.stringify(topic)},"event":"piece","payload":`,
			pieces,
			maybeDone: false,
			wasSent: false,
			endedAt: Number.POSITIVE_INFINITY
		};
		if (this.#streams.size === 0) {
			this.#activity = new AbortController();
			this.#ticker = setTimeout(() => this.#tick(), 100);
		}
		this.#streams.add(stream);
		this.#hurry(stream);
		return stream;
	}
	write(stream, chunk) {
		const { pieces } = stream;
		pieces.add(chunk, performance.now());
		if (pieces.isUrgent || !this.#isPaced) this.#hurry(stream);
		if (this.#outage || stream.error) pieces.limitBuffer();
		else if (pieces.isFarAhead) return new Promise((resolve) => Object.assign(stream, { release: resolve }));
	}
	async finish(stream, ending) {
		stream.pieces.finish(ending);
		stream.endedAt = performance.now();
		this.#hurry(stream);
		if (this.#streams.has(stream)) await new Promise((resolve) => Object.assign(stream, { onRemoved: resolve }));
		return stream.error ?? stream.pieces.failure;
	}
	#hurry(stream) {
		if (!this.#streams.has(stream)) return;
		this.#due.add(stream);
		if (!this.#isSending) this.#sendAll();
	}
	#tick() {
		const now = performance.now();
		const outage = this.#outage;
		this.#ticker = setTimeout(() => this.#tick(), Math.max(100, this.#streams.size / TICK_PIECES_PER_MS));
		for (const stream of this.#streams) if (outage && now >= Math.max(stream.endedAt, outage.beganAt) + this.#timeoutMs) this.#remove(stream, outage.failure);
		else if (stream.pieces.hasPiece(now)) this.#hurry(stream);
	}
	async #sendAll() {
		this.#isSending = true;
		await this.#pause(1);
		while (this.#due.size > 0 || this.#unsent.length > 0) {
			await this.#pause(this.#readyAt - performance.now());
			const batch = this.#nextBatch();
			if (batch.length > 0) await this.#send(batch);
		}
		this.#isSending = false;
	}
	#pause(ms) {
		return pause(this.#isPaced ? ms : 0, this.#activity.signal);
	}
	#nextBatch() {
		const now = performance.now();
		const unsent = this.#unsent.filter(({ stream }) => this.#streams.has(stream));
		this.#unsent = unsent;
		let bytes = batchBody([]).length;
		for (const message of unsent) bytes += message.bytes;
		for (const stream of this.#due) {
			if (bytes > MAX_BATCH_BYTES || unsent.length >= 1e3) break;
			this.#due.delete(stream);
			if (!stream.pieces.hasPiece(now)) continue;
			const message = this.#cutMessage(stream, now);
			unsent.push(message);
			bytes += message.bytes;
		}
		if (bytes > MAX_BATCH_BYTES && unsent.length > 1) return unsent.slice(0, -1);
		if (this.#due.size === 0) this.#readyAt = now + GAP_MS;
		return unsent.slice();
	}
	#cutMessage(stream, now) {
		const { pieces } = stream;
		const piece = pieces.take(now);
		if (pieces.isUrgent) this.#due.add(stream);
		if (!pieces.isFarAhead) stream.release?.();
		const json = `${stream.prefix}${JSON.stringify(piece)}}`;
		return {
			stream,
			json,
			bytes: utf8Length(json) + 1,
			hasText: piece.text !== "",
			isLast: piece.end !== void 0
		};
	}
	async #send(batch) {
		const beganAt = performance.now();
		const earliest = beganAt - MAX_ITEMS / MAX_PIECES_PER_MS;
		this.#paidUntil = Math.max(this.#paidUntil, earliest) + batch.length / MAX_PIECES_PER_MS;
		this.#readyAt = Math.max(this.#readyAt, this.#paidUntil);
		const { error, maybeDone, wasSent } = await this.#sender.sendPieces({
			route: "batch",
			body: batchBody(batch)
		});
		for (const { stream } of batch) {
			stream.maybeDone ||= maybeDone;
			stream.wasSent ||= wasSent;
		}
		if (error !== void 0 && !(error instanceof Failure)) {
			for (const { stream } of batch) this.#remove(stream, error);
			return false;
		}
		if (error && !STATUSES_OF_ONE_MESSAGE.includes(error.status ?? 0)) {
			this.#handleOutage(error, beganAt);
			return false;
		}
		this.#outage = void 0;
		if (error && batch.length > 1) {
			const half = Math.floor(batch.length / 2);
			return await this.#send(batch.slice(0, half)) && this.#send(batch.slice(half));
		}
		this.#settle(batch, error);
		return true;
	}
	#handleOutage(failure, beganAt) {
		if (this.#streams.size === 0) return;
		const pauseMs = this.#outage ? Math.min(2 * this.#outage.pauseMs, MAX_PAUSE_MS$1) : FIRST_PAUSE_MS$1;
		this.#outage = {
			failure,
			beganAt: this.#outage?.beganAt ?? beganAt,
			pauseMs
		};
		const retryAt = performance.now() + pauseMs * (1 - Math.random() / 2) + backgroundDelayMs(failure);
		this.#readyAt = Math.max(this.#readyAt, retryAt);
		for (const stream of this.#streams) stream.release?.();
	}
	#settle(batch, rejection) {
		this.#unsent.splice(0, batch.length);
		for (const { stream, hasText, isLast } of batch) {
			if (rejection) {
				stream.pieces.handleRejected(rejection);
				stream.release?.();
			}
			if (isLast && rejection && hasText) {
				stream.pieces.repeatEnding();
				this.#hurry(stream);
			} else if (isLast) this.#remove(stream);
		}
	}
	#remove(stream, error) {
		if (!this.#streams.delete(stream)) return;
		this.#due.delete(stream);
		stream.error = error;
		stream.release?.();
		stream.onRemoved?.();
		if (this.#streams.size > 0) return;
		clearTimeout(this.#ticker);
		this.#activity.abort();
		this.#outage = void 0;
		this.#readyAt = Number.NEGATIVE_INFINITY;
	}
};
const batchBody = (batch) => `{"messages":[${batch.map(({ json }) => json).join()}]}`;
// backend/poller.js
const POLL_MS = 250;
const PAUSE_AFTER_FAILURE_MS = 1e3;
const GAP_MS_PER_ANSWER = .2;
const MAX_GAP_MS = 20;
const MAX_REQUEST_CHARACTERS = 8e4;
var HttpPoller = class {
	#sender;
	#watchers = new Set();
	#reads = [];
	#isReading = false;
	#readAt = Number.NEGATIVE_INFINITY;
	#isPolling = false;
	#timer;
	constructor(sender) {
		this.#sender = sender;
	}
	read(topic) {
		return new Promise((resolve) => {
			this.#reads.push({
				topic,
				resolve
			});
			if (!this.#isReading) this.#serveReads();
		});
	}
	watch(watcher) {
		this.#watchers.add(watcher);
		if (this.#watchers.size === 1 && !this.#isPolling) this.#timer = setTimeout(() => this.#poll(), POLL_MS);
	}
	unwatch(watcher) {
		this.#watchers.delete(watcher);
		if (this.#watchers.size === 0) clearTimeout(this.#timer);
	}
	async #serveReads() {
		this.#isReading = true;
		while (this.#reads.length > 0) {
			const gapMs = Math.min(this.#watchers.size * GAP_MS_PER_ANSWER, MAX_GAP_MS);
			await pause(this.#readAt + gapMs - performance.now());
			const reads = this.#reads.splice(0);
			const { states } = await this.#fetch(reads);
			this.#readAt = performance.now();
			for (const { topic, resolve } of reads) resolve(states.get(topic) ?? null);
		}
		this.#isReading = false;
	}
	async #poll() {
		this.#isPolling = true;
		const beganAt = performance.now();
		const watchers = [...this.#watchers];
		const { states, pauseMs } = await this.#fetch(watchers);
		for (const watcher of watchers) {
			const state = states.get(watcher.topic);
			if (state !== void 0 && this.#watchers.has(watcher)) watcher.handleState(state);
		}
		this.#isPolling = false;
		if (this.#watchers.size === 0) return;
		this.#timer = setTimeout(() => this.#poll(), Math.max(pauseMs, beganAt + POLL_MS - performance.now()));
	}
	async #fetch(askers) {
		const states = new Map();
		try {
			for (const topics of split(new Set(askers.map(({ topic }) => topic)))) {
				const parsed = parseStates(await this.#sender.poll(answerStates(topics)), topics.length);
				for (const [index, topic] of topics.entries()) states.set(topic, parsed[index] ?? null);
			}
			return {
				states,
				pauseMs: 0
			};
		} catch (error) {
			return {
				states,
				pauseMs: PAUSE_AFTER_FAILURE_MS + backgroundDelayMs(error)
			};
		}
	}
};
function* split(topics) {
	let request = [];
	let characters = 0;
	for (const topic of topics) {
		if (request.length === 1e3 || characters + topic.length > MAX_REQUEST_CHARACTERS) {
			yield request;
			request = [];
			characters = 0;
		}
		request.push(topic);
		characters += topic.length;
	}
	yield request;
}
// backend/source.js
function openSource(chunks) {
	if (typeof chunks?.getReader === "function") {
		const reader = chunks.getReader();
		return {
			next: () => reader.read(),
			close: () => quietly(() => reader.cancel())
		};
	}
	const iterator = chunks?.[Symbol.asyncIterator]?.() ?? awaitingIterator(chunks);
	return {
		next: () => iterator.next(),
		close: () => quietly(() => {
			if (typeof chunks.pipe === "function") chunks.destroy?.();
			return iterator.return?.();
		})
	};
}
async function* awaitingIterator(chunks) {
	if (typeof chunks?.[Symbol.iterator] !== "function") throw wrongType("the chunks as an iterable", chunks);
	yield* chunks;
}
async function quietly(close) {
	try {
		await close();
	} catch {}
}
// backend/relay.js
const FIRST_CHECK_MS = 250;
const LAST_CHECK_MS = 1e3;
const GRACE_MS = 1e3;
var Relay = class {
	#target;
	#carriers;
	#pieces = new Pieces();
	#answer = "";
	#attempt = "";
	#ending;
	#interruption = new AbortController();
	#source;
	#isSourceClosed = false;
	#isReplaced = false;
	#hadState = false;
	#wasClosed = false;
	constructor(target, carriers) {
		this.topic = target.topic;
		this.#target = target;
		this.#carriers = carriers;
	}
	async run(chunks, onEnd) {
		const { sender, poller } = this.#carriers;
		const needless = this.#start(await within(FIRST_CHECK_MS, poller.read(this.topic)));
		if (needless) {
			if (typeof chunks !== "function") await within(GRACE_MS, openSource(chunks).close());
			return needless;
		}
		const stream = sender.open(this.topic, this.#pieces);
		poller.watch(this);
		let thrown = await this.#catch(this.#readUntilInterrupted(chunks, stream));
		if (onEnd) this.handleState(await within(LAST_CHECK_MS, poller.read(this.topic)));
		poller.unwatch(this);
		if (onEnd && !this.#isReplaced) thrown = await this.#catch(this.#reportEnding(onEnd)) ?? thrown;
		const ending = this.#ending;
		const unsent = await sender.finish(stream, ending);
		if (thrown) throw thrown.error;
		if (this.#wasClosed) throw new WingbeatError("the Api was closed before the answer ended", {
			code: "connection",
			maybeDone: stream.maybeDone
		});
		if (unsent) throw publicError(unsent, stream);
		return ending;
	}
	handleState(state) {
		if (this.#hadState && !state) this.#pieces.hurryKeepAlive();
		this.#hadState = Boolean(state);
		if (!state || state.answer < this.#answer) return;
		if (state.answer > this.#answer) {
			if (!this.#ending) this.#interrupt({
				end: "stopped",
				reason: "superseded"
			});
		} else if (state.attempt > this.#attempt) {
			this.#isReplaced = true;
			this.#interrupt({
				end: "failed",
				reason: "superseded"
			});
		} else if (state.end === "stopped") this.#interrupt({
			end: "stopped",
			reason: state.reason
		});
	}
	handleClose() {
		if (this.#ending) return;
		this.#wasClosed = true;
		this.#interrupt({
			end: "failed",
			reason: "cancelled"
		});
	}
	#start(state) {
		const { random } = this.#carriers;
		this.#answer = this.#target.answer ?? newId(state?.answer ?? "", random());
		if (state && state.answer > this.#answer) return {
			end: "stopped",
			reason: "superseded"
		};
		const own = state?.answer === this.#answer ? state : void 0;
		if (own?.end === "ok" || own?.end === "stopped") return {
			end: own.end,
			reason: own.reason
		};
		this.#attempt = newId(own?.attempt ?? "", random());
		this.#pieces.start(this.#answer, this.#attempt, this.#target.continues);
	}
	#interrupt(ending) {
		const wasReading = !this.#ending;
		this.#ending = ending;
		if (wasReading) this.#interruption.abort();
	}
	async #readUntilInterrupted(chunks, stream) {
		const { signal } = this.#interruption;
		const takesSignal = typeof chunks === "function";
		if (signal.aborted) return takesSignal ? void 0 : within(GRACE_MS, openSource(chunks).close());
		const interrupted = new Promise((resolve) => signal.addEventListener("abort", resolve));
		const reading = this.#read(chunks, stream);
		await Promise.race([reading, interrupted]);
		if (!signal.aborted) return void 0;
		await within(GRACE_MS, Promise.all([reading, takesSignal ? void 0 : this.#closeSource()]));
		this.#closeSource();
	}
	async #read(chunks, stream) {
		const { signal } = this.#interruption;
		try {
			const source = openSource(typeof chunks === "function" ? await chunks(signal) : chunks);
			this.#source = source;
			if (this.#isSourceClosed) await source.close();
			while (!this.#isSourceClosed) {
				const { done, value } = await source.next();
				if (done) break;
				const room = this.#carriers.sender.write(stream, value);
				if (room) await room;
			}
			this.#ending ??= {
				end: "ok",
				reason: null
			};
		} catch (error) {
			if (signal.aborted) return;
			this.#handleError(error);
			await within(GRACE_MS, this.#closeSource());
			throw error;
		}
	}
	async #closeSource() {
		if (this.#isSourceClosed) return;
		this.#isSourceClosed = true;
		await this.#source?.close();
	}
	async #reportEnding(onEnd) {
		await onEnd({ ...this.#ending });
	}
	async #catch(step) {
		try {
			await step;
			return;
		} catch (error) {
			this.#handleError(error);
			return { error };
		}
	}
	#handleError(error) {
		if (!this.#ending || this.#ending.end === "ok") this.#ending = {
			end: "failed",
			reason: failureReason(error)
		};
	}
};
// backend/answers.js
var Answers = class {
	#sender;
	#transport;
	#timeoutMs;
	#shared;
	#running = new Map();
	constructor(sender, transport, timeoutMs) {
		this.#sender = sender;
		this.#transport = transport;
		this.#timeoutMs = timeoutMs;
	}
	async begin(given, options) {
		const topic = ownTopic(given);
		checkOptions(options, ["continues"]);
		const { continues = false } = options;
		if (typeof continues !== "boolean") throw wrongType("continues as a boolean", continues);
		return this.#sender.converse(answerStates([topic]), async (response, publish) => {
			const current = parseStates(response, 1)[0]?.answer ?? "";
			const answer = newId(current, this.#transport.newKey());
			const ask = continues ? {
				answer,
				continues: current || UNKNOWN_ID
			} : { answer };
			await publish(piece(topic, ask));
			return {
				topic,
				...ask
			};
		});
	}
	async find(given) {
		const topic = ownTopic(given);
		const [state] = parseStates(await this.#sender.read(answerStates([topic])), 1);
		return state?.answer && !state.end ? {
			topic,
			answer: state.answer
		} : null;
	}
	async stop(ticket, givenReason) {
		const { topic, answer } = target(ticket);
		const reason = stopReason(givenReason);
		const stop = (answer) => piece(topic, {
			answer,
			end: "stopped",
			reason
		});
		if (answer) return this.#sender.publish(stop(answer));
		return this.#sender.converse(answerStates([topic]), async (response, publish) => {
			const [state] = parseStates(response, 1);
			if (state?.answer && state.end !== "ok" && state.end !== "stopped") await publish(stop(state.answer));
		});
	}
	async stream(ticket, chunks, options) {
		const target$1 = target(ticket);
		checkOptions(options, ["onEnd"]);
		const { onEnd } = options;
		if (onEnd !== void 0 && typeof onEnd !== "function") throw wrongType("onEnd as a function", onEnd);
		const relay = new Relay(target$1, this.#carriers());
		const result = relay.run(chunks, onEnd);
		this.#running.set(relay, result);
		try {
			return await result;
		} finally {
			this.#running.delete(relay);
		}
	}
	async close() {
		for (const relay of this.#running.keys()) relay.handleClose();
		await within(2 * this.#timeoutMs, Promise.allSettled(this.#running.values()));
	}
	#carriers() {
		const transport = this.#transport;
		const carriers = this.#shared ?? {
			sender: new PieceSender(this.#sender, this.#timeoutMs, !transport.poller),
			poller: transport.poller ?? new HttpPoller(this.#sender),
			random: () => transport.newKey()
		};
		if (transport.isShareable) this.#shared = carriers;
		return carriers;
	}
};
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
		const isWrite = request.body !== void 0 && !request.isRead;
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
	#polls;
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
		this.#polls = new Queue(MAX_CALLS, timeoutMs);
	}
	publish(request) {
		if (!request) return void 0;
		return this.#run(this.#ordinary, request, (call) => this.#sendWithKey(call, request));
	}
	converse(request, reply) {
		return this.#run(this.#ordinary, {
			...request,
			isRead: false
		}, async (call) => {
			return reply(await call.send(request), (next) => this.#sendWithKey(call, next));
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
	async sendPieces(request) {
		const { call, response } = this.#sendInBackground(this.#pieces, request);
		return {
			error: await response.then(() => void 0, (error) => error),
			maybeDone: call.maybeDone,
			wasSent: call.wasSent
		};
	}
	poll(request) {
		return this.#sendInBackground(this.#polls, request).response;
	}
	#sendWithKey(call, { route, body }) {
		return call.send({
			route,
			body,
			idempotencyKey: this.#link.transport.newKey()
		});
	}
	#sendInBackground(queue, request) {
		const call = new Call(this.#link, {
			queue,
			repeats: () => false,
			isPatient: true
		});
		const send = async () => {
			await queue.enter(call);
			call.begin();
			return call.send(request);
		};
		return {
			call,
			response: send().finally(() => queue.leave(call))
		};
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
	#answers;
	constructor(transport, options = {}) {
		checkOptions(options, ["timeoutMs"]);
		const { timeoutMs = 5e3 } = options;
		if (typeof timeoutMs !== "number") throw wrongType("timeoutMs as a number", timeoutMs);
		if (!(timeoutMs > 0 && timeoutMs <= 6e4)) throw new RangeError(`expected timeoutMs above 0 and up to ${MAX_TIMEOUT_MS}, found ${timeoutMs}`);
		this.#sender = new Sender(transport, timeoutMs);
		this.#answers = new Answers(this.#sender, transport, timeoutMs);
	}
	async broadcast(topics, event, payload) {
		await this.#sender.publish(broadcast(topics, event, payload));
	}
	async batch(messages) {
		await this.#sender.publish(batch(messages));
	}
	async revokeSession(user, session) {
		await this.#revoke(revokeSession(user, session));
	}
	async revoke(users, ...nothing) {
		if (nothing.length > 0) throw new TypeError("expected only users, found a second argument; use revokeSession or revokeTopics");
		await this.#revoke(revoke(users));
	}
	async revokeTopics(users, topics) {
		await this.#revoke(revokeTopics(users, topics));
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
	beginAnswer(topic, options = {}) {
		return this.#answers.begin(topic, options);
	}
	findAnswer(topic) {
		return this.#answers.find(topic);
	}
	async stopAnswer(ticket, reason = "user") {
		await this.#answers.stop(ticket, reason);
	}
	stream(ticket, chunks, options = {}) {
		return this.#answers.stream(ticket, chunks, options);
	}
	close() {
		return this.#answers.close();
	}
	async #revoke(request) {
		const response = await this.#sender.remove(request);
		if (response?.stored === false) console.error(`wingbeat: /api/revoke: ${response.message ?? "the revocation was not stored"}`);
	}
};
export { userId as _, responseFailure as a, AnswerFailed as c, checkOptions as d, oneOrMany as f, text as g, singleSecret as h, connectionFailure as i, WingbeatError as l, sessionId as m, MAX_TIMEOUT_MS as n, isId as o, quote as p, checkJsonObject as r, utf8Length as s, BaseApi as t, checkObject as u, wrongType as v, classOf as y };
