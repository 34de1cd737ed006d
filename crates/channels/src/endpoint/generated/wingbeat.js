// @ts-nocheck: generated from wingbeat.js; the types are in wingbeat.d.ts
// js/wingbeat/backoff.js
function reconnectDelay(tries) {
	return Math.min(250 * 2 ** tries, 8e3) * (tries > 1 ? 1 - Math.random() / 2 : Math.random());
}
const RECONNECT_DELAYS = [
	10,
	50,
	100,
	150,
	200,
	250,
	500,
	1e3,
	2e3,
	5e3
];
const REJOIN_DELAYS = [
	1e3,
	2e3,
	5e3,
	1e4
];
function backoff(delays, jitter = .5, random = Math.random) {
	return (tries) => {
		const delay = delays[tries - 1] ?? delays.at(-1) ?? 0;
		return Math.round(delay * (1 - jitter + 2 * jitter * random()));
	};
}
// js/wingbeat/callbacks.js
var Callbacks = class {
	_entries = [];
	_refs = 0;
	add(event, callback) {
		const ref = ++this._refs;
		this._entries.push({
			event,
			ref,
			callback
		});
		return ref;
	}
	remove(test) {
		this._entries = this._entries.filter((entry) => !test(entry));
	}
	of(event) {
		return this._entries.filter((entry) => entry.event === event);
	}
	call(event, ...args) {
		for (const { callback } of this.of(event)) callSafely(callback, ...args);
	}
};
function callSafely(callback, ...args) {
	try {
		callback(...args);
	} catch (error) {
		queueMicrotask(() => {
			throw error;
		});
	}
}
// js/wingbeat/presence.js
const MAX_EARLY = 1e3;
const ignore$1 = () => {};
const table = (entries) => Object.assign(Object.create(null), entries);
function metasBeyond({ metas }, others) {
	const refs = new Set(others.metas.map(({ phx_ref }) => phx_ref));
	return metas.filter(({ phx_ref }) => !refs.has(phx_ref));
}
var Presence = class Presence {
	state = table();
	joinRef = null;
	_early = [];
	_onJoin = ignore$1;
	_onLeave = ignore$1;
	_onSync = ignore$1;
	constructor(channel, { events = {
		state: "presence_state",
		diff: "presence_diff"
	} } = {}) {
		this.channel = channel;
		this.channel.on(events.state, (state) => this._handleState(state));
		this.channel.on(events.diff, (diff) => this._handleDiff(diff));
	}
	onJoin(callback) {
		this._onJoin = callback;
	}
	onLeave(callback) {
		this._onLeave = callback;
	}
	onSync(callback) {
		this._onSync = callback;
	}
	list(by) {
		return Presence.list(this.state, by);
	}
	inPendingSyncState() {
		return this.joinRef === null || this.joinRef !== this.channel.joinRef();
	}
	static syncState(state, newState, onJoin, onLeave) {
		const known = table(state);
		const joins = table();
		const leaves = table(state);
		for (const [key, entry] of Object.entries(newState)) {
			const before = known[key];
			const joined = before ? metasBeyond(entry, before) : entry.metas;
			const gone = before ? metasBeyond(before, entry) : [];
			if (!before || joined.length > 0) joins[key] = {
				...entry,
				metas: joined
			};
			delete leaves[key];
			if (gone.length > 0) leaves[key] = {
				...before,
				metas: gone
			};
		}
		return Presence.syncDiff(known, {
			joins,
			leaves
		}, onJoin, onLeave);
	}
	static syncDiff(state, { joins, leaves }, onJoin = ignore$1, onLeave = ignore$1) {
		const known = Object.getPrototypeOf(state) ? table(state) : state;
		for (const [key, joined] of Object.entries(joins)) {
			const before = known[key];
			known[key] = before ? {
				...joined,
				metas: [...metasBeyond(before, joined), ...joined.metas]
			} : joined;
			callSafely(onJoin, key, before, joined);
		}
		for (const [key, gone] of Object.entries(leaves)) {
			const before = known[key];
			if (!before) continue;
			const left = {
				...before,
				metas: metasBeyond(before, gone)
			};
			if (left.metas.length > 0) known[key] = left;
			else delete known[key];
			callSafely(onLeave, key, left, gone);
		}
		return known;
	}
	static list(presences, by = (_, entry) => entry) {
		return Object.entries(presences).map(([key, entry]) => by(key, entry));
	}
	_handleState(state) {
		this.joinRef = this.channel.joinRef();
		this.state = Presence.syncState(this.state, state, this._onJoin, this._onLeave);
		for (const [joinRef, diff] of this._early.splice(0)) if (joinRef === this.joinRef) this._apply(diff);
		callSafely(this._onSync);
	}
	_handleDiff(diff) {
		if (this.channel.isJoining?.()) return;
		if (this.inPendingSyncState()) {
			this._early.push([this.channel.joinRef(), diff]);
			if (this._early.length > MAX_EARLY) this._early.shift();
			return;
		}
		this._apply(diff);
		callSafely(this._onSync);
	}
	_apply(diff) {
		Presence.syncDiff(this.state, diff, this._onJoin, this._onLeave);
	}
};
// js/wingbeat/timer.js
const MIN_HEALTHY_MS = 5e3;
const MAX_RETRY_AFTER_MS = 36e5;
var Timer = class {
	_callback;
	_delayOf;
	_tries = 0;
	_succeededAt = 1e400;
	_retryAt = 0;
	_deadline;
	constructor(callback, delayOf) {
		this._callback = callback;
		this._delayOf = delayOf;
	}
	reset() {
		this._tries = 0;
		this.cancel();
	}
	cancel() {
		clearTimeout(this._deadline);
		this._retryAt = 0;
	}
	isWaiting() {
		return Date.now() < this._retryAt;
	}
	handleSuccess() {
		this._succeededAt = Date.now();
		this.cancel();
	}
	scheduleTimeout(retryAfterMs) {
		const wait = retryAfterMs > 0 ? Math.min(retryAfterMs, MAX_RETRY_AFTER_MS) * (1 + Math.random() / 2) : 0;
		if (Date.now() - this._succeededAt >= MIN_HEALTHY_MS) this._tries = 0;
		this._succeededAt = 1e400;
		this.cancel();
		this._retryAt = Date.now() + wait;
		this._deadline = setTimeout(() => {
			this._tries += 1;
			this._callback();
		}, wait + this._delayOf(this._tries + 1));
	}
};
// js/wingbeat/deadline.js
const MAX_GRACE_MS = 1e3;
const MAX_DELAY_MS = 2 ** 31 - 1;
var Deadline = class {
	_timer;
	start(ms, expire, expectsMessage = () => true) {
		this.cancel();
		const due = Date.now() + ms;
		this._timer = setTimeout(() => {
			const late = Date.now() - due;
			if (late > 0 && expectsMessage()) this._timer = setTimeout(expire, Math.min(late, MAX_GRACE_MS));
			else expire();
		}, Math.min(ms, MAX_DELAY_MS));
	}
	unref() {
		this._timer?.unref?.();
	}
	cancel() {
		clearTimeout(this._timer);
	}
};
// js/wingbeat/push.js
const noReply = () => ({
	source: "client",
	reason: "no_reply"
});
function isControl(event) {
	return event.startsWith("phx_") || event === "reauth";
}
var Push = class {
	ref = null;
	received = null;
	_id = Symbol();
	_hooks = [];
	_promises;
	_handlesError = false;
	_handlesTimeout = false;
	_deadline = new Deadline();
	_halfTime;
	_user;
	constructor(channel, event, payload, timeout) {
		this.channel = channel;
		this._user = channel.socket._renewal.user;
		this.event = event;
		this.payload = payload;
		this.timeout = timeout;
		this.startTimeout(timeout);
	}
	receive(status, callback) {
		this._handlesError ||= status === "error";
		this._handlesTimeout ||= status === "timeout";
		return this.whenAnswered((answer) => {
			if (answer.status === status) callback(answer.response);
		});
	}
	answer() {
		this._handlesError = true;
		this._handlesTimeout = true;
		return new Promise((resolve, reject) => {
			const deadline = new Deadline();
			const end = (answer) => {
				deadline.cancel();
				this._promises?.delete(end);
				if (answer.status === "ok") resolve(answer.response);
				else reject(answer);
			};
			if (this.received) return end(this.received);
			this._promises ??= new Set();
			this._promises.add(end);
			if (this.event !== "phx_join") return;
			if (this.channel._hasEnded()) this.endPromises();
			else deadline.start(this.timeout, () => end({
				status: "timeout",
				response: {}
			}));
			deadline.unref();
		});
	}
	resend(timeout) {
		this.startTimeout(timeout);
		if (this.event.startsWith("phx_")) this.send();
		else this.channel.sendOrBuffer(this);
	}
	send() {
		const { channel, event, payload } = this;
		const { socket, topic } = channel;
		const ref = this.ref = socket.makeRef();
		channel.expect(ref, this);
		this._halfTime = setTimeout(() => socket._heartbeat.confirm(ref), this.timeout / 2);
		try {
			const message = {
				join_ref: channel.joinRef(),
				ref,
				topic,
				event,
				payload
			};
			if (!(channel._isFull && !isControl(event)) && socket.push(message, channel) !== false) return;
			channel._isFull = true;
			this.fail("buffer_full");
		} catch (error) {
			this.fail("cannot_encode", { error });
		}
	}
	trigger(status, response) {
		this.settle(status, response);
	}
	whenAnswered(hook) {
		if (this.received) callSafely(hook, this.received);
		this._hooks.push(hook);
		return this;
	}
	startTimeout(timeout) {
		this.cancel();
		this.timeout = timeout;
		this.received = null;
		this.ref = null;
		const expectsMessage = () => this.ref !== null || this.event === "phx_join";
		this._deadline.start(timeout, () => this.settle("timeout", {}), expectsMessage);
	}
	cancel() {
		this._deadline.cancel();
		clearTimeout(this._halfTime);
		this.channel.forget(this);
	}
	giveUp() {
		this.settle("timeout", noReply());
	}
	endPromises(answer = {
		status: "timeout",
		response: noReply()
	}) {
		for (const end of this._promises ?? []) end(answer);
	}
	fail(reason, more) {
		this.settle("error", {
			source: "client",
			reason,
			...more
		});
	}
	settle(status, response) {
		if (this.received) return;
		this.cancel();
		const answer = this.received = {
			status,
			response
		};
		this.endPromises(answer);
		for (const hook of this._hooks) callSafely(hook, answer);
		this.channel.handleReply();
	}
};
// js/wingbeat/base64.js
const toLetters = (bytes) => Array.from(bytes, (byte) => String.fromCharCode(byte)).join("");
const toBytes = (letters) => Uint8Array.from(letters, (letter) => letter.charCodeAt(0));
function encodeBase64(bytes) {
	return btoa(toLetters(bytes));
}
function decodeBase64(text) {
	return toBytes(atob(text));
}
function encodeUtf8(text) {
	return toBytes(unescape(encodeURIComponent(text.replace(/[\ud800-\udfff]/gu, "�"))));
}
function decodeUtf8(bytes) {
	return decodeURIComponent(escape(toLetters(bytes)));
}
function encodeToken(text) {
	const base64 = encodeBase64(encodeUtf8(String(text))).replace(/=/g, "");
	return base64.includes("/") ? base64.replace(/\+/g, "-").replace(/\//g, "_") : base64;
}
// js/wingbeat/json.js
const OPAQUE = /^((Shared)?ArrayBuffer|DataView|Blob|File|FormData|URLSearchParams|Headers|ReadableStream|RegExp|Map|Set|Promise)$/;
const classOf = (value) => Object.prototype.toString.call(value).slice(8, -1);
const isThenable = (value) => typeof value?.then === "function";
function sendable(value) {
	if (typeof value !== "object") return value;
	const name = isThenable(value) ? "Promise" : classOf(value);
	if (OPAQUE.test(name)) throw new TypeError(`expected a JSON value, found ${name}`);
	return value;
}
const stringify = (value) => JSON.stringify(value, (_, part) => sendable(part));
// js/wingbeat/serializer.js
const PUSH = 0;
const REPLY = 1;
const BROADCAST = 2;
const Serializer = {
	encode(message, callback) {
		const { join_ref, ref, topic, event, payload = {} } = message;
		const bytes = bytesOf(payload);
		return callback(bytes ? encodePush(message, bytes) : stringify([
			join_ref,
			ref,
			topic,
			event,
			payload
		]));
	},
	decode(frame, callback) {
		return callback(messageOf(typeof frame === "string" ? JSON.parse(frame) : decodeBinary(frame)));
	}
};
const SerializerV1 = {
	encode({ join_ref, ref, topic, event, payload = {} }, callback) {
		if (bytesOf(payload)) throw new TypeError("version 1.0.0 has no binary messages");
		return callback(stringify({
			topic,
			event,
			payload,
			ref,
			join_ref: join_ref ?? void 0
		}));
	},
	decode(frame, callback) {
		const { join_ref, ref, topic, event, payload } = JSON.parse(String(frame));
		return callback(messageOf([
			event === "phx_close" ? ref : join_ref,
			ref,
			topic,
			event,
			payload
		]));
	}
};
function messageOf([join_ref = null, ref = null, topic, event, payload]) {
	if (typeof topic !== "string" || typeof event !== "string" || payload === void 0) throw new TypeError("no topic, event or payload");
	return {
		join_ref,
		ref,
		topic,
		event,
		payload
	};
}
function bytesOf(payload) {
	if (ArrayBuffer.isView(payload)) return new Uint8Array(payload.buffer, payload.byteOffset, payload.byteLength);
	return classOf(payload) === "ArrayBuffer" ? new Uint8Array(payload) : void 0;
}
function encodePush({ join_ref, ref, topic, event }, payload) {
	const fields = [
		join_ref ?? "",
		ref ?? "",
		topic,
		event
	].map((field) => encodeUtf8(String(field)));
	const lengths = fields.map((field) => field.length);
	if (Math.max(...lengths) > 255) throw new RangeError(`join_ref, ref, topic and event of a binary message have at most 255 bytes each, not ${lengths}`);
	const header = [
		PUSH,
		...lengths,
		...fields.flatMap((field) => [...field])
	];
	const frame = new Uint8Array(header.length + payload.length);
	frame.set(header);
	frame.set(payload, header.length);
	return frame.buffer;
}
function decodeBinary(frame) {
	const bytes = new Uint8Array(frame);
	const split = (count) => {
		let at = 1 + count;
		const fields = Array.from(bytes.slice(1, at), (length) => {
			const start = at;
			at += length;
			return decodeUtf8(bytes.subarray(start, at));
		});
		if (at > bytes.length) throw new RangeError("binary message is cut");
		return [...fields, frame.slice(at)];
	};
	if (bytes[0] === PUSH) {
		const [join_ref, ...rest] = split(3);
		return [
			join_ref || null,
			null,
			...rest
		];
	}
	if (bytes[0] === REPLY) {
		const [join_ref, ref, topic, status, response] = split(4);
		return [
			join_ref || null,
			ref,
			topic,
			"phx_reply",
			{
				status,
				response
			}
		];
	}
	if (bytes[0] === BROADCAST) return [
		null,
		null,
		...split(2)
	];
	throw new TypeError(`unknown kind of binary message: ${bytes[0]}`);
}
// js/wingbeat/request.js
function nonce() {
	return Math.random().toString(36).slice(2);
}
async function request(address, init, handleProgress) {
	if (globalThis.navigator?.product === "ReactNative") return JSON.parse(await byXhr(address, init, handleProgress));
	const response = await fetch(address, init);
	const progress = () => handleProgress(response.headers?.get("Retry-After"));
	progress();
	const reader = globalThis.TextDecoder && response.body?.getReader?.();
	if (!reader) return response.json();
	const decoder = new TextDecoder();
	let text = "";
	while (true) {
		const { done, value } = await reader.read();
		progress();
		if (done) return JSON.parse(text);
		text += decoder.decode(value, { stream: true });
	}
}
function byXhr(address, { method, headers, body, signal }, handleProgress) {
	return new Promise((resolve) => {
		const xhr = new XMLHttpRequest();
		xhr.open(method, address);
		for (const [name, value] of Object.entries(headers)) xhr.setRequestHeader(name, value);
		xhr.onprogress = xhr.onload = () => handleProgress(xhr.getResponseHeader("Retry-After"));
		xhr.onloadend = () => resolve(xhr.responseText);
		signal.onabort = () => xhr.abort();
		xhr.send(body);
	});
}
// js/wingbeat/transport.js
const BEARER = "base64url.bearer.phx.";
// js/wingbeat/longpoll.js
const MAX_BATCH_LINES = 100;
const SAFE_BATCH_LENGTH = 131072;
const BATCH_MS = 5e3;
const USUAL_BODY_LIMIT = 8e6;
const MAX_KEPT_ALIVE = 6e4;
const MAX_KEPT_ALIVE_WHILE_OPEN = 16e3;
const MS_PER_CHARACTER = 1.5;
const MAX_UPLOAD_MS = 3e5;
const RETRY_DELAYS = [
	100,
	500,
	2e3
];
const CURSOR = "_wingbeat_cursor";
const BINARY = "_wingbeat_binary";
const CREDENTIALS = "_wingbeat_credentials";
const NO_ANSWER = { status: 0 };
var LongPoll = class {
	skipHeartbeat = true;
	readyState = 0;
	bufferedAmount = 0;
	binaryType = "arraybuffer";
	timeout = 2e4;
	withCredentials = false;
	onopen = null;
	onmessage = null;
	onerror = null;
	onclose = null;
	onprogress;
	_onsession;
	_address;
	_retryAfterMs = 0;
	_headers = {};
	_token = null;
	_cursor = 0;
	_repeats = false;
	_posts = 0;
	_lines = [];
	_flushing = null;
	_waiting;
	_posting;
	constructor(address, protocols) {
		this._address = address.replace(/^ws/, "http").replace(/\/websocket(?=\?|$)/, "/longpoll");
		const bearer = protocols?.find((protocol) => protocol.startsWith(BEARER));
		if (bearer) {
			const token = bearer.slice(21).replace(/-/g, "+").replace(/_/g, "/");
			this._headers["X-Phoenix-AuthToken"] = atob(token);
		}
		setTimeout(() => this._poll(), 0);
	}
	send(frame) {
		if (this.readyState > 1) return;
		if (this.readyState < 1) throw new Error("still connecting");
		const bytes = bytesOf(frame);
		const text = bytes ? encodeBase64(bytes) : String(frame);
		const alone = !bytes && !text.startsWith("[");
		this.bufferedAmount += text.length;
		this._lines.push({
			text,
			alone
		});
		if (this._lines.length === 1) setTimeout(() => this._flush(), 0);
	}
	close(code = 1005, reason = "") {
		if (this.readyState > 1) return;
		this.readyState = 2;
		this._flush().then(() => this._end(code, reason, true));
	}
	async _poll() {
		let failures = 0;
		while (this.readyState < 3) {
			const answer = await this._request();
			if (this.readyState === 3) return;
			const delayMs = answer.status === 0 && this._repeats && !this._retryAfterMs ? RETRY_DELAYS[failures++] : void 0;
			if (delayMs !== void 0) await new Promise((resolve) => setTimeout(resolve, delayMs));
			else if (this.readyState === 2 && answer.status !== 200 && answer.status !== 204) return;
			else this._handleAnswer(answer);
			if (answer.status !== 0) failures = 0;
		}
	}
	_handleAnswer({ status, token, messages, cursor, binary }) {
		if ((status === 410 || status === 403) && this._token !== null) return this._fail(410, 3410, "session_gone");
		if (status === 403) return this._fail(status, 1008, "forbidden");
		if (status !== 200 && status !== 204 && status !== 410) return this._fail(status);
		this._token = token ?? null;
		if (status === 410) {
			this.readyState = 1;
			callSafely(() => this.onopen?.({}));
		} else {
			this._cursor = cursor;
			this._repeats = cursor !== void 0;
			this._onsession?.(true);
		}
		for (const message of messages ?? []) setTimeout(() => this._deliver(message, binary), 0);
	}
	_deliver(message, marksBytes) {
		const text = typeof message === "string" ? message : message.binary;
		const isText = text === message && (marksBytes || /^[[{]/.test(text));
		if (this.readyState === 1) this.onmessage?.({ data: isText ? text : bytesFrom(text) });
	}
	_flush() {
		this._flushing ??= this._post().finally(() => {
			this._flushing = null;
		});
		return this._flushing;
	}
	async _post() {
		let maxLength = 0;
		while (this._lines.length > 0) {
			const lines = this._takeBatch(Math.max(maxLength, SAFE_BATCH_LENGTH));
			const begun = Date.now();
			const body = lines.map(({ text }) => text).join("\n");
			const { status } = await this._request(body, lines[0]?.alone ? "application/json" : "application/x-ndjson");
			this.bufferedAmount -= body.length + 1 - lines.length;
			maxLength = Math.min(body.length * BATCH_MS / (Date.now() - begun + 1), 8 * SAFE_BATCH_LENGTH);
			if (status === 200) continue;
			this._lines = [];
			if (!status && new Blob([body]).size > USUAL_BODY_LIMIT) this._fail(status, 1009, "message too big");
			else this._fail(status);
		}
	}
	_takeBatch(maxLength) {
		let length = 0;
		const end = this._lines.findIndex(({ text, alone }, at) => {
			length += text.length + 1;
			const needsOwnPost = alone || this._lines[0]?.alone;
			return at > 0 && (needsOwnPost || at === MAX_BATCH_LINES || length > maxLength);
		});
		return this._lines.splice(0, end < 0 ? this._lines.length : end);
	}
	async _request(body, contentType) {
		const isPoll = body === void 0;
		const headers = { ...this._headers };
		const controller = new AbortController();
		if (isPoll) {
			this._waiting = controller;
			headers.Accept = `application/json; poll=${nonce()}`;
		} else {
			this._posting = controller;
			Object.assign(headers, {
				Accept: `application/json; post=${++this._posts}`,
				"Content-Type": contentType
			});
		}
		const deadline = new Deadline();
		const wait = (ms = 0) => deadline.start(this.timeout + ms, () => controller.abort());
		wait(isPoll ? 0 : Math.min(body.length * MS_PER_CHARACTER, MAX_UPLOAD_MS));
		const maxKeptAlive = this.readyState === 1 ? MAX_KEPT_ALIVE_WHILE_OPEN : MAX_KEPT_ALIVE;
		const keepalive = !isPoll && body.length < maxKeptAlive && new Blob([body]).size < maxKeptAlive;
		try {
			const init = {
				method: isPoll ? "GET" : "POST",
				headers,
				body,
				signal: controller.signal,
				keepalive
			};
			let address = this._addressOf(isPoll);
			if (this.withCredentials) {
				init.credentials = "include";
				address += `&${CREDENTIALS}=1`;
			}
			const handleProgress = (retryAfter) => {
				wait();
				this._retryAfterMs = retryAfter * 1e3;
				if (isPoll && this.readyState <= 1) this.onprogress?.();
			};
			return await request(address, init, handleProgress) ?? NO_ANSWER;
		} catch {
			return NO_ANSWER;
		} finally {
			deadline.cancel();
		}
	}
	_addressOf(isPoll) {
		if (this._token === null) return withParam(this._address, `${CURSOR}=new-${nonce()}`);
		const address = this._address.replace(/([?&])token=[^&]*&?/, "$1");
		const cursor = isPoll && this._cursor !== void 0 ? `&${CURSOR}=${this._cursor}&${BINARY}=object` : "";
		return withParam(address, `token=${encodeURIComponent(this._token)}${cursor}`);
	}
	_fail(status, code = 1011, reason = "internal server error") {
		if (this.readyState > 1) return;
		this.readyState = 2;
		this._lines = [];
		this._posting?.abort();
		if (status === 410) this._onsession?.(false);
		callSafely(() => this.onerror?.(status));
		this._end(code, this._retryAfterMs ? `retry_after_ms=${this._retryAfterMs}; ${reason}` : reason, false);
	}
	_end(code, reason, wasClean) {
		this.readyState = 3;
		this._waiting?.abort();
		callSafely(() => this.onclose?.({
			code,
			reason,
			wasClean
		}));
	}
};
function withParam(address, pair) {
	return `${address}${address.includes("?") ? "&" : "?"}${pair}`;
}
function bytesFrom(message) {
	try {
		return decodeBase64(message).buffer;
	} catch {
		return message;
	}
}
// js/wingbeat/params.js
const wrapped = new WeakSet();
function isFunction(given) {
	return typeof given === "function" && !wrapped.has(given);
}
function callable(params) {
	if (typeof params === "function") return params;
	const object = Object(params);
	const read = () => params;
	const proxy = new Proxy(read, {
		get(_, key) {
			if (key in object) return object[key];
			if (key === "toJSON") return read;
			return key === "call" || key === "apply" || key === "bind" ? read[key] : void 0;
		},
		set: (_, key, value) => Reflect.set(object, key, value),
		has: (_, key) => key in object,
		deleteProperty: (_, key) => Reflect.deleteProperty(object, key),
		ownKeys: () => Reflect.ownKeys(object),
		getOwnPropertyDescriptor(_, key) {
			const descriptor = Reflect.getOwnPropertyDescriptor(object, key);
			return descriptor && {
				...descriptor,
				configurable: true
			};
		}
	});
	wrapped.add(proxy);
	return proxy;
}
function whenGiven(given, then, fail, skipCache) {
	const args = skipCache ? [true] : [];
	try {
		const value = typeof given === "function" ? given(...args) : given;
		if (isThenable(value)) Promise.resolve(value).then(then).catch(fail);
		else then(value);
		return isThenable(value);
	} catch (error) {
		fail(error);
		return false;
	}
}
function pairs(params, nameOf = (key) => key) {
	return Object.entries(params).flatMap(([key, given]) => {
		const name = nameOf(key);
		const value = sendable(given?.toJSON?.() ?? given);
		if (typeof value === "object") return pairs(value ?? {}, (key) => `${name}[${key}]`);
		return value === void 0 ? [] : [[name, value].map(encodeURIComponent).join("=")];
	});
}
function queryOf(params) {
	return pairs(params).join("&");
}
function endPointURL(endPoint, params) {
	const address = `${endPoint.replace(/\/(websocket)?$/, "")}/websocket?${queryOf(params)}`;
	return (address.startsWith("/") ? new URL(address, location.href).href : address).replace(/^http/, "ws");
}
// js/wingbeat/refusal.js
function refusalKind(response) {
	if (response?.other_user === true) return "other user";
	const stale = response?.stale || staleIn(response?.reason);
	if (response?.right === "join") {
		if (!stale) return "no right";
		return stale === "socket" ? "revoked socket" : "revoked token";
	}
	if (stale) return "invalid token";
	return response?.reason === "too many channels joined" ? "too many channels" : "other";
}
function isTemporary(response) {
	return typeof response?.retry_after_ms === "number" || /^reauth (timeout|crashed)$/.test(response?.reason);
}
function staleIn(reason) {
	if (/revoked for this topic$/.test(reason)) return "socket";
	return /^token (is|has) /.test(reason) ? "token" : void 0;
}
// js/wingbeat/token.js
const DOUBT_MS = 4e3;
const FRESH_FOR_MS = 3e4;
const BASE_PAUSE_MS = 1e3;
const MAX_PAUSE_MS$1 = 3e5;
const MAX_INVALID_PAUSE_MS = 3e4;
const RETRY_WITHIN_MS = 16e3;
var TokenState = class {
	phase = "cached";
	round = 0;
	_calledAt = 0;
	backoff;
	takeSkipCache(now = Date.now()) {
		if (this.phase === "fetching") this.phase = "failed";
		if (!this.isDue(now)) return false;
		this.phase = "fetching";
		this.round += 1;
		this._calledAt = now;
		return true;
	}
	isNewest({ round, skipCache }) {
		return skipCache && round === this.round && this.phase !== "stale";
	}
	isDue(now = Date.now()) {
		return this.phase === "stale" || ["waiting", "refused"].includes(this.phase) && !this.pauseLeft(now);
	}
	pauseLeft(now = Date.now()) {
		const left = (this.backoff?.until ?? 0) - now;
		return left > 0 && left <= MAX_PAUSE_MS$1 ? left : 0;
	}
	limit(delay, now = Date.now()) {
		const { pause = 0, until = 0 } = this.backoff ?? {};
		const left = until + BASE_PAUSE_MS / 2 - now;
		return this.phase === "waiting" && pause <= DOUBT_MS && left > 0 ? Math.min(delay, left) : delay;
	}
	handleFetched() {
		if (this.phase === "fetching") this.phase = "fresh";
	}
	handleFailure(now = Date.now()) {
		const backoff = this._series(now);
		backoff.since += Math.max(now - backoff.until - RETRY_WITHIN_MS, 0);
		backoff.until = now + Math.min((now - backoff.since) / 8, MAX_PAUSE_MS$1);
	}
	handleRefusal(kind, now = Date.now()) {
		if (this.phase === "fresh" && now - this._calledAt >= FRESH_FOR_MS) this.reset();
		const { since } = this._series(now);
		const isOutage = this.phase === "failed" && kind === "invalid";
		if (kind === "temporary" || this.phase === "cached" || isOutage) this.phase = "stale";
		else if ([
			"fetching",
			"failed",
			"fresh"
		].includes(this.phase)) {
			this.backOff(kind, now);
			const isFinal = this.phase === "fresh" && this._calledAt - since >= DOUBT_MS;
			this.phase = isFinal ? "refused" : "waiting";
		}
		return this.phase === "refused";
	}
	backOff(kind, now = Date.now()) {
		const backoff = this._series(now);
		if (this.pauseLeft(now)) return;
		const cap = kind === "invalid" ? MAX_INVALID_PAUSE_MS : MAX_PAUSE_MS$1;
		backoff.pause = Math.min(backoff.pause * (this.phase === "fresh" ? 4 : 2), cap);
		backoff.until = now + backoff.pause;
	}
	handleInterruption() {
		if ([
			"fetching",
			"failed",
			"fresh"
		].includes(this.phase)) this.phase = "stale";
	}
	handleEnd() {
		this.backoff = void 0;
		if (this.phase === "fetching") this.phase = "failed";
		else if (this.phase === "fresh") this.phase = "cached";
		else if (this.phase === "waiting" || this.phase === "refused") this.phase = "stale";
	}
	reset() {
		this.backoff = void 0;
		if (this.phase !== "stale") this.phase = "cached";
	}
	outdate() {
		this.phase = "stale";
	}
	expire() {
		this.backoff = void 0;
		this.phase = "stale";
	}
	_series(now) {
		this.backoff ??= {
			since: now,
			pause: BASE_PAUSE_MS,
			until: now
		};
		return this.backoff;
	}
};
// js/wingbeat/rights.js
var Rights = class {
	token = new TokenState();
	sentToken;
	held;
	isFetched = false;
	round;
	constructor(channel) {
		this._channel = channel;
	}
	renew(isAsked = false) {
		const channel = this._channel;
		const joinRef = channel.joinRef();
		const isCurrent = () => channel.canPush() && joinRef === channel.joinRef();
		const fail = (cause) => {
			if (isCurrent()) channel.socket._report("reauth_error", cause);
		};
		const serverTakesReauth = isAsked || channel.socket._renewal.renewsChannels;
		if (!isCurrent() || !isFunction(channel.params) || !serverTakesReauth) return;
		const failCall = (cause) => {
			if (isCurrent() && !isAsked) {
				this.token.handleFailure();
				channel._rejoinTimer.scheduleTimeout();
			}
			fail(cause);
		};
		if (!isAsked) channel._rejoinTimer.scheduleTimeout(channel.socket.connectTimeoutMs);
		whenGiven(channel.params, (payload) => {
			if (!isCurrent()) return;
			if (!isAsked) channel._rejoinTimer.reset();
			this.token.handleFetched();
			const token = payload?.token;
			if (!token && !isAsked) return;
			if (token === this.sentToken && /^eyJ/.test(token)) return;
			new Push(channel, "reauth", payload ?? {}, channel.timeout).receive("ok", () => this._handleAccepted(token)).receive("error", () => this.token.handleRefusal("invalid")).receive("error", fail).send();
		}, failCall, this.token.takeSkipCache());
	}
	renewAgain() {
		this.token.outdate();
		this.renew();
	}
	handleJoinReply({ status, response }) {
		const channel = this._channel;
		const wasSocketRenewed = channel.socket._renewal.acceptedRound > (this.round ?? 0);
		const kind = status === "error" ? refusalKind(response) : "other";
		if (status === "ok") this._handleAccepted(channel._joinPush.payload.token);
		else this._handleRefused(kind);
		if (this._mayRenewalHelp(kind, wasSocketRenewed)) {
			if (this._demandRenewal()) {
				this.held = {
					joinRef: channel.joinRef(),
					response
				};
				return channel.socket._renewal.begin();
			}
		}
		channel._joinPush.settle(status, response);
		if (wasSocketRenewed && this.token.phase === "stale") this.renew();
	}
	handleRenewal(isRenewed, endsPause) {
		const { _channel: channel, held, token } = this;
		this.held = void 0;
		const hasWaitingJoin = held && channel.isJoining() && held.joinRef === channel.joinRef();
		const needsFreshToken = token.phase === "stale" || token.backoff;
		if (hasWaitingJoin) {
			if (isRenewed) channel._rejoin();
			else channel._joinPush.settle("error", held.response);
		} else if (isRenewed && endsPause && needsFreshToken) {
			if (channel.isErrored()) channel._rejoin();
			else this.renew();
		}
	}
	_handleAccepted(token) {
		this.token.reset();
		this.sentToken = token;
		this.round = void 0;
	}
	_handleRefused(kind) {
		const { token } = this;
		switch (kind) {
			case "no right": return token.phase === "fresh" ? token.backOff("no right") : token.handleRefusal("no right");
			case "revoked token":
			case "revoked socket": return token.handleRefusal("no right");
			case "invalid token": return token.handleRefusal("invalid");
			case "too many channels": return token.handleFailure();
		}
	}
	_mayRenewalHelp(kind, wasSocketRenewed) {
		const { socket } = this._channel;
		if (!socket._canRenew()) return false;
		const isUntried = socket._token.round === this.round;
		const isRenewing = Boolean(socket._renewal.waiters);
		switch (kind) {
			case "no right": return isUntried || !wasSocketRenewed;
			case "revoked token": return isUntried || !wasSocketRenewed && isRenewing;
			default: return kind === "revoked socket";
		}
	}
	_demandRenewal() {
		const { _renewal: renewal, _token: token } = this._channel.socket;
		const isUntried = token.round === this.round;
		const isRenewing = Boolean(renewal.waiters);
		if (isUntried) token.expire();
		else if (!isRenewing) token.handleRefusal("no right");
		return isRenewing || token.isDue();
	}
};
// js/wingbeat/channel.js
var Channel = class {
	state = "closed";
	history;
	_id = Symbol();
	_callbacks = new Callbacks();
	_answers = new Map();
	_questions = new Set();
	_awaitsAnswers = false;
	_pending = new Map();
	_buffer = [];
	_isFull = false;
	_joinedOnce = false;
	_joins = 0;
	_hasWarned = false;
	_hasReplaced = false;
	_joinPush;
	_rejoinTimer;
	_rights = new Rights(this);
	constructor(topic, params, socket) {
		this.topic = topic;
		this.params = callable(params ?? {});
		this.socket = socket;
		this.timeout = socket.timeout;
		const delayOf = (tries) => {
			const { token, isFetched } = this._rights;
			const pause = isFetched ? token.pauseLeft() * (1 + Math.random() / 4) : 0;
			return socket._token.limit(token.limit(socket.rejoinAfterMs(tries) + pause));
		};
		this._rejoinTimer = new Timer(() => {
			if (this.isJoined()) this._rights.renewAgain();
			else if (socket.isConnected()) this._rejoin();
		}, delayOf);
		this._joinPush = new Push(this, "phx_join", {}, this.timeout);
		this._joinPush.cancel();
		this._joinPush.whenAnswered(({ status, response }) => {
			if (status === "ok") return this._handleJoined();
			if (status === "error") this._retryLater(response?.retry_after_ms);
			if (status === "timeout") this._handleJoinTimeout();
			Promise.resolve().then(() => this._warnOfFailure(status, response));
		});
	}
	join(timeout = this.timeout) {
		if (this._joinedOnce) throw new Error("tried to join multiple times: a channel is joined once; make another");
		this._joinedOnce = true;
		this.timeout = timeout;
		this._rejoin();
		return this._joinPush;
	}
	leave(timeout = this.timeout) {
		const isKnownToServer = this.socket.isConnected() && this.joinRef() !== null && (this.isJoined() || this.isJoining());
		const hasWaitingPushes = !this.isErrored() && this._buffer.length;
		this.awaitAnswers();
		this._rejoinTimer.reset();
		this._joinPush.cancel();
		if (!this._hasEnded()) this.state = "leaving";
		this._joinedOnce = true;
		const leave = new Push(this, "phx_leave", {}, timeout).whenAnswered(() => this._finishLeave());
		if (isKnownToServer || hasWaitingPushes) this._buffer.push(leave);
		else leave.settle("ok", {});
		if (isKnownToServer && !this._awaitsAnswers) this._flush();
		return leave;
	}
	push(event, ...[payload = {}, timeout = this.timeout]) {
		if (!this._joinedOnce) throw new Error(`tried to push '${event}' to '${this.topic}' before joining: push after channel.join()`);
		const push = new Push(this, event, payload, timeout);
		this.sendOrBuffer(push);
		return push;
	}
	on(event, callback) {
		return this._callbacks.add(event, callback);
	}
	off(event, ref) {
		this._callbacks.remove((entry) => entry.event === event && (ref === void 0 || entry.ref === ref));
	}
	answer(event, handler) {
		this._answers.set(event, handler);
	}
	onClose(callback) {
		return this._callbacks.add("phx_close", callback);
	}
	onError(callback) {
		return this._callbacks.add("phx_error", (reason) => callback(reason));
	}
	onMessage(_event, payload, _ref, _joinRef) {
		return payload;
	}
	isMember(topic, _event, _payload, joinRef) {
		if (topic !== this.topic) return false;
		const isOutdated = joinRef && joinRef !== this.joinRef();
		if (isOutdated) this.socket.log("channel", "dropped", { join_ref: joinRef });
		return !isOutdated;
	}
	trigger(event, payload, ref, joinRef) {
		if (event === "phx_error" && this.isLeaving()) return this._finishLeave();
		const transform = () => {
			const changed = this.onMessage(event, payload, ref, joinRef);
			if (payload && !changed) throw new Error("onMessage must return the payload");
			payload = changed;
		};
		if (event === "phx_error" || event === "phx_close") callSafely(transform);
		else transform();
		const answered = event === "phx_reply" ? this._pending.get(ref) : void 0;
		if (answered?._id === this._joinPush._id) this._rights.handleJoinReply(payload ?? {});
		else answered?.settle(payload?.status, payload?.response);
		if (event === "phx_error") this._handleError();
		if (event === "phx_close") this._close();
		if (event === "phx_ask" && payload?.id && this.isJoined()) {
			if (this._takeQuestion(payload)) return;
		}
		this._callbacks.call(event, payload, ref, joinRef || this.joinRef());
		if (event === "phx_close") for (const leave of this._pushes()) leave.settle("ok", {});
	}
	isClosed() {
		return this.state === "closed";
	}
	isJoining() {
		return this.state === "joining";
	}
	isJoined() {
		return this.state === "joined";
	}
	isErrored() {
		return this.state === "errored";
	}
	isLeaving() {
		return this.state === "leaving";
	}
	canPush() {
		return this.isJoined() && this.socket.isConnected();
	}
	joinRef() {
		return this._joinPush.ref;
	}
	handleOpen() {
		this._rejoinTimer.reset();
		if (!this.isErrored()) this._sendJoin();
		else if (this.socket._token.backoff && !this.socket._connector.login.hasToken) this._retryLater();
		else this._rejoin();
	}
	handleDown(reason) {
		if (!this.socket.isConnected()) {
			this._rejoinTimer.cancel();
			this._rights.token.handleInterruption();
		}
		if (!this.isClosed() && !this.isErrored()) this.trigger("phx_error", reason);
	}
	handleReply() {
		if (this._isFull && this.canPush() && !this._pushes().length) {
			this._cancelJoin();
			this.handleDown({
				source: "client",
				reason: "buffer_full"
			});
			this.handleOpen();
		}
		this.socket._disconnect();
	}
	isWaiting() {
		return (this.isJoining() || this.isLeaving()) && this._pushes().some((push) => !push.event.startsWith("phx_"));
	}
	awaitAnswers() {
		if (!this._questions.size || !this.canPush() || this._awaitsAnswers) return;
		this._awaitsAnswers = true;
		setTimeout(() => {
			this._awaitsAnswers = false;
			if (this.isLeaving() && this.socket.isConnected()) this._flush();
			for (const next of this.socket.channels) if (next.topic === this.topic && !next.joinRef()) next._sendJoin();
			this.socket._disconnect();
		}, 0);
	}
	sendOrBuffer(push) {
		if (push._user !== this.socket._renewal.user) push.fail("user_changed");
		else if (this.canPush()) push.send();
		else if (this.isClosed() || this.isLeaving()) push.fail("channel_closed");
		else if (this._buffer.length < this.socket.maxBufferedPushes) this._buffer.push(push);
		else push.fail("buffer_full");
	}
	unanswered() {
		return [...this._pending.values()].filter(({ event }) => event !== "phx_join" && event !== "phx_leave");
	}
	handleMessage({ join_ref, ref, topic, event, payload }) {
		if (!this.isMember(topic, event, payload, join_ref)) return;
		const isControl = event.startsWith("phx_");
		if (isControl ? this.isClosed() : this.isLeaving() || this._hasEnded()) return;
		let place;
		if (event === "phx_history") place = payload;
		else if (!isControl && ref) place = { at: ref };
		if (place && this.history) {
			if (!this.follow(place)) return;
		}
		this.trigger(event, payload, ref, join_ref);
	}
	follow({ at, self = this.history?.self }) {
		const follows = at && this.history && this.isJoined();
		if (follows) this.history = {
			...this.history,
			at,
			self
		};
		return follows;
	}
	followHeartbeat(place) {
		if (this.history?.at !== "none") this.follow(place);
	}
	expect(ref, push) {
		this._pending.set(ref, push);
	}
	forget(push) {
		this._pending.delete(push.ref);
		this._buffer = this._buffer.filter((buffered) => buffered._id !== push._id);
	}
	_pushes() {
		return [...this._pending.values(), ...this._buffer];
	}
	_flush() {
		for (const push of this._buffer) {
			if (push.ref || push.received) continue;
			push.startTimeout(push.timeout);
			push.send();
		}
	}
	_takeQuestion({ id, event, payload }) {
		const { socket, topic } = this;
		const join_ref = this.joinRef();
		const handler = this._answers.get(event);
		const send = (status, response) => {
			if (!(this.isJoined() || this.isLeaving() && this._awaitsAnswers) || !socket.isConnected() || join_ref !== this.joinRef()) return;
			this._questions.delete(id);
			socket.push({
				join_ref,
				ref: socket.makeRef(),
				topic,
				event: "phx_answer",
				payload: {
					id,
					status,
					response
				}
			}, this);
		};
		const fail = (error) => send("error", { reason: String(error?.message ?? error) });
		if (handler) {
			this._questions.add(id);
			whenGiven(() => handler(payload), (response) => send("ok", response), fail);
		} else if (!this._callbacks.of("phx_ask").length) fail("no handler");
		return !!handler;
	}
	_rejoin() {
		if (this.isLeaving()) return;
		this._rejoinTimer.cancel();
		this.socket.leaveOpenTopic(this);
		this.state = "joining";
		this._isFull = false;
		this._questions.clear();
		const unanswered = this.unanswered();
		this._joinPush.startTimeout(this.timeout);
		this._sendJoin();
		for (const push of unanswered) push.giveUp();
	}
	_sendJoin() {
		const join = ++this._joins;
		const isCurrent = () => join === this._joins && (this.isJoining() || this.isWaiting()) && this.socket.isConnected();
		const isBehind = this.socket.channels.some((other) => other.topic === this.topic && other._awaitsAnswers);
		if (!isCurrent() || isBehind) return;
		this._rights.round ??= this.socket._token.round;
		this._rights.isFetched = whenGiven(this.params, (payload) => {
			if (!isCurrent()) return;
			this._rights.token.handleFetched();
			const isRival = (other) => other.topic === this.topic && other.joinRef() && !other.isLeaving();
			if (this.isLeaving() && this.socket.channels.some(isRival)) return this._finishLeave();
			this._joinPush.payload = this.history ? {
				...sendable(payload),
				phx_history: { ...this.history }
			} : payload ?? {};
			this._joinPush.send();
			if (this.isLeaving()) {
				this._joinPush.cancel();
				this._flush();
			}
		}, (error) => {
			if (!isCurrent()) return;
			this._rights.token.handleFailure();
			this._joinPush.fail("params_error", { error });
		}, this._rights.token.takeSkipCache());
	}
	_handleJoined() {
		this.state = "joined";
		this._rejoinTimer.handleSuccess();
		this._flush();
	}
	_handleJoinTimeout() {
		this._cancelJoin();
		this._retryLater();
	}
	_warnOfFailure(status, response) {
		const { socket, topic } = this;
		const isHandled = this._joinPush._handlesTimeout || this._joinPush._handlesError && socket._connector._wanted;
		if (this._hasWarned || isHandled || !this.isErrored() || socket._connector.isStopped()) return;
		this._hasWarned = true;
		const hint = socket._connector._wanted ? `use join().receive("${status}", ..)` : "call socket.connect()";
		console.warn("wingbeat:", `the join of "${topic}" has ended with "${status}": ${hint}`, response);
	}
	_cancelJoin() {
		if (this.socket.isConnected() && this.joinRef() !== null) {
			const leave = new Push(this, "phx_leave", {}, this.timeout);
			leave.send();
			leave.cancel();
		}
		this._joinPush.ref = null;
	}
	_retryLater(retryAfterMs) {
		if (this.isLeaving()) return this._finishLeave();
		this.state = "errored";
		if (this.socket.isConnected()) this._rejoinTimer.scheduleTimeout(retryAfterMs);
	}
	_handleError() {
		this._joinPush.cancel();
		if (this.isJoining()) this._joinPush.ref = null;
		this._retryLater();
	}
	_hasEnded() {
		return this._joinedOnce && this.isClosed();
	}
	_finishLeave() {
		if (!this.isClosed()) this.trigger("phx_close", "leave");
	}
	_close() {
		this.state = "closed";
		this._rejoinTimer.reset();
		this._joinPush.cancel();
		this._joinPush.endPromises();
		this.socket.remove(this);
		for (const push of this.unanswered()) push.giveUp();
		for (const push of this._pushes()) if (push.event !== "phx_leave") push.fail("channel_closed");
	}
};
// js/wingbeat/fallback.js
const KEY = "phx:fallback:LongPoll";
var Fallback = class {
	_socket;
	_store;
	_handleOverdue;
	_active;
	_onTrial = false;
	_proven = false;
	_opened = false;
	_deadline = new Deadline();
	constructor(socket, store, handleOverdue) {
		this._socket = socket;
		this._store = store;
		this._handleOverdue = handleOverdue;
	}
	choose(first) {
		if (!this._socket.longPollFallbackMs || first === LongPoll) return first;
		this._active ??= Boolean(this._memory("getItem"));
		if (this._active) return LongPoll;
		this._onTrial = true;
		this._startDeadline();
		return first;
	}
	isActive() {
		return this._active;
	}
	handleOpen() {
		if (this._onTrial) {
			this._startDeadline();
			this._socket.ping(() => {});
		} else if (this._active) {
			this._opened = true;
			if (!this._proven) this._memory("setItem", "true");
		}
	}
	handleFrame() {
		if (!this._onTrial) return;
		this._proven = true;
		this._memory("removeItem");
		this.cancel();
	}
	handleClose() {
		const hasFailedTrial = this._onTrial;
		this.cancel();
		if (this._active && !this._opened) this._memory("removeItem");
		const keepsPolling = this._active && this._opened && !this._proven;
		this._active = hasFailedTrial || keepsPolling;
		return hasFailedTrial;
	}
	cancel() {
		this._deadline.cancel();
		this._onTrial = false;
	}
	reset() {
		this._active &&= false;
	}
	_memory(act, ...value) {
		try {
			return (this._store ?? globalThis.sessionStorage)[act](KEY, ...value);
		} catch {}
	}
	_startDeadline() {
		this._deadline.start(Number(this._socket.longPollFallbackMs), this._handleOverdue);
	}
};
// js/wingbeat/log.js
const SECRET = /token|passw|passphrase|secret|jwt|api.?key|authoriz|credential|cookie/i;
function filtered(event, payload) {
	const isLogin = event === "phx_join" || event === "reauth";
	if (!isLogin && bytesOf(payload)) return payload;
	const hide = (key, value) => {
		const isOuterObject = !key && typeof value === "object";
		return SECRET.test(key) || isLogin && !isOuterObject ? "[FILTERED]" : value;
	};
	try {
		return JSON.parse(JSON.stringify(payload, hide));
	} catch {
		return;
	}
}
function publicAddress(address) {
	return address.replace(/\/\/[^/]*@/, "//").replace(/\?.*/, "");
}
function kindOf(cause) {
	return typeof cause === "number" ? cause : cause?.name ?? cause?.type;
}
// js/wingbeat/login.js
const REFUSAL = "wingbeat.refusal";
var Login = class {
	hasToken = false;
	mayOpenToRefuse = false;
	_asksInUrl = false;
	_hasAsked = false;
	dial(socket, url, token) {
		const { transport } = socket;
		const params = Object(socket._connector.params);
		this.hasToken = Boolean(token || params.token);
		if (transport !== LongPoll) this._hasAsked = this._asksInUrl;
		this.mayOpenToRefuse = false;
		if (token) return new transport(url, [
			"phoenix",
			BEARER + encodeToken(token),
			REFUSAL
		]);
		const mayGetToken = socket._canRenew() && (socket.authToken || "token" in params || !Object.keys(params).length);
		const asks = this._asksInUrl && transport !== LongPoll && (this.hasToken || mayGetToken);
		this.mayOpenToRefuse = Boolean(asks);
		return new transport(asks ? `${url}&_wingbeat_refusal=1` : url, void 0);
	}
	handleClose(code, hasOpened) {
		this._asksInUrl = code === 3003 || code === 1001 || !hasOpened && !this._hasAsked;
		return code === 3003 || code === 4401 || code === 4403 || code === 1008 && !hasOpened;
	}
};
// js/wingbeat/outage.js
const REQUEST_TIMEOUT_MS = 2e3;
const MAX_PAUSE_MS = 18e4;
var Outage = class {
	_address;
	_isReadable = false;
	_triedAt = -1e400;
	handleDial(url) {
		this._triedAt = Date.now();
		if (!globalThis.navigator?.userAgent?.includes("Firefox/")) return;
		const address = addressOf(url);
		if (address !== this._address) this._isReadable = false;
		this._address = address;
	}
	handleOpen() {
		this._triedAt = -1e400;
		if (this._address && !this._isReadable) this._isDown();
	}
	lasts(url) {
		return this._address && this._address === addressOf(url) && Date.now() - this._triedAt < MAX_PAUSE_MS ? this._isDown() : false;
	}
	async _isDown() {
		try {
			const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
			const { status } = await fetch(String(this._address), {
				cache: "no-store",
				signal
			});
			this._isReadable ||= status < 500;
			return this._isReadable && status >= 500;
		} catch (error) {
			return this._isReadable && error instanceof TypeError;
		}
	}
};
function addressOf(url) {
	const folder = new URL(".", url.replace(/^ws/, "http"));
	return folder.origin === globalThis.location?.origin ? folder.href : `${folder.origin}/wingbeat.js`;
}
// js/wingbeat/page.js
const isHidden = () => globalThis.document?.visibilityState === "hidden";
function watchPage(leave, see, goOnline) {
	if (!globalThis.document) return;
	const watch = new AbortController();
	const options = { signal: watch.signal };
	const look = () => {
		if (!isHidden()) see();
	};
	document.addEventListener("visibilitychange", look, options);
	document.addEventListener("resume", look, options);
	window.addEventListener("pagehide", leave, options);
	window.addEventListener("pageshow", see, options);
	window.addEventListener("online", goOnline, options);
	return () => watch.abort();
}
// js/wingbeat/stickiness.js
const LOSSES = 4;
var Stickiness = class {
	_losses = 0;
	_hasWarned = false;
	handleSession(isFound) {
		this._losses = isFound ? 0 : this._losses + 1;
		if (this._losses < LOSSES || this._hasWarned) return;
		this._hasWarned = true;
		console.warn("wingbeat: long-poll sessions keep vanishing, so the load balancer is probably not sticky; a sticky cookie needs a browser, and withCredentials from another origin");
	}
};
// js/wingbeat/connector.js
const CLOSE_TIMEOUT_MS = 2e3;
const ignore = () => {};
var Connector = class {
	_socket;
	_wanted = false;
	_attempt = 0;
	needsParams = false;
	_isDown = false;
	params;
	_deadline = new Deadline();
	_unwatch;
	_stopCode;
	_transport;
	_demand = 0;
	_hasOpened = false;
	login = new Login();
	_fallback;
	_outage = new Outage();
	_stickiness = new Stickiness();
	_timer;
	constructor(socket, options) {
		this._socket = socket;
		this._transport = socket.transport;
		this._stopCode = options.reconnectAfterNormalClose === false ? 1e3 : void 0;
		this._fallback = new Fallback(socket, options.sessionStorage, () => this.abandon());
		const delayOf = (tries) => socket._token.limit(socket.reconnectAfterMs(tries));
		this._timer = new Timer(() => {
			if (this._isVisible()) this._open();
		}, delayOf);
	}
	start() {
		const { endPoint } = this._socket;
		if (endPoint.startsWith("/") && !globalThis.location) {
			this._socket._report("connection_error", new Error(`expected a complete URL outside of a page, found ${endPoint}`));
			return;
		}
		this._wanted = true;
		this._unwatch?.();
		this._unwatch = watchPage(() => {
			if (!this._timer.isWaiting()) this._hangUp();
		}, () => this._handleVisible(), () => this._handleOnline());
		this._connect();
	}
	stop(code, reason) {
		this._wanted = false;
		this._endToken(!this._socket.isConnected());
		this._unwatch?.();
		this._hangUp(code, reason);
	}
	replaceTransport(transport) {
		this._transport = this._socket.transport = transport;
		this._fallback.reset();
		this._isDown = true;
		this._hangUp();
		this._connect();
	}
	isStopped() {
		return !this._wanted && this._attempt > 0;
	}
	isLive() {
		return this.needsParams || this._socket.conn?.readyState <= 1;
	}
	_isVisible() {
		return this._socket.reconnectWhenHidden || !isHidden();
	}
	_handleOnline() {
		this._socket._heartbeat.probe();
		this._handleVisible();
	}
	_handleVisible() {
		this._socket._heartbeat.handleVisible();
		if (this._isVisible() && !this._timer.isWaiting()) this._connect();
	}
	_connect() {
		if (!this._wanted || this.isLive()) return;
		this._timer.reset();
		this._open();
	}
	_open() {
		const attempt = ++this._attempt;
		this.needsParams = true;
		this._isDown = true;
		this.abandon();
		if (attempt !== this._attempt) return;
		this._isDown = false;
		this._timer.cancel();
		this._await("the params");
		const fail = (cause) => this._fail(cause);
		this.withCredentials((params, token, call) => {
			this.params = params;
			this._demand = call.demand;
			const url = this._socket.endPointURL();
			const proceed = (isDown) => {
				if (attempt !== this._attempt) return;
				if (isDown) this._skipHandshake();
				else this._dial(url, token);
			};
			whenGiven(() => !this._fallback.isActive() && this._outage.lasts(url), proceed, fail);
		}, fail);
	}
	_skipHandshake() {
		this._fail(new Error("the server is still unavailable"));
		this._socket._callbacks.call("close", {
			code: 1006,
			reason: "",
			wasClean: false
		});
	}
	withCredentials(then, handleFailure) {
		const attempt = this._attempt;
		const { demands } = this._socket._renewal;
		if (demands.isCacheOutdated()) this._socket._token.outdate();
		const skipCache = this._socket._token.takeSkipCache();
		const { round } = this._socket._token;
		const demand = skipCache ? demands.latest : demands.cached;
		const fail = (cause) => {
			if (attempt === this._attempt) handleFailure(cause, round);
		};
		const withParams = (params) => {
			const withToken = (token) => {
				demands.cached = demand;
				if (attempt !== this._attempt) return;
				if (round === this._socket._token.round) this._socket._token.handleFetched();
				then(sendable(params), token ?? void 0, {
					round,
					skipCache,
					demand
				});
			};
			whenGiven(this._socket.authToken, withToken, fail, skipCache);
		};
		whenGiven(this._socket.params, withParams, fail, skipCache);
	}
	_dial(url, token) {
		this._socket.transport = this._fallback.choose(this._transport);
		const conn = this.login.dial(this._socket, url, token);
		if (this._socket.transport === globalThis.WebSocket) this._outage.handleDial(url);
		this._hasOpened = false;
		conn.binaryType = this._socket.binaryType;
		conn.timeout = this._socket.longpollerTimeout;
		conn.onopen = () => {
			if (conn.protocol !== "wingbeat.refusal") this._handleOpen();
		};
		conn.onerror = (event) => {
			if (!(this._hasOpened || conn.readyState === 1)) this._deadline.start(0, () => this.abandon());
			this._handleError(event);
		};
		conn.onmessage = (event) => {
			this._fallback.handleFrame();
			this._socket._handleFrame(event.data);
		};
		conn.onprogress = () => this._socket._heartbeat.handleFrame();
		conn.onclose = (event) => this._handleClose(event);
		if (conn instanceof LongPoll) {
			conn.withCredentials = this._socket.withCredentials;
			conn._onsession = (isFound) => this._stickiness.handleSession(isFound);
		}
		this._socket.conn = conn;
		this.needsParams = false;
		this._await("the connection to open");
	}
	_await(awaited) {
		const ms = this._socket.connectTimeoutMs;
		this._deadline.start(ms, () => {
			if (!this._socket.isConnected()) this._fail(new Error(`waited ${ms} ms (connectTimeoutMs) for ${awaited}`));
		});
	}
	_fail(cause) {
		const attempt = ++this._attempt;
		this.needsParams = false;
		this._deadline.cancel();
		this._timer.scheduleTimeout();
		this._handleError(cause);
		if (attempt === this._attempt) this.abandon();
	}
	_handleOpen() {
		this._hasOpened = true;
		this._deadline.cancel();
		this._socket.log("transport", `connected to ${publicAddress(this._socket.endPoint)}`);
		this._socket._established += 1;
		this._timer.handleSuccess();
		if (!this._socket.conn?.skipHeartbeat) this._socket._heartbeat.start();
		this._outage.handleOpen();
		this._fallback.handleOpen();
		this._socket._handleOpen(this._demand);
	}
	_handleError(cause) {
		const attempt = this._attempt;
		this._socket._report("connection_error", cause);
		if (attempt === this._attempt) this._down("connection_error");
	}
	_handleClose(closed, reason = "connection_closed") {
		const attempt = this._attempt;
		this._socket.log("transport", "closed", {
			code: closed?.code,
			reason: closed?.reason,
			wasClean: closed?.wasClean
		});
		this._deadline.cancel();
		this._socket._heartbeat.stop();
		this._detach();
		if (this._stopCode && closed?.code === this._stopCode) this._wanted = false;
		const retryAfterMs = /^retry_after_ms=(\d+)/.exec(closed?.reason)?.[1];
		const isRefusal = this.login.handleClose(closed?.code, this._hasOpened);
		const isFinal = isRefusal && this._socket._token.handleRefusal(retryAfterMs ? "temporary" : "invalid");
		if (isFinal) this._socket._renewal.demands.handleRefusal(this._demand, closed.reason);
		if (this._hasOpened && !isRefusal) this._endToken(false);
		const hasAnswered = retryAfterMs || isRefusal && !this._fallback.isActive();
		let fallsBack = false;
		if (this._wanted && !hasAnswered) fallsBack = this._fallback.handleClose();
		else this._fallback.cancel();
		if (this._wanted) this._timer.scheduleTimeout(retryAfterMs);
		const unanswered = this._socket.channels.flatMap((channel) => channel.unanswered());
		this._down(reason);
		for (const push of unanswered) push.giveUp();
		this._socket._renewal.finish();
		if (closed?.code === 3003) {
			if (isFinal) closed = {
				code: 4403,
				reason: closed.reason,
				wasClean: true
			};
			else {
				this._socket._report("connection_error", new Error(closed.reason));
				closed = {
					code: 1006,
					reason: "",
					wasClean: false
				};
			}
		}
		if (isFinal) this._socket._report("token_refused", { reason: closed.reason });
		this._socket._callbacks.call("close", closed);
		if (fallsBack && attempt === this._attempt) this._open();
	}
	_endToken(isAttempt) {
		const { _renewal: renewal, _token: token } = this._socket;
		if (isAttempt || renewal.waiters) token.handleInterruption();
		token.handleEnd();
	}
	_down(reason) {
		const attempt = this._attempt;
		const affected = this._socket.channels.filter((channel) => channel.joinRef() || !this._isDown && !channel.isClosed());
		this._isDown = !this._socket.isConnected();
		for (const channel of affected) if (channel.joinRef() || attempt === this._attempt) channel.handleDown({
			source: "transport",
			reason
		});
		this._socket._disconnect();
	}
	_hangUp(code, reason) {
		const { conn } = this._socket;
		const attempt = ++this._attempt;
		this.needsParams = false;
		this._timer.reset();
		this._fallback.cancel();
		this._socket._heartbeat.stop();
		this._deadline.cancel();
		if (!conn) return;
		const hasOpened = conn.readyState !== 0;
		conn.onerror = ignore;
		this._awaitClose(conn.bufferedAmount ?? 0);
		if (code) conn.close(code, reason ?? "");
		else conn.close();
		if (hasOpened && attempt === this._attempt) this._down("connection_closed");
	}
	_awaitClose(waiting) {
		this._deadline.start(CLOSE_TIMEOUT_MS, () => {
			const left = this._socket.conn?.bufferedAmount ?? 0;
			if (left < waiting) this._awaitClose(left);
			else this.abandon();
		});
	}
	abandon(closeReason = "", reason) {
		const conn = this._detach();
		if (!conn) return;
		if (conn.readyState <= 1) conn.close(1e3, closeReason);
		this._handleClose({
			code: 1006,
			reason: closeReason,
			wasClean: false
		}, reason);
	}
	_detach() {
		const { conn } = this._socket;
		if (conn) conn.onopen = conn.onerror = conn.onmessage = conn.onclose = ignore;
		this._socket.conn = null;
		return conn;
	}
};
// js/wingbeat/heartbeat.js
const MIN_PROBE_MS = 3e3;
const BYTES_PER_MS = 2;
var Heartbeat = class {
	_socket;
	_handleTimeout;
	_deadline = new Deadline();
	_ref;
	_hasHeard = false;
	_queued = 0;
	_heardAt = 0;
	_output = 0;
	_unconfirmed = new Map();
	_busyAt = 0;
	_probe = new Deadline();
	_probeEndsAt = 1e400;
	_probedAt = -1e400;
	_hasFailed = false;
	_pings = new Map();
	constructor(socket, handleTimeout) {
		this._socket = socket;
		this._handleTimeout = handleTimeout;
	}
	start() {
		this._ref = void 0;
		this._heardAt = Date.now();
		this._deadline.start(this._socket.heartbeatIntervalMs, () => this._beat(), () => false);
	}
	stop() {
		this._ref = void 0;
		this._deadline.cancel();
		this._pings.clear();
		this._unconfirmed.clear();
		this._busyAt = 0;
		this.handleFrame();
	}
	probe(patienceMs = 0) {
		if (!this._socket.isConnected() || this._hasFailed && !this._polls()) return;
		const now = Date.now();
		const uploadMs = Math.max(this._busyAt - now, this._waiting() / BYTES_PER_MS);
		const ms = Math.max(patienceMs, this._probeMs()) + uploadMs;
		if (now + ms >= this._probeEndsAt) return;
		this._probedAt = now;
		this._probeEndsAt = now + ms;
		this._probe.start(ms, () => {
			this._hasFailed = !this._polls();
			this._handleTimeout();
		});
		this._send(this._socket.makeRef());
	}
	handleVisible() {
		const { heartbeatIntervalMs, heartbeatTimeoutMs } = this._socket;
		const leftMs = this._heardAt + heartbeatIntervalMs + heartbeatTimeoutMs - Date.now();
		this.probe(this._polls() ? 0 : Math.min(leftMs, heartbeatTimeoutMs));
	}
	confirm(ref) {
		if (Date.now() - this._probedAt >= this._probeMs() && this._unconfirmed.has(ref)) this.probe(this._socket.heartbeatTimeoutMs);
	}
	ping(callback) {
		const since = Date.now();
		const ref = this._socket.makeRef();
		this._pings.set(ref, () => callback(Date.now() - since));
		this._send(ref);
	}
	send(conn, frame, ref) {
		if (!this._polls()) {
			const size = frame.length ?? frame.byteLength ?? 0;
			this._output += size;
			this._busyAt = Math.max(this._busyAt, Date.now()) + size / BYTES_PER_MS;
			if (ref) this._unconfirmed.set(ref, this._output);
		}
		const before = this._waiting();
		conn.send(frame);
		this._queued += this._waiting() - before;
	}
	handleFrame() {
		this._hasHeard = true;
		this._heardAt = Date.now();
		this._probe.cancel();
		this._probeEndsAt = 1e400;
	}
	handleReply(ref) {
		if (ref && ref === this._ref) {
			this._hasFailed = false;
			this.start();
		}
		this._handleArrival(ref);
		const callback = this._pings.get(ref);
		this._pings.delete(ref);
		return callback;
	}
	_beat() {
		this._hasHeard = false;
		this._ref = this._socket.makeRef();
		const sent = () => this._queued - this._waiting();
		const before = this._waiting() ? sent() : 1e400;
		this._deadline.start(this._socket.heartbeatTimeoutMs, () => {
			if (this._hasHeard || sent() > before) this._beat();
			else this._handleTimeout();
		});
		this._send(this._ref);
	}
	_probeMs() {
		return Math.max(MIN_PROBE_MS, this._socket.heartbeatTimeoutMs / 10);
	}
	_handleArrival(ref) {
		const confirmed = this._unconfirmed.get(ref);
		if (confirmed === void 0) return;
		this._busyAt = Math.min(this._busyAt, Date.now() + (this._output - confirmed) / BYTES_PER_MS);
		for (const earlier of this._unconfirmed.keys()) {
			this._unconfirmed.delete(earlier);
			if (earlier === ref) break;
		}
	}
	_polls() {
		return this._socket.conn?.skipHeartbeat;
	}
	_waiting() {
		return this._socket.conn?.bufferedAmount ?? 0;
	}
	_send(ref) {
		this._socket.push({
			join_ref: null,
			ref,
			topic: "phoenix",
			event: "heartbeat",
			payload: {}
		});
	}
};
// js/wingbeat/demands.js
var Demands = class {
	latest = 0;
	accepted = 0;
	cached = 0;
	required = 0;
	refusal;
	_waiters = new Set();
	add(isLogin) {
		this.latest += 1;
		this.refusal = void 0;
		if (isLogin) this.required = this.latest;
	}
	isMet() {
		return this.accepted === this.latest;
	}
	isCacheOutdated() {
		return this.cached < this.required;
	}
	handleAccepted(number) {
		this.accepted = Math.max(this.accepted, number);
		this.required = Math.max(this.required, number);
		if (this.isMet()) this._endWaits();
	}
	handleRefusal(number, reason) {
		if (number !== this.latest) return;
		this.refusal = new Error(`expected the server to accept a new token, but it refused: ${reason}`);
		this._endWaits(this.refusal);
	}
	handleDisconnect() {
		this.required = this.latest;
		this._endWaits(new Error("the socket was disconnected before it had a new token"));
	}
	wait(timeout) {
		return new Promise((resolve, reject) => {
			if (this.isMet()) return resolve();
			if (this.refusal) return reject(this.refusal);
			const deadline = new Deadline();
			const end = (error) => {
				deadline.cancel();
				this._waiters.delete(end);
				if (error) reject(error);
				else resolve();
			};
			this._waiters.add(end);
			deadline.start(timeout, () => end(new Error(`expected the server to accept a new token within ${timeout} ms`)));
		});
	}
	_endWaits(error) {
		for (const end of this._waiters) end(error);
	}
};
// js/wingbeat/renewal.js
const URGENT_MS = 2e4;
var Renewal = class {
	waiters;
	acceptedRound = 0;
	renewsChannels = false;
	user = 0;
	_sent;
	_deadline = new Deadline();
	demands = new Demands();
	constructor(socket) {
		this._socket = socket;
		const retry = () => {
			socket._token.outdate();
			this.begin(() => {});
		};
		this._retryTimer = new Timer(retry, (tries) => socket._token.pauseLeft() + socket.reconnectAfterMs(tries));
	}
	handleOpen(demand) {
		if (this._socket._connector.login.mayOpenToRefuse && demand > this.demands.accepted) this._socket.ping(() => this._handleAccepted(demand));
		else this._handleAccepted(demand);
	}
	_handleAccepted(demand) {
		const { _token: token } = this._socket;
		this.demands.handleAccepted(demand);
		if (token.phase === "failed" && !token.backoff) token.expire();
		if (token.phase === "stale") this.begin();
		else this._retryLater();
	}
	handleMessage({ event, ref, payload }) {
		const socket = this._socket;
		const isUrgent = payload?.expires_in_ms < URGENT_MS;
		if (event === "phx_expiring") {
			if (isUrgent) socket._token.expire();
			this._fetch();
		} else if (event === "phx_channel_expiring") {
			const channel = socket.channels.find((channel) => channel.topic === payload?.topic && channel.isJoined());
			const isForSocket = channel && payload.expires_in_ms === 0 && !channel._rights.sentToken;
			const token = isForSocket ? socket._token : channel?._rights.token;
			if (isUrgent) token?.expire();
			if (isForSocket) this.begin();
			else channel?._rights.renew(true);
		} else if (this._sent && ref === this._sent.ref) {
			const sent = this._sent;
			this._sent = void 0;
			this._handleReply(sent, payload);
		}
	}
	begin(...waiters) {
		if (this.waiters) this.waiters.push(...waiters);
		else this._fetch(waiters);
	}
	finish(round, reply) {
		const { _socket: socket, waiters = [] } = this;
		const { _connector: connector, _token: token } = socket;
		if (!socket.isConnected()) this._sent = void 0;
		const isRenewed = reply?.status === "ok";
		const isRefused = reply?.status === "error";
		const isForJoins = !waiters.length && socket.channels.some((channel) => channel._rights.held);
		this.renewsChannels = reply?.response?.renews_channels === true;
		const isExpected = isForJoins && !connector.login.hasToken;
		if (isRefused && !isExpected) socket._report("reauth_error", reply.response);
		if (round !== void 0 && round !== token.round) return;
		if (token.phase === "stale" && socket.isConnected()) return this._fetch();
		if (isRefused) {
			const kind = isTemporary(reply.response) ? "temporary" : "invalid";
			token.handleRefusal(isForJoins ? "no right" : kind);
		}
		if (isRenewed && token.phase === "fresh") this.acceptedRound = token.round;
		this.waiters = void 0;
		this._deadline.cancel();
		const graceMs = round === void 0 ? socket.connectTimeoutMs - socket.timeout : 0;
		this._retryLater(isRefused ? reply.response?.retry_after_ms : graceMs);
		for (const waiter of waiters) waiter(isRenewed);
		for (const channel of socket.channels) channel._rights.handleRenewal(isRenewed, !isForJoins);
	}
	_retryLater(extraMs) {
		const { demands } = this;
		if (demands.isMet() || demands.refusal || !this._socket.isConnected()) this._retryTimer.reset();
		else this._retryTimer.scheduleTimeout(extraMs);
	}
	_handleReply({ call, lacksToken }, reply) {
		const socket = this._socket;
		if (reply?.status === "ok") this.demands.handleAccepted(call.demand);
		const kind = reply?.status === "error" && refusalKind(reply.response);
		const isOtherUser = kind === "other user";
		if (kind && !isOtherUser && !isTemporary(reply.response)) {
			if (kind !== "invalid token" || lacksToken) this.demands.handleRefusal(call.demand, reply.response?.reason ?? JSON.stringify(reply.response));
		}
		if (!isOtherUser || !socket.isConnected()) this.finish(call.round, reply);
		else if (socket._token.isNewest(call)) this._changeUser();
		else if (call.round === socket._token.round) {
			socket._token.expire();
			this._fetch();
		}
	}
	_changeUser() {
		const socket = this._socket;
		const buffered = socket.channels.flatMap((channel) => channel._buffer);
		this.user += 1;
		socket._expireTokens();
		socket._connector.abandon("user changed");
		for (const push of buffered) push.fail("user_changed");
	}
	_fetch(waiters = this.waiters ?? []) {
		const socket = this._socket;
		const { _connector: connector, _token: token } = socket;
		this.waiters = waiters;
		this._retryTimer.cancel();
		if (!socket.isConnected()) return this.finish();
		this._deadline.start(socket.timeout, () => this.finish());
		connector.withCredentials((params, auth_token, call) => {
			if (!socket.isConnected()) return;
			const hasToken = auth_token || params?.token;
			if (!connector.login.hasToken && hasToken) {
				token.expire();
				return connector.abandon();
			}
			if (this._sent && token.isNewest(this._sent.call)) return;
			const payload = {
				auth_query: queryOf({
					...params,
					vsn: socket.vsn
				}),
				auth_token
			};
			const lacksToken = connector.login.hasToken && !hasToken;
			this._sent = {
				ref: socket.makeRef(),
				call,
				lacksToken
			};
			socket.push({
				join_ref: null,
				ref: this._sent.ref,
				topic: "phoenix",
				event: "reauth",
				payload
			});
		}, (cause, round) => {
			this.finish(round);
			socket._report("reauth_error", cause);
		});
	}
};
// js/wingbeat/socket.js
const STATES = [
	"connecting",
	"open",
	"closing",
	"closed"
];
var Socket = class {
	channels = [];
	conn = null;
	_callbacks = new Callbacks();
	_buffer = [];
	_ref = 0;
	_established = 0;
	_token = new TokenState();
	_renewal = new Renewal(this);
	_disconnects = [];
	_connector;
	_heartbeat;
	constructor(endPoint, options = {}) {
		this.endPoint = `${endPoint.replace(/\/$/, "")}/websocket`;
		this.transport = options.transport ?? globalThis.WebSocket ?? LongPoll;
		this.longPollFallbackMs = options.longPollFallbackMs;
		this.withCredentials = options.withCredentials ?? false;
		this.params = callable(options.params ?? {});
		this.authToken = options.authToken;
		this.longpollerTimeout = options.longpollerTimeout || 2e4;
		this.timeout = options.timeout || 1e4;
		this.connectTimeoutMs = options.connectTimeoutMs || 2e4;
		this.heartbeatIntervalMs = options.heartbeatIntervalMs || 3e4;
		this.heartbeatTimeoutMs = options.heartbeatTimeoutMs || this.heartbeatIntervalMs;
		this.reconnectAfterMs = options.reconnectAfterMs ?? reconnectDelay;
		this.rejoinAfterMs = options.rejoinAfterMs ?? backoff(REJOIN_DELAYS);
		this.reconnectWhenHidden = options.reconnectWhenHidden ?? false;
		this.maxBufferedPushes = options.maxBufferedPushes ?? 100;
		this.maxBufferedMessages = options.maxBufferedMessages ?? 100;
		this.maxBufferedBytes = options.maxBufferedBytes ?? 16777216;
		this.vsn = options.vsn ?? "2.0.0";
		this.binaryType = options.binaryType ?? "arraybuffer";
		const serializer = this.vsn.startsWith("1.") ? SerializerV1 : Serializer;
		const { encode, decode } = this.transport === LongPoll ? serializer : options;
		this.encode = encode ?? serializer.encode;
		this.decode = decode ?? serializer.decode;
		this.logger = options.logger ?? (options.debug ? console.debug : null);
		this._connector = new Connector(this, options);
		this._heartbeat = new Heartbeat(this, () => this._connector.abandon("heartbeat timeout", "heartbeat_timeout"));
	}
	connect(params) {
		this._disconnect(true);
		if (this._connector.isStopped()) this._finishLeaves();
		if (params) this.params = callable(params);
		this._connector.start();
	}
	disconnect(callback, code, reason) {
		this._disconnects.push(() => {
			const { conn } = this;
			const done = () => {
				this.off([ref]);
				callback?.();
			};
			const ref = this.onClose(done);
			this._connector.stop(code, reason);
			if (!conn) callSafely(done);
		});
		this._renewal.demands.handleDisconnect();
		for (const channel of this.channels) channel.awaitAnswers();
		this._disconnect();
	}
	reauth() {
		const isLogin = this._disconnects.length > 0 || !this._connector._wanted;
		this._renewal.demands.add(isLogin);
		this._expireTokens();
		if (isLogin || !this.isConnected()) this._finishLeaves();
		this._disconnect();
		if (this._connector.isStopped()) this._connector.abandon();
		return new Promise((resolve) => this._renewal.begin(resolve));
	}
	renewed(timeout = this.timeout) {
		return this._renewal.demands.wait(timeout);
	}
	_finishLeaves() {
		for (const channel of this.channels) if (channel.isLeaving()) channel._finishLeave();
	}
	_expireTokens() {
		this._token.expire();
		for (const channel of this.channels) channel._rights.token.expire();
	}
	_canRenew() {
		return isFunction(this.authToken) || isFunction(this.params);
	}
	channel(topic, ...[params, options]) {
		const channel = new Channel(topic, params, this);
		channel.history = options?.history;
		this.channels.push(channel);
		return channel;
	}
	push(message, _channel) {
		const { conn } = this;
		const isOpen = conn?.readyState === 1 && conn.protocol !== "wingbeat.refusal";
		const hasRoom = isOpen ? (conn.bufferedAmount ?? 0) <= this.maxBufferedBytes || message.topic === "phoenix" || isControl(message.event) : this._buffer.length < this.maxBufferedMessages;
		if (hasRoom && isOpen) {
			this._logMessage("push", message);
			this.encode(message, (frame) => {
				if (conn.readyState === 1) this._heartbeat.send(conn, frame, message.ref);
			});
		} else if (hasRoom) this._buffer.push(message);
		return hasRoom;
	}
	onOpen(callback) {
		return this._callbacks.add("open", callback);
	}
	onClose(callback) {
		return this._callbacks.add("close", callback);
	}
	onError(callback) {
		return this._callbacks.add("error", callback);
	}
	onMessage(callback) {
		return this._callbacks.add("message", callback);
	}
	off(refs) {
		this._callbacks.remove((entry) => refs.includes(entry.ref));
	}
	ping(callback) {
		const connected = this.isConnected();
		if (connected) this._heartbeat.ping(callback);
		return connected;
	}
	isConnected() {
		return this.conn?.readyState === 1 && this.conn.protocol !== "wingbeat.refusal";
	}
	connectionState() {
		return STATES[this.conn?.readyState ?? (this._connector.needsParams ? 0 : 3)] ?? "closed";
	}
	endPointURL() {
		return endPointURL(this.endPoint, {
			...this._connector.params ?? this.params,
			vsn: this.vsn
		});
	}
	protocol() {
		return this.endPointURL().split(":")[0];
	}
	makeRef() {
		return String(++this._ref);
	}
	getLongPollTransport() {
		return LongPoll;
	}
	replaceTransport(transport) {
		this._connector.replaceTransport(transport);
	}
	hasLogger() {
		return Boolean(this.logger);
	}
	log(kind, message, data) {
		callSafely(() => this.logger?.(kind, message, data));
	}
	remove(channel) {
		this.channels = this.channels.filter((other) => other._id !== channel._id);
	}
	leaveOpenTopic(channel) {
		for (const other of this.channels) {
			if (!(other._id !== channel._id && other.topic === channel.topic) || other.isClosed() || other.isLeaving()) continue;
			if (!other._hasReplaced) console.warn(`wingbeat: a second channel for "${channel.topic}" closes the first: share it, or leave it first`);
			channel._hasReplaced = true;
			other.leave();
		}
	}
	_disconnect(now) {
		if (!this._disconnects.length) return;
		const waits = this.channels.some((channel) => channel.isWaiting() || channel._awaitsAnswers);
		if (!now && waits && this._connector.isLive()) return;
		for (const disconnect of this._disconnects.splice(0)) disconnect();
	}
	_handleOpen(demand) {
		this._renewal.handleOpen(demand);
		for (const message of this._buffer.splice(0)) callSafely(() => this.push(message));
		for (const channel of [...this.channels]) channel.handleOpen();
		this._callbacks.call("open");
	}
	_report(reason, cause) {
		this.log("transport", reason, kindOf(cause));
		this._callbacks.call("error", {
			source: "transport",
			reason,
			cause
		}, this.transport, this._established);
	}
	_handleFrame(data) {
		const { conn } = this;
		this._heartbeat.handleFrame();
		try {
			this.decode(data, (message) => {
				if (conn === this.conn) this._handleMessage(message);
			});
		} catch (error) {
			this._report("bad_message", error);
		}
	}
	_handleMessage(message) {
		this._logMessage("receive", message);
		const finishPing = this._heartbeat.handleReply(message.ref);
		for (const channel of this.channels) {
			if (message.topic === "phoenix") channel.followHeartbeat(message.payload?.response ?? {});
			callSafely(() => channel.handleMessage(message));
		}
		this._callbacks.call("message", message);
		if (finishPing) callSafely(finishPing);
		if (message.topic === "phoenix") this._renewal.handleMessage(message);
	}
	_logMessage(kind, { topic, event, ref, payload }) {
		if (this.logger) this.log(kind, `${topic} ${event} (${ref})`, filtered(event, payload));
	}
};
// js/wingbeat/follow.js
const MAX_SILENCE_MS = 35e3;
const MAX_RETRY_MS = 36e5;
function follow(url, token, onEvent, { onError = () => {} } = {}) {
	const follower = new Follower(url, token, onEvent, onError);
	const unwatch = watchPage(() => follower.suspend(), () => follower.resume(), () => {});
	follower.open();
	return () => {
		unwatch?.();
		follower.hangUp();
	};
}
var Follower = class {
	deadline = new Deadline();
	request = new AbortController();
	lastId = "";
	begun = new Set();
	retryMs = 0;
	state = new TokenState();
	suspended;
	constructor(url, token, onEvent, onError) {
		this.url = url;
		this.token = token;
		this.onEvent = onEvent;
		this.onError = onError;
	}
	open() {
		this.request = new AbortController();
		this.retryMs = 1e3 + Math.random() * 4e3;
		const { signal } = this.request;
		this.expectInput();
		this.read(signal).catch((error) => {
			if (!signal.aborted) this.fail(error);
		});
	}
	async read(signal) {
		const { lastId, state, token } = this;
		const query = new URLSearchParams(lastId ? { last_event_id: lastId } : {});
		const fresh = await (state.takeSkipCache() ? token(true) : token());
		if (!signal.aborted) state.handleFetched();
		if (fresh) query.set("token", fresh);
		query.set("_wingbeat_nonce", nonce());
		const headers = { Accept: `text/event-stream; nonce=${nonce()}` };
		const response = await fetch(`${this.url}&${query}`, {
			headers,
			signal,
			cache: "no-store"
		});
		const { status, body } = response;
		if (status === 401 || status === 403) {
			const isTemporary = (await response.json().catch(() => null))?.retry_after_ms >= 0;
			if (!state.handleRefusal(isTemporary ? "temporary" : "invalid")) throw new Error("the server asks for a later token");
		}
		if (status !== 200 || !body) throw Object.assign(new Error(`expected the status 200, got ${status}`), { status });
		state.reset();
		const reader = body.getReader();
		const parse = blockParser();
		while (!signal.aborted) {
			this.expectInput();
			const { value } = await reader.read();
			if (!value) break;
			for (const block of parse(value)) if (!signal.aborted) this.handleBlock(block);
		}
		throw new Error("the server has ended the stream");
	}
	handleBlock({ data, event, id, retry }) {
		const message = data && !event && JSON.parse(data);
		if (message) this.handleEvent(message);
		if (id) this.lastId = id;
		if (Number(retry) > 0) this.retryMs = Math.min(Number(retry), MAX_RETRY_MS);
	}
	handleEvent(message) {
		const { topic, event, payload } = message;
		if (event === "phx_close" && payload?.reason) this.state.expire();
		if (event === "phx_reply" && payload?.response?.right) this.state.expire();
		if (event === "phx_history") {
			if (!this.begun.has(topic) && !/[?&]last_event_id=[^&]/.test(this.url) && payload?.state === "recovered") payload.state = "new";
			this.begun.add(topic);
		}
		callSafely(this.onEvent, message);
	}
	expectInput() {
		const expire = () => this.fail(new Error(`expected input within ${MAX_SILENCE_MS} ms, got none`));
		this.deadline.start(MAX_SILENCE_MS, expire);
	}
	fail(error) {
		this.request.abort();
		this.openLater();
		callSafely(this.onError, error);
	}
	openLater() {
		this.deadline.start(this.state.limit(this.retryMs), () => this.open(), () => false);
	}
	hangUp() {
		this.request.abort();
		this.deadline.cancel();
	}
	suspend() {
		this.suspended ??= this.request.signal.aborted ? "delay" : "request";
		if (this.suspended === "request") this.state.handleInterruption();
		this.hangUp();
	}
	resume() {
		const { suspended } = this;
		this.suspended = void 0;
		if (suspended === "request") this.open();
		else if (suspended === "delay") this.openLater();
	}
};
function blockParser() {
	const decoder = new TextDecoder();
	let unfinished = "";
	let fields = {};
	return function* (bytes) {
		const lines = decoder.decode(bytes, { stream: true }).split("\n");
		lines[0] = unfinished + lines[0];
		unfinished = lines.pop() ?? "";
		for (const line of lines) {
			const [prefix = "", name] = /^(data|event|id|retry): ?/.exec(line) ?? [];
			if (name) fields[name] = line.slice(prefix.length);
			if (line) continue;
			yield fields;
			fields = {};
		}
	};
}
// js/wingbeat/cache.js
function cachedToken(request, { user, onLogout }) {
	if (!isId(user)) throw new TypeError(`expected a string or a safe integer as user, got ${typeof user}`);
	let requests = 0;
	let cached;
	let logout;
	return async (skipCache) => {
		if (logout) throw logout;
		if (cached && !skipCache) return cached.token;
		const number = ++requests;
		const response = await request();
		const { status } = response;
		const { token, id } = response.ok && await response.json().catch(() => {}) || {};
		if (logout) throw logout;
		if (cached && cached.number > number) return cached.token;
		if (status === 401 || isId(id) && `${id}` !== `${user}`) {
			cached = void 0;
			logout = new Error("the user has logged out");
			callSafely(onLogout);
			throw logout;
		}
		if (!isId(id) || !token || typeof token !== "string") throw new Error(`expected JSON with token and id, or the status 401, got another response with the status ${status}`);
		cached = {
			token,
			number
		};
		return token;
	};
}
function isId(id) {
	return typeof id === "string" || Number.isSafeInteger(id);
}
export { Channel, LongPoll, Presence, Push, RECONNECT_DELAYS, REJOIN_DELAYS, Serializer, SerializerV1, Socket, Timer, backoff, cachedToken, follow };
