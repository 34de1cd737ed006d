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
export { checkObject as A, parseStates as C, AnswerFailed as D, wellFormed as E, singleSecret as F, text as I, userId as L, oneOrMany as M, quote as N, NEVER_SENT as O, sessionId as P, wrongType as R, newId as S, utf8Prefix as T, userInfo as _, broadcast as a, failureReason as b, ownTopic as c, revoke as d, revokeSession as f, topicInfo as g, target as h, batch as i, checkOptions as j, WingbeatError as k, piece as l, stopReason as m, MAX_ITEMS as n, disconnect as o, revokeTopics as p, answerStates as r, kick as s, openSource as t, presence as u, checkJsonObject as v, utf8Length as w, isId as x, UNKNOWN_ID as y, classOf as z };
