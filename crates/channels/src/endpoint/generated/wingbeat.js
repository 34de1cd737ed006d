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
	_byEvent = new Map();
	_refs = 0;
	add(event, callback) {
		const ref = ++this._refs;
		this._byEvent.set(event, [...this._byEvent.get(event) ?? [], {
			ref,
			callback
		}]);
		return ref;
	}
	remove(event, ref) {
		const kept = this._byEvent.get(event)?.filter((entry) => ref !== void 0 && entry.ref !== ref);
		if (kept?.length) this._byEvent.set(event, kept);
		else this._byEvent.delete(event);
	}
	has(event) {
		return this._byEvent.has(event);
	}
	call(event, ...args) {
		if (this._byEvent.size === 0) return;
		const entries = this._byEvent.get(event);
		if (!entries) return;
		for (let i = 0; i < entries.length; i++) {
			const { callback } = entries[i];
			callSafely(callback, ...args);
		}
	}
};
function callSafely(callback, ...args) {
	try {
		callback(...args);
	} catch (error) {
		throwLater(error);
	}
}
function throwLater(error) {
	queueMicrotask(() => {
		throw error;
	});
}
const ignore$1 = () => {};
function table(entries) {
	const copy = Object.create(null);
	for (const key of Object.keys(entries ?? copy)) copy[key] = entries?.[key];
	return copy;
}
function metasBeyond({ metas }, others) {
	const refs = new Set(others.metas.map(({ phx_ref }) => phx_ref));
	return metas.filter(({ phx_ref }) => !refs.has(phx_ref));
}
function applyDiff(state, { joins, leaves }, onJoin = ignore$1, onLeave = ignore$1) {
	for (const [key, joined] of Object.entries(joins)) {
		const before = state[key];
		state[key] = before ? {
			...joined,
			metas: [...metasBeyond(before, joined), ...joined.metas]
		} : joined;
		callSafely(onJoin, key, before, joined);
	}
	for (const [key, gone] of Object.entries(leaves)) {
		const before = state[key];
		if (!before) continue;
		const left = {
			...before,
			metas: metasBeyond(before, gone)
		};
		if (left.metas.length > 0) state[key] = left;
		else delete state[key];
		callSafely(onLeave, key, left, gone);
	}
}
var Presence = class Presence {
	_state = table();
	_isStateShared = false;
	_unannounced;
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
		if (events.state === "presence_state" && events.diff === "presence_diff") this._startFromKeptList();
	}
	get state() {
		this._isStateShared = true;
		return this._state;
	}
	set state(state) {
		this._isStateShared = true;
		this._state = state;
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
		return Presence.list(this._state, by);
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
		applyDiff(known, {
			joins,
			leaves
		}, onJoin, onLeave);
		return known;
	}
	static syncDiff(state, diff, onJoin, onLeave) {
		const known = table(state);
		applyDiff(known, diff, onJoin, onLeave);
		return known;
	}
	static list(presences, by = (_, entry) => entry) {
		return Object.keys(presences).map((key) => by(key, presences[key]));
	}
	_startFromKeptList() {
		const { channel } = this;
		if (!channel.member || !channel.isJoined()) return;
		const joinRef = channel.joinRef();
		const { state, early = [] } = channel.member.join.presenceList.copy(joinRef) ?? {};
		this._early = early.map((diff) => [joinRef, diff]);
		if (!state) return;
		this.joinRef = joinRef;
		this._state = table(state);
		this._unannounced = state;
		Promise.resolve().then(() => this._announce());
	}
	_announce() {
		const state = this._unannounced;
		if (!state) return;
		this._unannounced = void 0;
		for (const [key, entry] of Object.entries(state)) callSafely(this._onJoin, key, void 0, entry);
		callSafely(this._onSync);
	}
	_handleState(state) {
		this._announce();
		this.joinRef = this.channel.joinRef();
		this._state = Presence.syncState(this._state, state, this._onJoin, this._onLeave);
		this._isStateShared = false;
		for (const [joinRef, diff] of this._early.splice(0)) if (joinRef === this.joinRef) this._apply(diff);
		callSafely(this._onSync);
	}
	_handleDiff(diff) {
		this._announce();
		if (this.channel.isJoining?.()) return;
		if (this.inPendingSyncState()) {
			this._early.push([this.channel.joinRef(), diff]);
			if (this._early.length > 1e3) this._early.shift();
			return;
		}
		this._apply(diff);
		callSafely(this._onSync);
	}
	_apply(diff) {
		if (this._isStateShared) this._state = table(this._state);
		this._isStateShared = false;
		const calls = [];
		const onJoin = (...args) => calls.push(() => this._onJoin(...args));
		const onLeave = (...args) => calls.push(() => this._onLeave(...args));
		applyDiff(this._state, diff, onJoin, onLeave);
		for (const call of calls) callSafely(call);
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
	id = Symbol();
	user;
	closeCode;
	_hooks = [];
	_promises;
	_handled = [];
	_deadline = new Deadline();
	constructor(channel, event, payload, timeout) {
		this.channel = channel;
		this.event = event;
		this.payload = payload;
		this.timeout = timeout;
	}
	receive(status, callback) {
		this._handled.push(status);
		return this.whenAnswered((answer) => {
			if (answer.status === status) callback(answer.response);
		});
	}
	answer() {
		this._handled.push("error", "timeout");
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
			const { member } = this.channel;
			const wait = () => {
				deadline.start(this.timeout, () => member.join.isDelayed() ? wait() : end({
					status: "timeout",
					response: {}
				}));
				deadline.unref();
			};
			if (member.stage === "closed") this.endPromises();
			else wait();
		});
	}
	resend(timeout) {
		this.restart(timeout);
		if (this.event.startsWith("phx_")) this.send();
		else this._outbox().add(this);
	}
	send() {
		this._outbox().send(this);
	}
	trigger(status, response) {
		this.settle(status, response);
	}
	start() {
		this.user = this._outbox().user;
		this.restart(this.timeout);
		return this;
	}
	isOfFormerUser() {
		return this.user !== this._outbox().user;
	}
	handles(status) {
		return this._handled.includes(status);
	}
	isAwaited() {
		return this._hooks.length > 0 || this._handled.length > 0;
	}
	reset() {
		this.received = null;
	}
	whenAnswered(hook) {
		if (this.received) callSafely(hook, this.received);
		this._hooks.push(hook);
		return this;
	}
	restart(timeout) {
		this.cancel();
		this.received = null;
		this.ref = null;
		this.changeTimeout(timeout);
	}
	changeTimeout(timeout) {
		this.timeout = timeout;
		const expectsMessage = () => this.ref !== null || this.event === "phx_join";
		this._deadline.start(timeout, () => this.settle("timeout", {}), expectsMessage);
	}
	cancel() {
		this._deadline.cancel();
		this._outbox().forget(this);
	}
	giveUp(closeCode) {
		this.closeCode = closeCode;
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
		const answer = {
			status,
			response
		};
		this.received = answer;
		this.endPromises(answer);
		for (const hook of this._hooks) callSafely(hook, answer);
		this._outbox().handleSettled();
	}
	_outbox() {
		return this.channel.member.join.outbox;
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
function copyOf(value) {
	if (typeof value !== "object" || value === null) return value;
	if (Array.isArray(value)) return value.map(copyOf);
	if (classOf(value) === "ArrayBuffer") return value.slice(0);
	if (!!Object.getPrototypeOf(Object.getPrototypeOf(value) ?? Object.prototype)) return value;
	const copy = { ...value };
	for (const key of Object.keys(copy)) if (typeof copy[key] === "object") copy[key] = copyOf(copy[key]);
	return copy;
}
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
function messageOf(items) {
	if (!Array.isArray(items)) throw new TypeError(`expected a message as an array, found ${classOf(items)}`);
	const { 0: join_ref = null, 1: ref = null, 2: topic, 3: event, 4: payload } = items;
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
// js/wingbeat/page.js
const isHidden = () => globalThis.document?.visibilityState === "hidden";
function watchPage({ leave, see, hide, goOnline }) {
	if (!globalThis.document) return;
	const look = () => isHidden() ? hide?.() : see();
	const listeners = [
		[
			document,
			"visibilitychange",
			look
		],
		[
			document,
			"resume",
			look
		],
		[
			window,
			"pagehide",
			leave
		],
		[
			window,
			"pageshow",
			see
		],
		[
			window,
			"online",
			() => goOnline?.()
		]
	];
	for (const [target, event, listener] of listeners) target.addEventListener(event, listener);
	return () => {
		for (const [target, event, listener] of listeners) target.removeEventListener(event, listener);
	};
}
function inNextTask(callback) {
	if (!isHidden() || !globalThis.MessageChannel) {
		setTimeout(callback, 0);
		return;
	}
	const { port1, port2 } = new MessageChannel();
	port1.onmessage = () => {
		port1.close();
		callback();
	};
	port2.postMessage(null);
}
// js/wingbeat/connection/request.js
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
// js/wingbeat/connection/transport.js
const BEARER = "base64url.bearer.phx.";
// js/wingbeat/connection/longpoll.js
const MAX_BATCH_LINES = 100;
const SAFE_BATCH_LENGTH = 131072;
const BATCH_MS = 5e3;
const USUAL_BODY_LIMIT = 8e6;
const STANDALONE_MESSAGE_LIMIT = 262144;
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
	onsession;
	_address;
	_retryAfterMs = 0;
	_headers = {};
	_token = null;
	_hidesToken = false;
	_cursor = 0;
	_repeats = false;
	_posts = 0;
	_lines = [];
	_received = [];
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
		inNextTask(() => this._poll());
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
		if (this._lines.length === 1) inNextTask(() => this._flush());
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
			this._hidesToken = cursor !== void 0 && "X-Phoenix-AuthToken" in this._headers;
			this.readyState = 1;
			callSafely(() => this.onopen?.({}));
		} else {
			this._cursor = cursor;
			this._repeats = cursor !== void 0;
			this.onsession?.(true);
		}
		for (const message of messages ?? []) {
			this._received.push({
				message,
				marksBytes: binary
			});
			inNextTask(() => this._deliverNext());
		}
	}
	_deliverNext() {
		const { message, marksBytes } = this._received.shift();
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
			const bytes = new Blob([body]).size;
			if (status === 408 && lines.length === 1 && bytes > STANDALONE_MESSAGE_LIMIT || !status && bytes > USUAL_BODY_LIMIT) this._fail(status, 1009, "message too big");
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
		if (this._hidesToken) headers["X-Phoenix-LongPoll-Token"] = String(this._token);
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
		return withParam(address, `${this._hidesToken ? `_wingbeat_nonce=${nonce()}` : `token=${encodeURIComponent(this._token)}`}${cursor}`);
	}
	_fail(status, code = 1011, reason = "internal server error") {
		if (this.readyState > 1) return;
		this.readyState = 2;
		this._lines = [];
		this._posting?.abort();
		if (status === 410) this.onsession?.(false);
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
// js/wingbeat/join/cursor.js
const NONE = "none";
var Cursor = class {
	isUnconfirmed = false;
	_option;
	_at;
	_self;
	_request;
	_replay;
	_behind;
	get history() {
		if (this._option === false || !this._at) return this._option;
		return this._ownRequest();
	}
	set history(option) {
		this._option = option;
		this._at = Object(option).at;
		this._self = Object(option).self;
	}
	isOptedOut() {
		return this._option === false;
	}
	position() {
		return this._at === NONE ? void 0 : this._at;
	}
	isBehind() {
		return this._behind !== void 0;
	}
	wantsBacklog() {
		return Boolean(this.position()) || this._last() > 0;
	}
	isReplaying() {
		return this._replay !== void 0;
	}
	isFiltering() {
		const replay = this._replay;
		return this.isBehind() || replay !== void 0 && (replay.keeps < replay.left || replay.after !== void 0);
	}
	request() {
		if (this._behind === "gap") return { last: this._last() };
		return this._option || this._at ? this._ownRequest() : void 0;
	}
	isServedBy(request) {
		if (this.position()) return request?.at === this._at;
		if (this._last() > 0) return !isPosition(request?.at) && (request?.last ?? 0) >= this._last();
		return !this._option || request !== void 0;
	}
	handleRequest(request) {
		const isOwnPosition = request?.at === this._at;
		const endsGap = this._behind === "gap" && !isPosition(request?.at) && (request?.last ?? 0) >= this._last();
		this._request = {
			isOwnPosition,
			isOwn: isOwnPosition && (request?.last ?? 0) === this._last(),
			endsGap
		};
	}
	handleJoined(kind) {
		if (this._request) this._request.kind = kind;
	}
	handleInterruption() {
		this._replay = void 0;
		if (this._behind === "replay") this._behind = void 0;
		if (this.isOptedOut()) this._at = void 0;
	}
	handleState(answer) {
		const request = this._request;
		if (!request?.kind) {
			if (request) request.isOwnPosition = false;
			return answer.state === "gap" ? this._handleGap(answer) : this._startAt(answer, answer.state, 1e400);
		}
		this._request = void 0;
		if (this._behind === "gap") return request.endsGap ? this._startAt(answer, "gap", this._last()) : void 0;
		if (request.kind === "repeated" || request.kind === "handover") return this._continue(answer, request.kind === "handover", request.isOwnPosition);
		const hasMissed = this._at !== void 0 || request.kind === "rejoin" && answer.kept !== false;
		if (answer.state === "recovered" && request.isOwnPosition) return this._startAt(answer, "recovered", 1e400);
		if (answer.state === "recovered" && this.position()) return this._resume(answer, false) ?? answer;
		return this._startAt(answer, hasMissed ? "gap" : "new", request.isOwn ? 1e400 : this._last());
	}
	advance(position, isJoined) {
		if (!isJoined || this.isBehind()) return false;
		this.isUnconfirmed = false;
		if (!this._at && !this._option) return true;
		const replay = this._replay;
		if (!replay) {
			this._at = position;
			return true;
		}
		replay.left -= 1;
		if (replay.left === 0) this._replay = void 0;
		if (replay.after && !isAfter(position, replay.after)) return false;
		this._at = position;
		return replay.left < replay.keeps;
	}
	handleHeartbeat(at) {
		if (!this.position() || this._request || this.isBehind()) return;
		this._at = at;
		this._replay = void 0;
		this.isUnconfirmed = false;
	}
	_continue(answer, isHandover, isOwnPosition) {
		const position = this.position();
		if (!position) {
			this._startAt(answer, answer.state, 0);
			return;
		}
		const hasAll = isHandover && !this.isBehind() && !this._replay;
		if (!hasAll && isOwnPosition && answer.state === "gap") return this._startAt(answer, "gap", this._last());
		if (hasAll || !isAfter(answer.at, position)) return this._resume(answer, hasAll);
		this._behind = "replay";
	}
	_resume(answer, hasAll) {
		if (this.isUnconfirmed && !hasAll && answer.at !== this._at) return this._handleGap(answer);
		const { self, missed = 0 } = answer;
		this.isUnconfirmed = !hasAll && mayBeAhead(answer);
		this._self = self ?? this._self;
		this._behind = void 0;
		this._replay = missed > 0 ? {
			left: missed,
			keeps: missed,
			after: this._at
		} : void 0;
	}
	_handleGap(answer) {
		if (this._last() === 0 || !this.position()) return this._startAt(answer, "gap", 0);
		this._behind = "gap";
		return {
			...answer,
			state: "gap"
		};
	}
	_startAt(answer, state, keeps) {
		const { at, self, missed = 0 } = answer;
		this._at = at === NONE && !this._option ? void 0 : at;
		this.isUnconfirmed = mayBeAhead(answer);
		this._self = self ?? this._self;
		this._behind = void 0;
		this._replay = missed > 0 ? {
			left: missed,
			keeps
		} : void 0;
		return missed > keeps ? {
			...answer,
			state,
			missed: keeps
		} : {
			...answer,
			state
		};
	}
	_ownRequest() {
		const option = typeof this._option === "object" ? this._option : void 0;
		return this._at ? {
			...option,
			at: this._at,
			self: this._self
		} : { ...option };
	}
	_last() {
		return Object(this._option).last ?? 0;
	}
};
function widestRequest(cursors) {
	let widest;
	let last = 0;
	for (const cursor of cursors) {
		const request = cursor.request();
		if (!request) continue;
		last = Math.max(last, request.last ?? 0);
		const isEarlier = isPosition(request.at) && (!isPosition(widest?.at) || isAfter(widest.at, request.at));
		if (!widest || isEarlier) widest = request;
	}
	return last > 0 ? {
		...widest,
		last
	} : widest;
}
function mayBeAhead({ state, missed }) {
	return state === "recovered" && !missed;
}
function isPosition(at) {
	return at !== void 0 && at !== NONE;
}
function isAfter(a, b) {
	const [, offsetOfA, indexOfA] = a.split(".");
	const [, offsetOfB, indexOfB] = b.split(".");
	if (offsetOfA === offsetOfB) return Number(indexOfA) > Number(indexOfB);
	return Number(offsetOfA) > Number(offsetOfB);
}
// js/wingbeat/join/member.js
var JoinPush = class extends Push {
	constructor(member) {
		super(member.channel, "phx_join", {}, member.channel.timeout);
		this._member = member;
	}
	receive(status, callback) {
		if (Object(callback)[Symbol.toStringTag] !== "AsyncFunction") return super.receive(status, callback);
		return super.receive(status, (response) => {
			const { announcer } = this._member.join.members;
			announcer.handleAsyncCallback(callback(response));
		});
	}
	resend(timeout) {
		this.channel.timeout = timeout;
		this.send();
	}
	send() {
		this._member.join.rejoin();
	}
	cancel() {}
	trigger(status, response) {
		this._member.join.settle(status, response);
	}
};
var Member = class {
	id = Symbol();
	cursor = new Cursor();
	_stage = "unused";
	_hasJoined = false;
	_hasWarned = false;
	opensChannels;
	depth = 0;
	hasOwnToken = false;
	_binary;
	constructor(channel, join) {
		this.channel = channel;
		this.join = join;
		this.joinPush = new JoinPush(this);
	}
	get stage() {
		return this._stage;
	}
	get state() {
		const { state } = this.join;
		if (this._stage === "closed") return "closed";
		return state === "joined" && (this._stage === "late" || this._stage === "next") ? "joining" : state;
	}
	hasJoined() {
		return this._hasJoined;
	}
	needsJoin() {
		return this._stage === "late" || this.cursor.isBehind();
	}
	moveTo(join) {
		this.join = join;
		this._stage = "late";
	}
	handleRestart() {
		if (this._stage === "closed") return;
		this._stage = "joining";
		this._binary = void 0;
		this.cursor.handleInterruption();
	}
	handleRequest(request, isRepeated) {
		if (!this._hasJoined && !this.cursor.isServedBy(request)) {
			this._stage = "late";
			return;
		}
		if (this._stage !== "joined") this._stage = isRepeated ? "next" : "joining";
		this.cursor.handleRequest(request);
	}
	handleAttachment(request) {
		this._stage = "next";
		this.cursor.handleRequest(request);
	}
	admit(isHandover) {
		if (this._stage === "late") return void 0;
		let kind = this._hasJoined ? "rejoin" : "first";
		if (this._stage === "joined") kind = isHandover ? "handover" : "repeated";
		this._stage = "joined";
		this._hasJoined = true;
		this.cursor.handleJoined(kind);
		return kind;
	}
	announce(kind, response) {
		if (this._stage !== "joined") return;
		const mustLoad = kind !== "handover" && (!this.cursor.position() || this.cursor.isOptedOut());
		this._settle({
			status: "ok",
			response
		});
		if (this.state !== "joined") return;
		if (mustLoad) this.channel.requestLoad(kind === "first" ? "join" : "rejoin");
		else this.channel.resumeLoads();
	}
	handleFailure(answer, socket) {
		if (this._stage === "closed") return;
		this._settle(answer);
		Promise.resolve().then(() => this._warnOfFailure(answer, socket.intent()));
	}
	close() {
		this._stage = "closed";
		this.joinPush.endPromises();
		this.channel.socket.remove(this.channel);
		if (this.join.state === "closed") this.join.outbox.close();
	}
	handleMessage(message) {
		const { join_ref, ref, topic, event, payload } = message;
		const stage = this._stage;
		if (stage === "closed" || !this.channel.isMember(topic, event, payload, join_ref)) return;
		if (event.startsWith("phx_")) return this._handleControl(message);
		if (stage === "late" || stage === "next" || this.join.state === "leaving") return;
		if (ref) {
			if (!this.cursor.advance(ref, this.state === "joined")) return;
		} else if (!join_ref && this.cursor.isFiltering() && bytesOf(payload)) {
			this._binary = message;
			return;
		}
		this.channel.trigger(event, payload, ref, join_ref);
	}
	_handleControl(message) {
		if (this.state === "closed") return;
		if (message.event !== "phx_history") this._deliver(message);
		else if (this.state !== "joined") return;
		else if (message.payload?.state) this._handleHistoryState(message);
		else this._handlePosition(message);
	}
	_handleHistoryState(message) {
		const hadPosition = Boolean(this.cursor.position());
		const payload = this.cursor.handleState(message.payload);
		if (this.cursor.isBehind()) {
			this.join.members.handleLag(this);
			this.join.handleProgress();
		}
		if (!payload || this.cursor.isOptedOut()) return;
		this._deliver({
			...message,
			payload
		});
		if (payload.state !== "gap" || this.state !== "joined" || this.cursor.isBehind()) return;
		if (hadPosition) this.channel.requestLoad("gap");
		if (hadPosition || payload.kept !== false) this.join.members.warnOfGap(this);
	}
	_handlePosition(message) {
		const binary = this._binary;
		this._binary = void 0;
		if (!message.payload?.at || !this.cursor.advance(message.payload.at, true)) return;
		if (binary) this._deliver(binary);
		if (!this.cursor.isOptedOut()) this._deliver(message);
	}
	_deliver({ join_ref, ref, event, payload }) {
		this.channel.trigger(event, payload, ref, join_ref);
	}
	_settle({ status, response }) {
		this.joinPush.reset();
		this.joinPush.settle(status, response);
	}
	_warnOfFailure({ status, response }, intent) {
		const isSocketStarted = intent === "started";
		const isHandled = this.joinPush.handles("timeout") || this.joinPush.handles("error") && isSocketStarted;
		if (this._hasWarned || isHandled || this.state !== "errored" || intent === "stopped") return;
		this._hasWarned = true;
		const hint = isSocketStarted ? `use join().receive("${status}", ..)` : "call socket.connect()";
		console.warn("wingbeat:", `the join of "${this.channel.topic}" has ended with "${status}": ${hint}`, response);
	}
};
// js/wingbeat/status.js
function statusOf(error) {
	return [
		error?.status,
		error?.statusCode,
		error?.response?.status
	].find((status) => Number.isInteger(status) && status >= 300 && status < 600);
}
function isTemporaryStatus(status) {
	return status >= 500 || status === 408 || status === 429;
}
// js/wingbeat/loader.js
const FIRST_RETRY_MS = 1e3;
const MAX_RETRY_MS$1 = 3e4;
var Loader = class {
	_call;
	_timer;
	_failures = 0;
	constructor(name, retry) {
		this._name = name;
		this._retry = retry;
	}
	isRunning() {
		return this._call !== void 0;
	}
	async run(load, resetsDelay = true) {
		this.cancel();
		const call = new AbortController();
		this._call = call;
		try {
			await load(call.signal);
			if (!call.signal.aborted && resetsDelay) this._failures = 0;
		} catch (error) {
			if (!call.signal.aborted) this._handleError(error);
		}
		if (!call.signal.aborted) this._call = void 0;
	}
	retryLater() {
		clearTimeout(this._timer);
		const delay = Math.min(FIRST_RETRY_MS * 2 ** this._failures, MAX_RETRY_MS$1) * (1 - Math.random() / 2);
		this._failures += 1;
		this._timer = setTimeout(() => this._retry(), delay);
	}
	cancel() {
		const call = this._call;
		this._call = void 0;
		clearTimeout(this._timer);
		call?.abort();
	}
	_handleError(error) {
		const status = statusOf(error) ?? 0;
		const isFinal = status >= 400 && !isTemporaryStatus(status);
		console.error("wingbeat:", `${this._name} has failed, and ${isFinal ? "won't be retried" : "will run again"}`, error);
		if (!isFinal) this.retryLater();
	}
};
// js/wingbeat/load.js
var Load = class {
	_reason = "join";
	_stage = "ready";
	constructor(channel, callback) {
		this._callback = callback;
		this._loader = new Loader(`the onLoad callback of "${channel.topic}"`, () => {
			if (channel.member.join.isSocketStopped()) this._stage = "postponed";
			else this.start(this._reason);
		});
	}
	start(reason) {
		if (this._stage === "stopped") return;
		this._stage = "ready";
		this._reason = reason;
		this._loader.run((signal) => {
			try {
				return this._callback(reason, signal);
			} catch (error) {
				return throwLater(error);
			}
		});
	}
	resume() {
		if (this._stage === "postponed") this.start(this._reason);
	}
	stop() {
		this._stage = "stopped";
		this._loader.cancel();
	}
};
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
function identityOf(payload) {
	const bytes = bytesOf(payload);
	if (bytes) return `bytes ${bytes}`;
	const value = JSON.parse(JSON.stringify(payload ?? {}));
	if (isRecord(value)) delete value.token;
	const sortKeys = (_, part) => isRecord(part) ? Object.fromEntries(Object.entries(part).sort(([a], [b]) => a < b ? -1 : 1)) : part;
	return JSON.stringify(value, sortKeys);
}
function isRecord(value) {
	return typeof value === "object" && value !== null && !Array.isArray(value);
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
// js/wingbeat/channel.js
var Channel = class Channel {
	wasReplaced = false;
	member;
	_callbacks = new Callbacks();
	_answers = new Map();
	_loads = new Map();
	constructor(topic, params, socket) {
		this.topic = topic;
		this.params = callable(params ?? {});
		this.socket = socket;
		this.timeout = socket.timeout;
		const join = socket.joins.create(topic);
		this.member = new Member(this, join);
		join.members.add(this.member, true);
	}
	get state() {
		return this.member.state;
	}
	set state(state) {
		this.member.join.state = state;
	}
	get history() {
		return this.member.cursor.history;
	}
	set history(history) {
		this.member.cursor.history = history;
	}
	join(timeout = this.timeout) {
		const { member } = this;
		if (member.stage !== "unused") throw new Error("tried to join multiple times: a channel is joined once; make another");
		this.timeout = timeout;
		member.joinPush.timeout = timeout;
		member.join.rejoin();
		return member.joinPush;
	}
	leave(timeout = this.timeout) {
		const leave = this.member.join.leave(this.member, timeout);
		this._stopLoads();
		return leave;
	}
	push(event, ...[payload = {}, timeout = this.timeout]) {
		if (this.member.stage === "unused") throw new Error(`tried to push '${event}' to '${this.topic}' before joining: push after channel.join()`);
		const push = new Push(this, event, payload, timeout).start();
		this.member.join.outbox.add(push);
		return push;
	}
	setPresence(state) {
		const { id, join, stage } = this.member;
		if (stage !== "closed") join.presence.set(id, state);
	}
	on(event, callback) {
		return this._callbacks.add(event, callback);
	}
	off(event, ref) {
		this._callbacks.remove(event, ref);
		if (event === "phx_load") this._stopLoads(ref);
	}
	answer(event, handler) {
		this._answers.set(event, handler);
	}
	onLoad(callback) {
		const load = new Load(this, callback);
		const ref = this._callbacks.add("phx_load", (reason) => load.start(reason));
		this._loads.set(ref, load);
		return ref;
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
		if (event === "phx_error" || event === "phx_close") return this._handleEnd(event, payload, ref, joinRef);
		const seen = this._intercept(event, payload, ref, joinRef);
		if (event === "phx_reply") this.member.join.handleReply(ref, seen);
		if (event === "phx_ask" && seen?.id && this.isJoined() && this._takeQuestion(seen)) return;
		this._callbacks.call(event, seen, ref, joinRef || this.joinRef());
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
		return this.member.join.ref;
	}
	listensTo(event) {
		return this._callbacks.has(event);
	}
	reads(event) {
		return this.listensTo(event) || this.onMessage !== Channel.prototype.onMessage;
	}
	answers(event) {
		return Boolean(this._answers.get(event));
	}
	requestLoad(reason) {
		this._callbacks.call("phx_load", reason);
	}
	resumeLoads() {
		for (const load of this._loads.values()) load.resume();
	}
	_stopLoads(ref) {
		for (const [key, load] of this._loads) {
			if (ref !== void 0 && key !== ref) continue;
			this._loads.delete(key);
			load.stop();
		}
	}
	_intercept(event, payload, ref, joinRef) {
		const changed = this.onMessage(event, payload, ref, joinRef);
		if (payload && !changed) throw new Error("onMessage must return the payload");
		return changed;
	}
	_handleEnd(event, payload, ref, joinRef) {
		const { member } = this;
		const { join } = member;
		if (event === "phx_error" && this.isLeaving()) return join.finishLeave();
		let seen = payload;
		callSafely(() => {
			seen = this._intercept(event, payload, ref, joinRef);
		});
		if (event === "phx_close") member.close();
		else if (member.stage !== "closed") join.handleError();
		if (event === "phx_close") this._stopLoads();
		this._callbacks.call(event, seen, ref, joinRef || this.joinRef());
		if (event === "phx_close") join.handleChannelClosed();
	}
	_takeQuestion({ id, event, payload }) {
		const { questions } = this.member.join;
		const handler = this._answers.get(event);
		if (handler) questions.answer(this, id, () => handler(payload));
		else if (!this.listensTo("phx_ask")) questions.answer(this, id, () => {
			throw new Error("no handler");
		});
		return Boolean(handler);
	}
};
// js/wingbeat/connection/fallback.js
const KEY = "phx:fallback:LongPoll";
var Fallback = class {
	_active;
	_onTrial = false;
	_proven = false;
	_isServerUp = false;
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
	takeRetry() {
		if (!this._active || !this._proven || this._isServerUp) return false;
		this._isServerUp = true;
		this._active = false;
		return true;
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
		this._isServerUp = false;
		this._memory("removeItem");
		this.cancel();
	}
	handleClose() {
		const hasFailedTrial = this._onTrial;
		this.cancel();
		if (this._active && !this._opened) this._memory("removeItem");
		const keepsPolling = this._active && this._opened && !this._proven;
		this._active = hasFailedTrial || keepsPolling;
		if (!hasFailedTrial) this._isServerUp = false;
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
// js/wingbeat/connection/login.js
const REFUSAL = "wingbeat.refusal";
var Login = class {
	mayOpenToRefuse = false;
	_asksInUrl = false;
	_hasAsked = false;
	dial(transport, url, credentials, { canRenew, hasAuthToken }) {
		const token = credentials.authToken;
		const params = Object(credentials.params);
		if (transport !== LongPoll) this._hasAsked = this._asksInUrl;
		this.mayOpenToRefuse = false;
		if (token) return new transport(url, [
			"phoenix",
			BEARER + encodeToken(token),
			REFUSAL
		]);
		const mayGetToken = canRenew && (hasAuthToken || "token" in params || !Object.keys(params).length);
		const asks = this._asksInUrl && transport !== LongPoll && (params.token || mayGetToken);
		this.mayOpenToRefuse = Boolean(asks);
		return new transport(asks ? `${url}&_wingbeat_refusal=1` : url, void 0);
	}
	handleClose(code, hasOpened) {
		this._asksInUrl = code === 3003 || code === 1001 || !hasOpened && !this._hasAsked;
		return code === 3003 || code === 4401 || code === 4403 || code === 1008 && !hasOpened;
	}
};
// js/wingbeat/connection/outage.js
const REQUEST_TIMEOUT_MS = 2e3;
const MAX_PAUSE_MS$1 = 18e4;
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
		return this._address && this._address === addressOf(url) && Date.now() - this._triedAt < MAX_PAUSE_MS$1 ? this._isDown() : false;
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
// js/wingbeat/connection/stickiness.js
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
// js/wingbeat/connection/connector.js
const CLOSE_TIMEOUT_MS = 2e3;
const ignore = () => {};
var Connector = class {
	_wanted = false;
	_attempt = 0;
	_detachments = 0;
	needsParams = false;
	_isDown = false;
	params;
	_deadline = new Deadline();
	_unwatch;
	_hasOpened = false;
	_login = new Login();
	_outage = new Outage();
	_stickiness = new Stickiness();
	constructor(socket, options, context) {
		this._socket = socket;
		this._context = context;
		this._transport = socket.transport;
		this._stopCode = options.reconnectAfterNormalClose === false ? 1e3 : void 0;
		this._fallback = new Fallback(socket, options.sessionStorage, () => this.abandon());
		const delayOf = (tries) => context.token.limit(socket.reconnectAfterMs(tries));
		this._timer = new Timer(() => {
			if (this._isVisible()) this._open();
		}, delayOf);
	}
	start() {
		const { endPoint } = this._socket;
		if (endPoint.startsWith("/") && !globalThis.location) {
			this._context.report("connection_error", new Error(`expected a complete URL outside of a page, found ${endPoint}`));
			return;
		}
		this._wanted = true;
		this._unwatch?.();
		this._unwatch = watchPage({
			leave: () => {
				if (!this._timer.isWaiting()) this._hangUp();
			},
			see: () => this._handleVisible(),
			hide: () => this._context.heartbeat.reportHidden(),
			goOnline: () => this._handleOnline()
		});
		this._connect();
	}
	stop(code, reason) {
		this._wanted = false;
		this._context.token.handleEnd(!this._socket.isConnected());
		this._unwatch?.();
		this._hangUp(code, reason);
	}
	replaceTransport(transport) {
		this._transport = transport;
		this._socket.transport = transport;
		this._fallback.reset();
		this._isDown = true;
		this._hangUp();
		this._connect();
	}
	intent() {
		if (this._wanted) return "started";
		return this._attempt > 0 ? "stopped" : "unused";
	}
	watchAttempt() {
		const attempt = this._attempt;
		return () => attempt === this._attempt;
	}
	isLive() {
		return this.needsParams || this._socket.conn?.readyState <= 1;
	}
	_isVisible() {
		return this._socket.reconnectWhenHidden || !isHidden();
	}
	_handleOnline() {
		this._context.heartbeat.probe();
		this._handleVisible();
	}
	_handleVisible() {
		this._context.heartbeat.handleVisible();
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
		this._context.token.fetch((credentials) => {
			this.params = credentials.params;
			const url = this._socket.endPointURL();
			const proceed = (isDown) => {
				if (attempt !== this._attempt) return;
				if (isDown) this._skipHandshake();
				else this._dial(url, credentials);
			};
			whenGiven(() => !this._fallback.isActive() && this._outage.lasts(url), proceed, fail);
		}, fail);
	}
	_redial() {
		this._detach()?.close();
		this._open();
	}
	_skipHandshake() {
		this._fail(new Error("the server is still unavailable"));
		this._context.handleClose({
			code: 1006,
			reason: "",
			wasClean: false
		});
	}
	_dial(url, credentials) {
		const { token } = this._context;
		const transport = this._fallback.choose(this._transport);
		const source = {
			canRenew: token.canRenew(),
			hasAuthToken: Boolean(this._socket.authToken)
		};
		this._socket.transport = transport;
		token.handleDial(credentials);
		const conn = this._login.dial(transport, url, credentials, source);
		if (this._socket.transport === globalThis.WebSocket) this._outage.handleDial(url);
		this._hasOpened = false;
		conn.binaryType = this._socket.binaryType;
		conn.timeout = this._socket.longpollerTimeout;
		conn.onopen = () => {
			if (conn.protocol === "wingbeat.refusal") return;
			if (this._fallback.takeRetry()) this._redial();
			else this._handleOpen();
		};
		conn.onerror = (event) => {
			if (!(this._hasOpened || conn.readyState === 1)) this._deadline.start(0, () => this.abandon());
			this._handleError(event);
		};
		const detachments = this._detachments;
		const handleDecoded = (message) => {
			if (detachments === this._detachments) this._context.handleMessage(message);
		};
		conn.onmessage = (event) => {
			this._fallback.handleFrame();
			this._context.handleFrame(event.data, handleDecoded);
		};
		conn.onprogress = () => this._context.heartbeat.handleFrame();
		conn.onclose = (event) => this._handleClose(event);
		if (conn instanceof LongPoll) {
			conn.withCredentials = this._socket.withCredentials;
			conn.onsession = (isFound) => this._stickiness.handleSession(isFound);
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
		this._timer.handleSuccess();
		if (!this._socket.conn?.skipHeartbeat) this._context.heartbeat.start();
		this._outage.handleOpen();
		this._fallback.handleOpen();
		this._context.token.handleOpen(this._login.mayOpenToRefuse);
		this._context.handleOpen();
		this._context.heartbeat.reportHidden();
	}
	_handleError(cause) {
		const attempt = this._attempt;
		this._context.report("connection_error", cause);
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
		this._context.heartbeat.stop();
		this._detach();
		if (this._stopCode && closed?.code === this._stopCode) this._wanted = false;
		const retryAfterMs = /^retry_after_ms=(\d+)/.exec(closed?.reason)?.[1];
		const isRefusal = this._login.handleClose(closed?.code, this._hasOpened);
		const isFinal = isRefusal && this._context.token.handleRefusal(retryAfterMs ? "temporary" : "invalid", closed.reason);
		if (this._hasOpened && !isRefusal) this._context.token.handleEnd(false);
		const hasAnswered = retryAfterMs || isRefusal && !this._fallback.isActive();
		let fallsBack = false;
		if (this._wanted && !hasAnswered) fallsBack = this._fallback.handleClose();
		else this._fallback.cancel();
		if (this._wanted) this._timer.scheduleTimeout(retryAfterMs);
		const unanswered = this._context.joins.unanswered();
		this._down(reason);
		for (const push of unanswered) push.giveUp(closed?.code);
		this._context.token.handleClosed();
		this._reportClose(closed, isFinal);
		if (fallsBack && attempt === this._attempt) this._open();
	}
	_reportClose(closed, isFinal) {
		const { report, handleClose } = this._context;
		if (isFinal) report("token_refused", { reason: closed.reason });
		if (closed?.code !== 3003) handleClose(closed);
		else if (isFinal) handleClose({
			code: 4403,
			reason: closed.reason,
			wasClean: true
		});
		else {
			report("connection_error", new Error(closed.reason));
			handleClose({
				code: 1006,
				reason: "",
				wasClean: false
			});
		}
	}
	_down(reason) {
		const attempt = this._attempt;
		const affected = this._context.joins.all().filter((join) => join.ref || !this._isDown && join.state !== "closed");
		this._isDown = !this._socket.isConnected();
		for (const join of affected) if (join.ref || attempt === this._attempt) join.handleDown({
			source: "transport",
			reason
		});
		this._context.handleDown();
	}
	_hangUp(code, reason) {
		const { conn } = this._socket;
		const attempt = ++this._attempt;
		this.needsParams = false;
		this._timer.reset();
		this._fallback.cancel();
		this._context.heartbeat.stop();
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
		if (conn) Object.assign(conn, {
			onopen: ignore,
			onerror: ignore,
			onmessage: ignore,
			onclose: ignore
		});
		this._socket.conn = null;
		this._detachments += 1;
		return conn;
	}
};
// js/wingbeat/connection/heartbeat.js
const MIN_PROBE_MS = 3e3;
const BYTES_PER_MS = 2;
var Heartbeat = class {
	_deadline = new Deadline();
	_ref;
	_hasHeard = false;
	_queued = 0;
	_heardAt = 0;
	_output = 0;
	_unconfirmed = new Map();
	_oldest = this._unconfirmed.keys();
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
	reportHidden() {
		if (isHidden() && this._socket.isConnected() && !this._polls()) this._send(this._socket.makeRef());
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
		this.ask({}, () => callback(Date.now() - since));
	}
	ask(fields, callback) {
		const ref = this._socket.makeRef();
		this._pings.set(ref, callback);
		this._send(ref, fields);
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
		if (this._ref) this._heardAt = Date.now();
		if (this._probeEndsAt === 1e400) return;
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
		for (const earlier of this._oldest) {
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
	_send(ref, fields = {}) {
		const payload = isHidden() ? {
			...fields,
			hidden: true
		} : fields;
		this._socket.push({
			join_ref: null,
			ref,
			topic: "phoenix",
			event: "heartbeat",
			payload
		});
	}
};
// js/wingbeat/token/refusal.js
function refusalKind(response) {
	if (response?.other_user === true) return "other user";
	const stale = response?.stale;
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
// js/wingbeat/token/token_state.js
const DOUBT_MS = 4e3;
const FRESH_FOR_MS = 3e4;
const BASE_PAUSE_MS = 1e3;
const MAX_PAUSE_MS = 3e5;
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
		return left > 0 && left <= MAX_PAUSE_MS ? left : 0;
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
		backoff.until = now + Math.min((now - backoff.since) / 8, MAX_PAUSE_MS);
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
		const cap = kind === "invalid" ? MAX_INVALID_PAUSE_MS : MAX_PAUSE_MS;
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
// js/wingbeat/token/join_token.js
var JoinToken = class {
	_state = new TokenState();
	_accepted;
	_held;
	_isFetched = false;
	_socketRound;
	constructor(join, context) {
		this._join = join;
		this._context = context;
		const retry = () => {
			this._state.outdate();
			this._renew(false);
		};
		this._retryTimer = new Timer(retry, (tries) => this.retryDelay(tries));
	}
	isWaiting() {
		return this._held !== void 0;
	}
	retryDelay(tries) {
		const { socket, token } = this._context;
		const pause = this._isFetched ? this._state.pauseLeft() * (1 + Math.random() / 4) : 0;
		return token.limit(this._state.limit(socket.rejoinAfterMs(tries) + pause));
	}
	fetch(isCurrent, then, fail, params = this._join.params) {
		this._socketRound ??= this._context.token.round;
		const handlePayload = (payload) => {
			if (!isCurrent()) return;
			this._state.handleFetched();
			then(payload);
		};
		const handleError = (error) => {
			if (!isCurrent()) return;
			this._state.handleFailure();
			fail(error);
		};
		this._isFetched = whenGiven(params, handlePayload, handleError, this._state.takeSkipCache());
	}
	handleDemand() {
		this._state.expire();
	}
	handleRevocation() {
		this._state.outdate();
	}
	handleLatecomer() {
		this._socketRound = this._context.token.round;
	}
	handleConnectionLoss() {
		this._state.handleInterruption();
	}
	handleEnd() {
		this._retryTimer.reset();
	}
	handleExpiring(expiresInMs) {
		if (expiresInMs === 0 && !this._accepted) return this._context.token.handleRevocation();
		if (expiresInMs < 2e4) this._state.expire();
		this._renew(true);
	}
	handleJoinReply({ status, response }, sentToken) {
		const socketToken = this._context.token;
		const isUntried = socketToken.round === this._socketRound;
		const wasSocketRenewed = socketToken.wasRenewedSince(this._socketRound ?? 0);
		const kind = status === "error" ? refusalKind(response) : "other";
		if (status === "ok") this._handleAccepted(sentToken);
		else this._handleRefused(kind);
		if (this._mayRenewalHelp(kind, isUntried, wasSocketRenewed) && socketToken.handleMissingRight(isUntried)) {
			this._held = {
				ref: this._join.ref,
				response
			};
			socketToken.renew();
			return;
		}
		this._join.settle(status, response);
		if (wasSocketRenewed && this._state.phase === "stale") this._renew(false);
	}
	handleSocketRenewal(isRenewed, endsPause) {
		const join = this._join;
		const held = this._held;
		this._held = void 0;
		const needsFreshToken = this._state.phase === "stale" || this._state.backoff;
		if (held && join.state === "joining" && held.ref === join.ref) {
			if (isRenewed) join.rejoin();
			else join.settle("error", held.response);
		} else if (isRenewed && endsPause && needsFreshToken) {
			if (join.state === "errored") join.rejoin();
			else this._renew(false);
		}
	}
	_renew(isAsked) {
		const { socket, token: socketToken, report } = this._context;
		const join = this._join;
		const { generation } = join;
		const isCurrent = () => join.canPush() && generation === join.generation;
		if (!isCurrent() || !isFunction(join.params)) return;
		if (!isAsked && !socketToken.renewsChannels()) return;
		const handlePayload = (payload) => {
			if (!isCurrent()) return;
			if (!isAsked) this._retryTimer.reset();
			this._state.handleFetched();
			const token = payload?.token;
			if (!token && !isAsked) return;
			if (token === this._accepted && /^eyJ/.test(token)) return;
			join.sendReauth(payload ?? {}, ({ status, response }) => {
				if (status === "ok") this._handleAccepted(token);
				if (status === "error") this._state.handleRefusal("invalid");
				if (status === "error" && isCurrent()) report("reauth_error", response);
			});
		};
		const handleError = (error) => {
			if (!isCurrent()) return;
			if (!isAsked) {
				this._state.handleFailure();
				this._retryTimer.scheduleTimeout();
			}
			report("reauth_error", error);
		};
		if (!isAsked) this._retryTimer.scheduleTimeout(socket.connectTimeoutMs);
		whenGiven(join.params, handlePayload, handleError, this._state.takeSkipCache());
	}
	_handleAccepted(token) {
		this._state.reset();
		this._accepted = token;
		this._socketRound = void 0;
	}
	_handleRefused(kind) {
		if (kind === "no right" && this._state.phase === "fresh") this._state.backOff("no right");
		else if (kind === "no right" || kind === "revoked token" || kind === "revoked socket") this._state.handleRefusal("no right");
		else if (kind === "invalid token") this._state.handleRefusal("invalid");
	}
	_mayRenewalHelp(kind, isUntried, wasSocketRenewed) {
		const socketToken = this._context.token;
		if (!socketToken.canRenew()) return false;
		switch (kind) {
			case "no right": return isUntried || !wasSocketRenewed;
			case "revoked token": return isUntried || !wasSocketRenewed && socketToken.isRenewing();
			default: return kind === "revoked socket";
		}
	}
};
// js/wingbeat/join/attachment.js
const MAX_MICROTASKS = 100;
var Attachment = class {
	cursor = new Cursor();
	isScheduled = false;
	_microtasks = 0;
	_accepted;
	constructor(join) {
		this._join = join;
	}
	schedule() {
		if (this.isScheduled) return;
		this.isScheduled = true;
		this._microtasks = (this._microtasks + 1) % MAX_MICROTASKS;
		if (this._microtasks === 0) setTimeout(() => this._attachAll());
		else Promise.resolve().then(() => this._attachAll());
	}
	handleJoined(request, response) {
		this._accepted = {
			request,
			response
		};
		this.cursor = new Cursor();
	}
	handleMessage({ ref, event, payload }) {
		if (event !== "phx_history") {
			if (ref && !event.startsWith("phx_")) this.cursor.advance(ref, true);
		} else if (payload?.state && this._accepted) {
			this._accepted.answer = {
				...this._accepted.answer,
				...payload
			};
			this.cursor.handleState(payload);
		} else if (payload?.at) this.cursor.advance(payload.at, true);
	}
	_attachAll() {
		this.isScheduled = false;
		const join = this._join;
		for (const member of join.members.latecomers()) if (join.isSettled() && this._canAttach(member)) this._attach(member);
		join.handleProgress();
	}
	_canAttach({ stage, cursor, hasOwnToken }) {
		if (stage !== "late" || hasOwnToken || cursor.wantsBacklog() || this.cursor.isReplaying()) return false;
		return Boolean(this._accepted?.answer) || cursor.isServedBy(this._accepted?.request);
	}
	_attach(member) {
		const { topic, ref, members, presenceList } = this._join;
		const { request, response, answer } = this._accepted ?? {};
		const tell = (event, payload) => members.deliver({
			join_ref: ref,
			ref: null,
			topic,
			event,
			payload
		}, [member]);
		members.attach(member, request, response);
		if (answer) tell("phx_history", {
			...answer,
			state: "new",
			missed: 0,
			at: this.cursor.position() ?? answer.at
		});
		member.cursor.isUnconfirmed = this.cursor.isUnconfirmed;
		if (!member.channel.reads("presence_state")) return;
		const { state, early = [] } = presenceList.copy(ref) ?? {};
		if (state) tell("presence_state", { ...state });
		for (const diff of early) tell("presence_diff", diff);
	}
};
// js/wingbeat/join/kept_list.js
var KeptList = class {
	_joinRef = null;
	_state;
	_early = [];
	handleEvent(event, payload, joinRef) {
		if (joinRef !== this._joinRef) {
			this._joinRef = joinRef;
			this._state = void 0;
			this._early = [];
		}
		if (event === "presence_state") this._state = table(copyOf(payload));
		else this._early.push(copyOf(payload));
		if (this._early.length > 1e3) this._early.shift();
		if (!this._state) return;
		try {
			for (const diff of this._early.splice(0)) applyDiff(this._state, diff);
		} catch {
			this._state = void 0;
		}
	}
	isOutdated(joinRef) {
		return joinRef !== this._joinRef && Object.keys(this._state ?? {}).length > 0;
	}
	copy(joinRef) {
		if (joinRef !== this._joinRef) return void 0;
		return {
			state: copyOf(this._state),
			early: this._early.map(copyOf)
		};
	}
};
// js/wingbeat/roster.js
var Roster = class {
	_byId = new Map();
	_all;
	get all() {
		this._all ??= [...this._byId.values()];
		return this._all;
	}
	get size() {
		return this._byId.size;
	}
	first() {
		return this._byId.values().next().value;
	}
	add(id, item) {
		this._byId.set(id, item);
		this._all = void 0;
	}
	remove(id) {
		if (this._byId.delete(id)) this._all = void 0;
	}
};
// js/wingbeat/join/announcer.js
const MAX_DEPTH = 2;
const MAX_ASYNC_DEPTH = 5;
const PAUSE_MS = 1e3;
const MAX_WAITING_MS$1 = 1e4;
var Announcer = class {
	_running;
	_waiting = new Map();
	_postponed = new Map();
	_pause = new Deadline();
	canShareReply() {
		return this._running?.canShare ?? false;
	}
	announce(admitted, response, depth, canShare) {
		for (const { member, kind } of admitted) {
			if (!kind) continue;
			const owed = kind === "handover" && this._postponed.get(member.id)?.kind || kind;
			this._postponed.delete(member.id);
			if (depth < MAX_DEPTH || !member.opensChannels) this._tell({
				member,
				depth,
				canShare
			}, owed, response);
			else if (member.opensChannels === "perhaps" && depth < MAX_ASYNC_DEPTH) {
				this._postponed.set(member.id, {
					member,
					kind: owed
				});
				this._pause.start(PAUSE_MS, () => this._tellPostponed(response, depth));
			}
		}
	}
	handleOpened(member) {
		if (this._running) {
			this._running.member.opensChannels = "certainly";
			member.depth = this._running.depth + 1;
			return;
		}
		for (const [call, since] of this._waiting) {
			if (Date.now() - since > MAX_WAITING_MS$1) {
				this._waiting.delete(call);
				continue;
			}
			call.member.opensChannels ??= "perhaps";
			member.depth = Math.max(member.depth, call.depth + 1);
		}
	}
	handleAsyncCallback(result) {
		if (!this._running) return;
		const call = { ...this._running };
		this._waiting.set(call, Date.now());
		result.finally(() => this._waiting.delete(call));
	}
	_tellPostponed(response, depth) {
		for (const [id, { member, kind }] of this._postponed) {
			this._postponed.delete(id);
			this._tell({
				member,
				depth,
				canShare: false
			}, kind, response);
		}
	}
	_tell(call, kind, response) {
		this._running = call;
		call.member.announce(kind, copyOf(response));
		this._running = void 0;
	}
};
// js/wingbeat/join/members.js
var Members = class {
	_members = new Roster();
	_speaker;
	_speakers = new Roster();
	_candidates = new Map();
	announcer = new Announcer();
	get all() {
		return this._members.all;
	}
	get size() {
		return this._members.size;
	}
	get speaker() {
		this._speaker ??= this._speakers.first() ?? this._members.first();
		return this._speaker.channel;
	}
	add(member, speaks) {
		this._members.add(member.id, member);
		this.handleLag(member);
		if (!speaks) return;
		this._speakers.add(member.id, member);
		this._speaker = member;
	}
	clearSpeakers() {
		this._speakers = new Roster();
	}
	remove(member) {
		this._members.remove(member.id);
		this._speakers.remove(member.id);
		this._candidates.delete(member.id);
		if (this.size === 0) this._speaker = member;
		else if (this._speaker?.id === member.id) this._speaker = void 0;
	}
	changeSpeaker() {
		const speakers = this._speakers.all;
		const present = this._speaker ?? speakers[0];
		const next = speakers.findIndex(({ id }) => id === present?.id) + 1;
		this._speaker = speakers[next] ?? speakers[0] ?? this._speaker;
	}
	handleLag(member) {
		this._candidates.set(member.id, member);
	}
	latecomers() {
		return [...this._candidates.values()];
	}
	hasLatecomers() {
		for (const [id, member] of this._candidates) {
			if (member.needsJoin()) return true;
			this._candidates.delete(id);
		}
		return false;
	}
	takeRequest(isRepeated) {
		const request = widestRequest(this._mostUrgent(isRepeated).map(({ cursor }) => cursor));
		for (const member of this.all) {
			member.handleRequest(request, isRepeated);
			if (member.needsJoin()) this.handleLag(member);
		}
		return request;
	}
	admit(response, isHandover) {
		let depth = 1e400;
		for (const member of this.all) {
			if (member.stage === "next") depth = Math.min(depth, member.depth);
			if (member.stage === "joining") depth = 0;
		}
		if (depth === 1e400) depth = 0;
		const admitted = this._admitEach(this.all, isHandover);
		return () => {
			this.announcer.announce(admitted, response, depth, true);
			const opened = this.all.filter(({ stage }) => stage === "next");
			this.announcer.announce(this._admitEach(opened, false), response, depth, false);
		};
	}
	attach(member, request, response) {
		member.handleAttachment(request);
		this.announcer.announce(this._admitEach([member], false), response, member.depth, false);
	}
	_admitEach(members, isHandover) {
		return members.map((member) => ({
			member,
			kind: member.admit(isHandover)
		}));
	}
	deliver(message, recipients = this.all) {
		const isShared = recipients.length > 1;
		for (let i = 0; i < recipients.length; i++) {
			const member = recipients[i];
			try {
				const needsCopy = isShared && member.channel.reads(message.event);
				member.handleMessage(needsCopy ? {
					...message,
					payload: copyOf(message.payload)
				} : message);
			} catch (error) {
				throwLater(error);
			}
		}
	}
	deliverQuestion(message) {
		const joined = this.all.filter(({ state }) => state === "joined");
		const recipient = joined.find(({ channel }) => channel.answers(message.payload?.event)) ?? joined.find(({ channel }) => channel.listensTo("phx_ask")) ?? joined[0];
		this.deliver(message, recipient ? [recipient] : this.all);
	}
	trigger(event, payload) {
		for (const member of this.all) if (member.stage !== "closed") member.channel.trigger(event, payload);
	}
	warnOfGap(member) {
		const isFollowing = ({ cursor, state }) => state === "joined" && !cursor.isOptedOut();
		if (this.all.find(isFollowing)?.id !== member.id) return;
		if (this.all.filter(isFollowing).some(({ channel }) => channel.listensTo("phx_load") || channel.listensTo("phx_history"))) return;
		console.warn(`wingbeat: a gap in "${member.channel.topic}": messages were lost; reload the page's data in channel.onLoad`);
	}
	_mostUrgent(isRepeated) {
		const catchingUp = this.all.filter((member) => {
			const { cursor } = member;
			return isRepeated ? cursor.isBehind() : member.hasJoined() && cursor.position();
		});
		if (catchingUp.length) return catchingUp;
		const backlogs = this.all.filter((member) => !member.hasJoined() && member.cursor.wantsBacklog());
		const resuming = backlogs.find(({ cursor }) => cursor.position());
		if (resuming) return [resuming];
		return backlogs.length ? backlogs : this.all;
	}
};
// js/wingbeat/join/outbox.js
var Outbox = class {
	_buffer = [];
	_sent = new Map();
	_isFull = false;
	constructor(join, context) {
		this._join = join;
		this._context = context;
	}
	get user() {
		return this._context.token.user;
	}
	find(ref) {
		return this._sent.get(ref)?.push;
	}
	all() {
		return [...this._sentPushes(), ...this._buffer];
	}
	buffered() {
		return [...this._buffer];
	}
	unanswered() {
		return this._sentPushes().filter(({ event }) => event !== "phx_join" && event !== "phx_leave");
	}
	isStuck() {
		return this._isFull && this.all().length === 0;
	}
	handleRejoin() {
		this._isFull = false;
	}
	add(push) {
		const join = this._join;
		const { channel } = push;
		if (push.isOfFormerUser()) push.fail("user_changed");
		else if (channel.isClosed() || channel.isLeaving()) push.fail("channel_closed");
		else if (join.canPush() && (!join.holdsPushes() || isControl(push.event))) push.send();
		else if (channel.canPush() || this._bufferedBy(push) < this._context.socket.maxBufferedPushes) this.buffer(push);
		else push.fail("buffer_full");
	}
	buffer(push) {
		this._buffer.push(push);
	}
	flush() {
		for (const push of this.buffered()) {
			if (push.ref || push.received) continue;
			push.restart(push.timeout);
			push.send();
		}
	}
	moveTo(other) {
		for (const push of this._buffer.splice(0)) other.buffer(push);
	}
	send(push) {
		const { socket, heartbeat } = this._context;
		const { event, payload } = push;
		const ref = socket.makeRef();
		push.ref = ref;
		this._sent.set(ref, {
			push,
			halfTime: setTimeout(() => heartbeat.confirm(ref), push.timeout / 2)
		});
		try {
			const message = {
				join_ref: event === "phx_join" ? ref : this._join.ref,
				ref,
				topic: this._join.topic,
				event,
				payload
			};
			if (!(this._isFull && !isControl(event)) && socket.push(message, push.channel) !== false) return;
			this._isFull = true;
			push.fail("buffer_full");
		} catch (error) {
			push.fail("cannot_encode", { error });
		}
	}
	forget(push) {
		clearTimeout(this._sent.get(push.ref)?.halfTime);
		this._sent.delete(push.ref);
		this._buffer = this._buffer.filter((buffered) => buffered.id !== push.id);
	}
	handleSettled() {
		this._join.handleProgress();
	}
	close() {
		for (const push of this.unanswered()) push.giveUp();
		for (const push of this.all()) if (push.event !== "phx_leave") push.fail("channel_closed");
	}
	_sentPushes() {
		return [...this._sent.values()].map(({ push }) => push);
	}
	_bufferedBy({ channel }) {
		return this._buffer.filter((buffered) => buffered.channel.member.id === channel.member.id).length;
	}
};
// js/wingbeat/join/own_presence.js
const INTERVAL_MS$1 = 125;
const NO_STATE = "null";
var OwnPresence = class {
	_states = new Map();
	_latest;
	_answered = NO_STATE;
	_stage = "idle";
	_timer;
	_paidUntil = 0;
	_isSupported = false;
	_doubts = 0;
	constructor(join) {
		this._join = join;
	}
	set(id, state) {
		const json = stringify(state);
		if (!this._states.delete(id) && json === void 0) return;
		if (json !== void 0) this._states.set(id, json);
		this._latest = json;
		this.sync();
	}
	moveTo(other) {
		for (const [id, json] of this._states) other.set(id, JSON.parse(json));
	}
	takeJoinFields() {
		const json = this._wanted();
		if (!this._isSupported || json === NO_STATE) return void 0;
		this._handleDoubt();
		return { phx_presence: { state: JSON.parse(json) } };
	}
	handleAccepted() {
		if (this._answered !== NO_STATE) this._handleDoubt();
		this.sync();
	}
	handleCrash() {
		if (this._stage !== "sent" || this._isSupported) return;
		this.clear();
		this._warn({ reason: "the server's channel has crashed" });
	}
	clear() {
		this._states.clear();
		this._latest = void 0;
		this._answered = NO_STATE;
		clearTimeout(this._timer);
		if (this._stage === "scheduled") this._stage = "idle";
	}
	sync() {
		if (this._stage !== "idle" || !this._isDue()) return;
		this._sendAfter(Math.min(this._paidUntil - Date.now() - 1250, INTERVAL_MS$1));
	}
	_handleDoubt() {
		this._answered = void 0;
		this._doubts += 1;
	}
	_wanted() {
		this._latest ??= [...this._states.values()].at(-1) ?? NO_STATE;
		return this._latest;
	}
	_isDue() {
		return this._join.canPush() && !this._join.holdsPushes() && this._wanted() !== this._answered;
	}
	_sendAfter(ms) {
		this._stage = "scheduled";
		if (ms > 0) this._timer = setTimeout(() => this._send(), ms);
		else Promise.resolve().then(() => this._send());
	}
	_send() {
		if (this._stage !== "scheduled") return;
		this._stage = "idle";
		if (!this._isDue()) return;
		const json = this._wanted();
		const doubts = this._doubts;
		this._stage = "sent";
		this._answered = void 0;
		this._paidUntil = Math.max(this._paidUntil, Date.now()) + INTERVAL_MS$1;
		this._join.sendOwn("phx_presence", { state: JSON.parse(json) }, (answer) => this._handleAnswer(json, doubts, answer));
	}
	_handleAnswer(json, doubts, { status, response }) {
		this._stage = "idle";
		if (status === "error" && response?.retry_after_ms >= 0) return this._sendAfter(Math.max(response.retry_after_ms, INTERVAL_MS$1));
		if (status === "error" && response?.reason === "unmatched topic" && !this._join.canPush()) return;
		if (status === "ok") this._isSupported = true;
		if (status === "error") this._warn(response);
		if (!(status === "timeout" && (this._isSupported || response?.reason === "no_reply")) && doubts === this._doubts) this._answered = json;
		this.sync();
	}
	_warn(response) {
		console.warn("wingbeat:", `the server has rejected the presence state in "${this._join.topic}"`, response);
	}
};
// js/wingbeat/join/questions.js
var Questions = class {
	_open = new Map();
	_isFinishing = false;
	constructor(join) {
		this._join = join;
	}
	hasOpen() {
		return [...this._open.values()].some((channel) => !channel.isClosed());
	}
	isFinishing() {
		return this._isFinishing;
	}
	clear() {
		this._open.clear();
	}
	answer(channel, id, handler) {
		const { socket } = channel;
		const join = this._join;
		const join_ref = join.ref;
		const send = (status, response) => {
			if (!(join.state === "joined" || join.state === "leaving" && this._isFinishing) || !socket.isConnected() || join_ref !== join.ref) return;
			this._open.delete(id);
			const payload = {
				id,
				status,
				response
			};
			socket.push({
				join_ref,
				ref: socket.makeRef(),
				topic: join.topic,
				event: "phx_answer",
				payload
			}, channel);
			join.handleProgress();
		};
		this._open.set(id, channel);
		whenGiven(handler, (response) => send("ok", response), (error) => send("error", { reason: String(error?.message ?? error) }));
	}
	finish(resume) {
		if (!this._open.size || !this._join.canPush() || this._isFinishing) return;
		this._isFinishing = true;
		setTimeout(() => {
			this._isFinishing = false;
			resume();
		}, 0);
	}
};
// js/wingbeat/join/repetition.js
const MAX_WAITING_MS = 6e4;
const MAX_DRAINING_MS = 1e3;
const INTERVAL_MS = 50;
const CHANNELS_PER_JOIN = 100;
var Pace = class {
	_paidUntil = 0;
	take(channels) {
		const now = Date.now();
		const start = Math.min(Math.max(this._paidUntil, now), now + 6e3);
		this._paidUntil = start + INTERVAL_MS * Math.ceil(channels / CHANNELS_PER_JOIN);
		return start + INTERVAL_MS - now - 5e3;
	}
};
var Repetition = class {
	_stage = "idle";
	_id = Symbol();
	_patience = new Limit(() => this._join.handleProgress());
	_limit = new Limit(() => this._join.handleProgress());
	_slow = [];
	_isUnconfirmed = false;
	_pings = 0;
	constructor(join, outbox, questions, context) {
		this._join = join;
		this._outbox = outbox;
		this._questions = questions;
		this._context = context;
	}
	holdsPushes() {
		return this._stage === "draining" || this._stage === "pinging" || this._stage === "joining";
	}
	isJoining() {
		return this._stage === "joining";
	}
	advance() {
		if (this._stage === "joining" || this._stage === "pinging") return;
		if (!this._join.hasLatecomers()) return this._release();
		if (this._stage === "idle") {
			this._stage = "resting";
			this._patience.start(MAX_WAITING_MS);
			this._limit.start(this._context.pace.take(this._join.size()));
		}
		if (this._stage === "resting" && this._limit.isOver) return this._enterQueue();
		if (this._stage === "resting" || this._stage === "queued") return;
		if (this._stage !== "draining") {
			this._stage = "waiting";
			if ((this._questions.hasOpen() || this._slow.some((push) => !push.received)) && !this._patience.isOver) return;
			this._questions.clear();
			this._stage = "draining";
			this._isUnconfirmed = false;
			this._limit.start(MAX_DRAINING_MS);
		}
		this._drain();
	}
	reset() {
		this._stage = "idle";
		this._slow = [];
		this._patience.cancel();
		this._limit.cancel();
		this._context.queue.remove(this._id);
	}
	_enterQueue() {
		const { queue } = this._context;
		this._stage = "queued";
		queue.add(this._id, false, () => {
			queue.remove(this._id);
			this._stage = "waiting";
			this._join.handleProgress();
		});
	}
	_drain() {
		if (this._questions.hasOpen()) {
			this._release();
			return this.advance();
		}
		const unanswered = this._outbox.unanswered();
		const awaited = unanswered.filter((push) => push.isAwaited());
		if (!awaited.length) {
			if (!(unanswered.length > 0 && this._isUnconfirmed && !this._limit.isOver)) this._ping(unanswered.length > 0);
		} else if (this._limit.isOver && !this._patience.isOver) {
			this._slow = awaited;
			this._stage = "waiting";
			this._outbox.flush();
		}
	}
	_ping(hasUnanswered) {
		const ping = ++this._pings;
		this._stage = "pinging";
		const handleReply = (response) => {
			if (this._stage !== "pinging" || ping !== this._pings) return;
			const unanswered = this._outbox.unanswered();
			const areHandled = unanswered.length === 0 || response?.idle === true;
			const isDrained = (areHandled || this._limit.isOver) && !unanswered.some((push) => push.isAwaited());
			if (response?.joins === "plain") {
				this._context.hasPlainJoins = true;
				this._join.attachment.schedule();
			}
			if (isDrained && !this._join.attachment.isScheduled && this._join.hasLatecomers() && !this._questions.hasOpen()) {
				this.reset();
				this._stage = "joining";
				return this._join.repeat(areHandled);
			}
			this._stage = "draining";
			this._isUnconfirmed = true;
			this._join.handleProgress();
		};
		const { heartbeat, hasPlainJoins } = this._context;
		heartbeat.ask({
			...hasUnanswered && { topic: this._join.topic },
			...!hasPlainJoins && { joins: true }
		}, handleReply);
	}
	_release() {
		const hasHeldPushes = this.holdsPushes();
		this.reset();
		if (hasHeldPushes) this._outbox.flush();
	}
};
var Limit = class {
	isOver = false;
	_deadline = new Deadline();
	constructor(handleEnd) {
		this._handleEnd = handleEnd;
	}
	start(ms) {
		this.isOver = ms <= 0;
		if (this.isOver) return;
		this._deadline.start(ms, () => {
			this.isOver = true;
			this._handleEnd();
		});
	}
	cancel() {
		this._deadline.cancel();
	}
};
// js/wingbeat/join/revocation.js
const WAIT_MS = 1e3;
const MAX_STALE_TOKENS = 4;
var Revocation = class {
	_endsAt = Date.now() + WAIT_MS;
	_staleTokens = 0;
	_isSocketFresh = false;
	constructor(members, token, socketToken) {
		this.members = members;
		this._socketToken = socketToken;
		this._revokedTokens = socketToken.identify(token);
	}
	waitLeft() {
		this._endsAt = Math.min(this._endsAt, Date.now() + WAIT_MS);
		return this._endsAt - Date.now();
	}
	renewSocket(then) {
		this._socketToken.renewSince(this._endsAt, (isFresh) => {
			this._isSocketFresh = isFresh;
			then();
		});
	}
	handleRejection(response, token) {
		const kind = refusalKind(response);
		if (kind === "other" || kind === "too many channels") return void 0;
		if (!this._isSocketFresh) return "needs newer token";
		const tokens = this._socketToken.identify(token);
		if (kind === "no right" || tokens === this._revokedTokens || this._staleTokens >= MAX_STALE_TOKENS) return "final";
		this._staleTokens += 1;
		this._revokedTokens = tokens;
		this._endsAt = Date.now() + WAIT_MS;
		return "needs newer token";
	}
};
function isDenial(error) {
	const status = statusOf(error) ?? statusOf(error?.cause) ?? 0;
	return status >= 400 && !isTemporaryStatus(status);
}
// js/wingbeat/join/join.js
const LIST_WITHIN_MS = 1e3;
var Join = class {
	id = Symbol();
	state = "closed";
	hasTopic = false;
	generation = 0;
	payload;
	members = new Members();
	presenceList = new KeptList();
	_request;
	_history;
	_previous;
	_hasFailed = false;
	_hasQueued = false;
	_revocation;
	_acceptedTokens = "";
	_listDeadline = new Deadline();
	constructor(topic, joins, context) {
		this.topic = topic;
		this._joins = joins;
		this._context = context;
		this.outbox = new Outbox(this, context);
		this.questions = new Questions(this);
		this.presence = new OwnPresence(this);
		this.token = new JoinToken(this, context);
		this.attachment = new Attachment(this);
		this._repetition = new Repetition(this, this.outbox, this.questions, context);
		const retry = () => {
			if (this._isConnected()) this.rejoin();
		};
		this._rejoinTimer = new Timer(retry, (tries) => this.token.retryDelay(tries));
	}
	get ref() {
		return this._previous?.ref ?? this._request?.ref ?? null;
	}
	get params() {
		return this.members.speaker.params;
	}
	canPush() {
		return this.state === "joined" && this._isConnected();
	}
	isSettled() {
		return this.canPush() && !this._repetition.isJoining();
	}
	isSocketStopped() {
		return this._context.intent() === "stopped";
	}
	isDelayed() {
		return this._hasQueued && this._isConnected();
	}
	holdsPushes() {
		return this._repetition.holdsPushes();
	}
	size() {
		return this.members.size;
	}
	hasLatecomers() {
		return this.members.hasLatecomers();
	}
	isWaiting() {
		return (this.state === "joining" || this.state === "leaving" || this.holdsPushes()) && this.outbox.all().some((push) => !push.event.startsWith("phx_"));
	}
	rejoin() {
		if (this.state === "leaving" || !this.members.size) return;
		if (this._revocation && this._revocation.waitLeft() > 0) return this._retryLater();
		this._rejoinTimer.cancel();
		this._interrupt("joining");
		for (const member of this.members.all) member.joinPush.reset();
		this.outbox.handleRejoin();
		this.questions.clear();
		const unanswered = this.outbox.unanswered();
		this._startRequest();
		if (this.hasTopic) this.send();
		else this._joins.claimTopic(this);
		for (const push of unanswered) push.giveUp();
	}
	send() {
		if (!this.hasTopic || !this._isDue() || this._joins.mustWait(this)) return;
		const { queue } = this._context;
		queue.add(this.id, this._hasFailed, () => this._takeTurn());
		if (!queue.isWaiting(this.id)) return;
		this._hasQueued = true;
		this.generation += 1;
		this._request?.cancel();
	}
	_takeTurn() {
		if (this._hasQueued && this.state === "joining") this._request?.restart(this._request.timeout);
		if (!this.hasTopic || !this._isDue() || this._joins.mustWait(this)) return this._context.queue.remove(this.id);
		const generation = ++this.generation;
		const isCurrent = () => generation === this.generation && this._isDue();
		const handlePayload = (payload) => {
			if (this.state === "leaving" && this._joins.hasSuccessor(this)) return this.finishLeave();
			this.payload = payload;
			this._sendRequest(false);
			if (this.state !== "leaving") return;
			this._request?.cancel();
			this.outbox.flush();
		};
		const fetchPayload = () => this.token.fetch(isCurrent, handlePayload, (error) => this.failParams(error));
		if (!this._revocation) return fetchPayload();
		this._revocation.renewSocket(() => {
			if (!isCurrent()) return;
			this.token.handleRevocation();
			fetchPayload();
		});
	}
	repeat(arePushesHandled) {
		if (!arePushesHandled) this._sendLeave();
		this._previous = {
			ref: this.ref,
			isHandedOver: false
		};
		this._startRequest();
		this._sendRequest(true);
	}
	adopt(other) {
		const { token } = Object(other.payload);
		if (Boolean(token) && !Object(this.payload).token) this.members.clearSpeakers();
		if (token) this.payload = other.payload;
		const canShareRequest = (this.state === "joining" || this._repetition.isJoining() || this.members.announcer.canShareReply()) && (!token || Boolean(this._request?.payload.token));
		other.outbox.moveTo(this.outbox);
		other.presence.moveTo(this.presence);
		const members = other.members.all;
		for (const member of members) other.remove(member);
		for (const member of members) {
			member.moveTo(this);
			member.hasOwnToken = Boolean(token) && token !== this._request?.payload.token;
			this.members.add(member, Boolean(token));
			if (canShareRequest) member.handleRequest(this._history, this.canPush());
		}
		if (this.state !== "joined") this.token.handleLatecomer();
		if (this.state === "errored" && !this._rejoinTimer.isWaiting()) this.rejoin();
		if (this._context.hasPlainJoins) this.attachment.schedule();
		this.handleProgress();
		if (this.canPush() && !this.holdsPushes()) this.outbox.flush();
	}
	settle(status, response) {
		this._request?.settle(status, response);
	}
	failParams(error) {
		if (isDenial(error)) this._closeRevoked();
		if (this.state !== "closed") this._request?.fail("params_error", { error });
	}
	sendOwn(event, payload, handleAnswer) {
		this._createPush(event, payload).whenAnswered(handleAnswer).send();
	}
	sendReauth(payload, handleAnswer) {
		const push = this._createPush("reauth", payload).whenAnswered((answer) => {
			if (answer.status === "ok") {
				this.payload = payload;
				this.presence.handleAccepted();
			}
			handleAnswer(answer);
		});
		if (this._repetition.isJoining()) this.outbox.buffer(push);
		else push.send();
	}
	leave(member, timeout) {
		const leave = new Push(member.channel, "phx_leave", {}, timeout).start();
		if (member.stage === "closed" || this.members.size > 1) {
			if (member.stage !== "closed") member.channel.trigger("phx_close", "leave");
			leave.settle("ok", {});
			return leave;
		}
		const isKnownToServer = this._isConnected() && this.ref !== null && (this.state === "joined" || this.state === "joining");
		const hasWaitingPushes = this.state !== "errored" && this.outbox.buffered().length > 0;
		this.finishAnswers();
		this._rejoinTimer.reset();
		this._request?.cancel();
		this._interrupt("leaving");
		leave.whenAnswered(() => this.finishLeave());
		if (isKnownToServer || hasWaitingPushes) this.outbox.buffer(leave);
		else leave.settle("ok", {});
		if (isKnownToServer && !this.questions.isFinishing()) this.outbox.flush();
		return leave;
	}
	finishLeave() {
		this.members.trigger("phx_close", "leave");
	}
	finishAnswers() {
		this.questions.finish(() => {
			if (this.state === "leaving" && this._isConnected()) this.outbox.flush();
			this._joins.resumeTopic(this.topic);
			this._context.handleProgress();
		});
	}
	remove(member) {
		this.members.remove(member);
		this.presence.set(member.id, void 0);
		if (this.members.size) return;
		const { queue } = this._context;
		if (this.hasTopic && !queue.isSurplus(this.id)) queue.handleVacancy();
		queue.remove(this.id);
		this.state = "closed";
		this._repetition.reset();
		this._rejoinTimer.reset();
		this._listDeadline.cancel();
		this._request?.cancel();
		this.token.handleEnd();
		this.presence.clear();
		this._joins.remove(this);
	}
	handleOpen() {
		this._rejoinTimer.reset();
		if (this.state !== "errored") this.send();
		else if (this._context.token.expectsRefusal()) this._retryLater();
		else this.rejoin();
	}
	handleDown(reason) {
		if (!this._isConnected()) {
			this._rejoinTimer.cancel();
			this.token.handleConnectionLoss();
		}
		if (this.state !== "closed" && this.state !== "errored") this.members.trigger("phx_error", reason);
	}
	handleSocketRenewal(isRenewed, endsPause) {
		if (isRenewed) this.presence.handleAccepted();
		this.token.handleSocketRenewal(isRenewed, endsPause);
	}
	handleError() {
		const request = this._request;
		request?.cancel();
		if (request && (this.state === "joining" || this._repetition.isJoining())) request.ref = null;
		this._retryLater();
	}
	handleChannelClosed() {
		if (this.state !== "closed") return this.handleProgress();
		for (const leave of this.outbox.all()) leave.settle("ok", {});
	}
	handleProgress() {
		if (this.canPush() && this.outbox.isStuck()) {
			this._cancelRequest();
			this.handleDown({
				source: "client",
				reason: "buffer_full"
			});
			this.handleOpen();
		}
		if (this.canPush() && !this.attachment.isScheduled) this._repetition.advance();
		this.presence.sync();
		this._context.handleProgress();
	}
	handleMessage(message) {
		const { join_ref, ref, event, payload } = message;
		if (this._previous && join_ref && join_ref === this._request?.ref) this._previous.ref = join_ref;
		if (this.state === "joined" && (!join_ref || join_ref === this.ref)) this.attachment.handleMessage(message);
		switch (event) {
			case "phx_handover":
				if (this._previous && join_ref === this._previous.ref) this._previous.isHandedOver = true;
				return;
			case "presence_state":
			case "presence_diff":
				if (this.state === "joined" && (!join_ref || join_ref === this.ref)) this.presenceList.handleEvent(event, payload, this.ref);
				break;
			case "phx_ask": return this.members.deliverQuestion(message);
			case "phx_error":
				if (join_ref === this.ref) this.presence.handleCrash();
				break;
			case "phx_close":
				if (payload?.reason === "revoked" && this._isEndedBy(join_ref)) return this._handleRevocation();
				if (this._previous && join_ref !== this._request?.ref && !payload?.reason) return;
				break;
			case "phx_reply": {
				const push = this.outbox.find(ref);
				if (!push || push.event === "phx_join") break;
				if (push.channel.isClosed()) return push.settle(payload?.status, payload?.response);
				return this.members.deliver(message, [push.channel.member]);
			}
		}
		this.members.deliver(message);
	}
	handleReply(ref, reply) {
		const push = this.outbox.find(ref);
		if (!push || push.id !== this._request?.id) return push?.settle(reply?.status, reply?.response);
		if (this._previous && reply?.status !== "ok") {
			if (reply?.response?.reason === "rate_limited") {
				const { socket } = this._context;
				socket.push({
					join_ref: null,
					ref: socket.makeRef(),
					topic: this.topic,
					event: "phx_leave",
					payload: {}
				});
			}
			this._interrupt("joining");
		}
		const verdict = reply?.status === "error" && this._revocation?.handleRejection(reply.response, push.payload.token);
		if (verdict === "needs newer token") return this.handleError();
		if (verdict === "final") this._closeRevoked();
		if (this.state !== "closed") this.token.handleJoinReply(reply ?? {}, push.payload.token);
	}
	_isEndedBy(joinRef) {
		return this.ref !== null && (!joinRef || joinRef === this.ref) && this.state !== "leaving";
	}
	_handleRevocation() {
		this._revocation = new Revocation(this.members.all, this.payload?.token, this._context.token);
		this.handleDown({ reason: "revoked" });
		if (this.state === "errored") this._retryLater();
	}
	_closeRevoked() {
		const members = this._revocation?.members ?? [];
		this._revocation = void 0;
		for (const { stage, channel } of members) if (stage !== "closed") channel.trigger("phx_close", { reason: "revoked" });
	}
	_isDue() {
		return (this.state === "joining" || this.state === "leaving" && this.isWaiting()) && this._isConnected();
	}
	_interrupt(state) {
		const isRepeatedError = state === "errored" && this.state === "errored";
		this.state = state;
		this._previous = void 0;
		if (state !== "leaving") this._leaveQueue();
		this._repetition.reset();
		this.token.handleEnd();
		if (isRepeatedError) return;
		for (const member of this.members.all) member.handleRestart();
	}
	_leaveQueue() {
		this._hasQueued = false;
		this._context.queue.remove(this.id);
	}
	_startRequest() {
		this._request?.cancel();
		this._request = this._createPush("phx_join", {}).whenAnswered((answer) => {
			if (answer.status === "ok") this._handleJoined(answer.response);
			else this._handleFailure(answer);
		});
	}
	_sendRequest(isRepeated) {
		const request = this._request;
		this._history = this.members.takeRequest(isRepeated);
		const fields = {
			...this._history && { phx_history: this._history },
			...this.presence.takeJoinFields()
		};
		request.payload = Object.keys(fields).length ? {
			...sendable(this.payload),
			...fields
		} : this.payload ?? {};
		request.send();
		for (const { joinPush } of this.members.all) joinPush.ref = request.ref;
	}
	_handleJoined(response) {
		const unanswered = this._previous ? this.outbox.unanswered() : [];
		const announce = this.members.admit(response, this._previous?.isHandedOver ?? false);
		this.state = "joined";
		this._hasFailed = false;
		this._expectList();
		this._revocation = void 0;
		this.attachment.handleJoined(this._history, response);
		this._leaveQueue();
		this._context.queue.handleJoined(this.id);
		this._previous = void 0;
		this._repetition.reset();
		this._rejoinTimer.handleSuccess();
		this.questions.clear();
		this.outbox.flush();
		this.presence.handleAccepted();
		for (const push of unanswered) push.giveUp();
		announce();
	}
	_expectList() {
		const tokens = this._context.token.identify(this.payload?.token);
		const mayHaveChanged = this._revocation || tokens !== this._acceptedTokens;
		this._acceptedTokens = tokens;
		if (mayHaveChanged && this.presenceList.isOutdated(this.ref)) this._listDeadline.start(LIST_WITHIN_MS, () => this._checkList());
	}
	_checkList() {
		const { ref, topic } = this;
		const lacksList = () => this.canPush() && ref === this.ref && this.presenceList.isOutdated(ref);
		if (!lacksList()) return;
		this._context.heartbeat.ask({ joins: true }, (response) => {
			if (response?.joins !== "plain" || !lacksList()) return;
			this.handleMessage({
				join_ref: ref,
				ref: null,
				topic,
				event: "presence_state",
				payload: {}
			});
		});
	}
	_handleFailure(answer) {
		const { status, response } = answer;
		const members = this.members.all;
		this._previous = void 0;
		if (status === "timeout") this._cancelRequest();
		if (status === "error") this.members.changeSpeaker();
		if (status === "timeout" || status === "error") this._retryAfterFailure(response);
		else this._leaveQueue();
		for (const member of members) member.handleFailure(answer, this._context);
	}
	_retryAfterFailure(response) {
		const { queue } = this._context;
		const retryAfterMs = response?.retry_after_ms;
		const isTooFast = response?.reason === "rate_limited" && retryAfterMs > 0;
		if (isTooFast) queue.handleRateLimit(this.id, retryAfterMs);
		this._hasFailed = true;
		if (refusalKind(response) === "too many channels" && this.state !== "leaving") {
			this._interrupt("errored");
			if (queue.hasVacancy()) return this._retryLater();
			queue.addSurplus(this.id, () => this._retryLater());
			return;
		}
		if (!isTooFast) queue.handleVacancy();
		this._retryLater(retryAfterMs);
	}
	_cancelRequest() {
		if (this._isConnected() && this.ref !== null) this._sendLeave();
		if (this._request) this._request.ref = null;
	}
	_sendLeave() {
		const leave = this._createPush("phx_leave", {});
		leave.send();
		leave.cancel();
	}
	_retryLater(retryAfterMs) {
		if (this.state === "leaving") return this.finishLeave();
		this._interrupt("errored");
		const waitMs = Math.max(Number(retryAfterMs) || 0, this._revocation?.waitLeft() ?? 0);
		if (this._isConnected()) this._rejoinTimer.scheduleTimeout(waitMs);
	}
	_createPush(event, payload) {
		const { speaker } = this.members;
		return new Push(speaker, event, payload, speaker.timeout).start();
	}
	_isConnected() {
		return this._context.socket.isConnected();
	}
};
// js/wingbeat/join/queue.js
const MAX_RUNNING = 500;
const MAX_INTERVAL_MS = 1e3;
const RECOVERY_MS = 1e4;
var JoinQueue = class {
	_firstAttempts = new Map();
	_retries = new Map();
	_running = new Map();
	_surplus = new Map();
	_joined = new Set();
	_mostJoined = 0;
	_intervalMs = 0;
	_dueAt = 0;
	_timer;
	add(id, isRetry, start) {
		this.remove(id);
		this._endUnusedPace();
		if (!this._hasWaiting() && this._running.size < MAX_RUNNING && this._delay() <= 0) return this._start(id, start);
		(isRetry ? this._retries : this._firstAttempts).set(id, start);
		this._schedule();
	}
	remove(id) {
		this._firstAttempts.delete(id);
		this._retries.delete(id);
		this._running.delete(id);
		this._surplus.delete(id);
		this._joined.delete(id);
		this._schedule();
	}
	handleJoined(id) {
		this._joined.add(id);
		this._mostJoined = Math.max(this._mostJoined, this._joined.size);
	}
	hasVacancy() {
		return this._joined.size < this._mostJoined;
	}
	isWaiting(id) {
		return this._firstAttempts.has(id) || this._retries.has(id);
	}
	addSurplus(id, retry) {
		this._surplus.set(id, retry);
	}
	isSurplus(id) {
		return this._surplus.has(id);
	}
	handleVacancy() {
		const [id, retry] = this._surplus.entries().next().value ?? [];
		if (!id) return;
		this._surplus.delete(id);
		retry?.();
	}
	handleRateLimit(id, retryAfterMs) {
		const delay = Math.min(retryAfterMs, MAX_INTERVAL_MS);
		this._endUnusedPace();
		const longer = (this._running.get(id) ?? 0) + delay / 2;
		this._intervalMs = Math.min(Math.max(this._intervalMs, delay, longer), MAX_INTERVAL_MS);
		this._dueAt = Date.now() + delay;
	}
	handleOpen() {
		this._mostJoined = 0;
		this._intervalMs = 0;
	}
	_hasWaiting() {
		return this._firstAttempts.size + this._retries.size > 0;
	}
	_endUnusedPace() {
		if (!this._hasWaiting() && Date.now() - this._dueAt >= RECOVERY_MS) this._intervalMs = 0;
	}
	_delay() {
		if (!this._intervalMs) return 0;
		this._dueAt = Math.min(this._dueAt, Date.now() + this._intervalMs);
		return this._dueAt - Date.now();
	}
	_start(id, start) {
		this._running.set(id, this._intervalMs);
		this._dueAt = Math.max(this._dueAt, Date.now() - 1e3) + this._intervalMs;
		start();
	}
	_schedule() {
		if (!this._hasWaiting()) {
			clearTimeout(this._timer);
			this._timer = void 0;
		} else if (this._timer === void 0 && this._running.size < MAX_RUNNING) this._timer = setTimeout(() => this._startDue(), Math.max(this._delay(), 0));
	}
	_startDue() {
		while (this._hasWaiting() && this._running.size < MAX_RUNNING && this._delay() <= 0) {
			const waiting = this._firstAttempts.size > 0 ? this._firstAttempts : this._retries;
			const [id, start] = waiting.entries().next().value;
			waiting.delete(id);
			this._start(id, start);
		}
		clearTimeout(this._timer);
		this._timer = void 0;
		this._schedule();
	}
};
// js/wingbeat/join/joins.js
var JoinContext = class {
	pace = new Pace();
	queue = new JoinQueue();
	hasPlainJoins = false;
	constructor(socket, token, heartbeat, { intent, report, handleProgress }) {
		this.socket = socket;
		this.token = token;
		this.heartbeat = heartbeat;
		this.intent = intent;
		this.report = report;
		this.handleProgress = handleProgress;
	}
};
var Joins = class {
	_all = new Map();
	_byTopic = new Map();
	_replacers = new Set();
	constructor(context) {
		this._context = context;
	}
	create(topic) {
		const join = new Join(topic, this, this._context);
		this._all.set(join.id, join);
		if (!this._byTopic.has(topic)) this._byTopic.set(topic, []);
		this._byTopic.get(topic)?.push(join);
		return join;
	}
	remove(join) {
		const others = this._of(join.topic).filter(({ id }) => id !== join.id);
		if (others.length) this._byTopic.set(join.topic, others);
		else this._byTopic.delete(join.topic);
		this._all.delete(join.id);
		this._replacers.delete(join.id);
	}
	all() {
		return [...this._all.values()];
	}
	claimTopic(join) {
		const holder = this._holderOf(join.topic);
		if (!holder) return this._giveTopic(join);
		for (const member of join.members.all) holder.members.announcer.handleOpened(member);
		const generation = ++join.generation;
		const isCurrent = () => generation === join.generation && (join.state === "joining" || join.state === "leaving");
		const fail = (error) => join.state === "leaving" ? join.finishLeave() : join.failParams(error);
		const fetchPayload = (owner, then) => {
			const handlePayload = (payload) => {
				if (this._holderOf(join.topic)?.id !== holder.id) return this.claimTopic(join);
				owner.payload = payload ?? {};
				then();
			};
			join.token.fetch(isCurrent, handlePayload, fail, owner.params);
		};
		const haveEqualParams = () => identityOf(join.payload) === identityOf(holder.payload);
		fetchPayload(join, () => {
			if (holder.payload && haveEqualParams()) return this._merge(join, holder);
			fetchPayload(holder, () => haveEqualParams() ? this._merge(join, holder) : this._replace(join, holder));
		});
	}
	mustWait(join) {
		return this._of(join.topic).some((other) => other.questions.isFinishing());
	}
	resumeTopic(topic) {
		for (const join of this._of(topic)) if (!join.ref) join.send();
	}
	hasSuccessor(join) {
		return Boolean(this._holderOf(join.topic)?.ref);
	}
	handleOpen() {
		this._context.hasPlainJoins = false;
		this._context.queue.handleOpen();
		for (const join of this.all()) join.handleOpen();
	}
	handleMessage(message) {
		const joins = this._byTopic.get(message.topic);
		if (!joins) return;
		for (let i = 0; i < joins.length; i++) joins[i]?.handleMessage(message);
	}
	handlePosition(at) {
		for (const join of this._all.values()) {
			if (join.state !== "joined") continue;
			join.attachment.cursor.handleHeartbeat(at);
			for (const { cursor, stage } of join.members.all) if (stage === "joined") cursor.handleHeartbeat(at);
		}
	}
	handleExpiring(payload) {
		this._of(payload?.topic).find(({ state }) => state === "joined")?.token.handleExpiring(payload.expires_in_ms);
	}
	handleDemand() {
		for (const join of this.all()) join.token.handleDemand();
	}
	handleUserChange(endConnection) {
		const buffered = this.all().flatMap((join) => join.outbox.buffered());
		for (const join of this.all()) join.presence.clear();
		this.handleDemand();
		endConnection();
		for (const push of buffered) push.fail("user_changed");
	}
	finishLeaves() {
		for (const join of this.all()) if (join.state === "leaving") join.finishLeave();
	}
	hasUnsent() {
		return this.all().some((join) => join.isWaiting() || join.questions.isFinishing());
	}
	unanswered() {
		return this.all().flatMap((join) => join.outbox.unanswered());
	}
	_of(topic) {
		return this._byTopic.get(topic) ?? [];
	}
	_holderOf(topic) {
		return this._of(topic).find((join) => join.hasTopic && join.state !== "leaving");
	}
	_giveTopic(join) {
		join.hasTopic = true;
		join.send();
	}
	_merge(join, holder) {
		if (join.state !== "leaving") return holder.adopt(join);
		const members = join.members.all;
		const leaves = join.outbox.buffered().filter(({ event }) => event === "phx_leave");
		for (const leave of leaves) leave.cancel();
		holder.adopt(join);
		for (const { channel } of members) channel.leave();
		for (const leave of leaves) leave.settle("ok", {});
	}
	_replace(join, holder) {
		if (join.state === "leaving") return join.finishLeave();
		if (!this._replacers.has(holder.id)) console.warn(`wingbeat: a second channel for "${join.topic}" closes the first: give both the same params, or leave it first`);
		this._replacers.add(join.id);
		holder.hasTopic = false;
		join.hasTopic = true;
		for (const { channel } of holder.members.all) {
			channel.wasReplaced = true;
			channel.leave();
		}
		join.send();
	}
};
// js/wingbeat/token/demands.js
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
// js/wingbeat/token/socket_token.js
const SHARED_FAILURE_MS = 5e3;
var SocketToken = class {
	_latest;
	_state = new TokenState();
	_demands = new Demands();
	_connection = {
		demand: 0,
		isGuest: true
	};
	_waiters;
	_sent;
	_deadline = new Deadline();
	_acceptedRound = 0;
	_roundAt = 0;
	_renewsChannels = false;
	_user = 0;
	constructor(settings, actions) {
		this._settings = settings;
		this._actions = actions;
		const retry = () => {
			this._state.outdate();
			this.renew(() => {});
		};
		this._retryTimer = new Timer(retry, (tries) => this._state.pauseLeft() + settings.reconnectAfterMs(tries));
	}
	get user() {
		return this._user;
	}
	get round() {
		return this._state.round;
	}
	wasRenewedSince(round) {
		return this._acceptedRound > round;
	}
	identify(joinToken) {
		return `${this._latest} ${joinToken}`;
	}
	isRenewing() {
		return this._waiters !== void 0;
	}
	canRenew() {
		return isFunction(this._settings.authToken) || isFunction(this._settings.params);
	}
	renewsChannels() {
		return this._renewsChannels;
	}
	expectsRefusal() {
		return Boolean(this._state.backoff) && this._connection.isGuest;
	}
	limit(delay) {
		return this._state.limit(delay);
	}
	handleDemand(isLogin) {
		this._demands.add(isLogin);
		this._state.expire();
	}
	handleDisconnect() {
		this._demands.handleDisconnect();
	}
	renew(...waiters) {
		if (this._waiters) this._waiters.push(...waiters);
		else this._sendReauth(waiters);
	}
	whenAccepted(timeout) {
		return this._demands.wait(timeout);
	}
	fetch(then, handleFailure) {
		const isCurrent = this._actions.watchConnection();
		if (this._demands.isCacheOutdated()) this._state.outdate();
		const skipCache = this._state.takeSkipCache();
		if (skipCache) this._roundAt = Date.now();
		const { round } = this._state;
		const demand = skipCache ? this._demands.latest : this._demands.cached;
		const fail = (cause) => {
			if (isCurrent()) handleFailure(cause, round);
		};
		const withParams = (params) => {
			const withToken = (token) => {
				this._demands.cached = demand;
				if (!isCurrent()) return;
				this._latest = token ?? params?.token;
				if (round === this._state.round) this._state.handleFetched();
				then({
					params: sendable(params),
					authToken: token ?? void 0,
					call: {
						round,
						skipCache,
						demand
					}
				});
			};
			whenGiven(this._settings.authToken, withToken, fail, skipCache);
		};
		whenGiven(this._settings.params, withParams, fail, skipCache);
	}
	handleDial(credentials) {
		this._connection = {
			demand: credentials.call.demand,
			isGuest: !hasToken(credentials)
		};
	}
	handleOpen(mayBeRefused) {
		const { demand } = this._connection;
		if (mayBeRefused && demand > this._demands.accepted) this._actions.ping(() => this._handleAccepted(demand));
		else this._handleAccepted(demand);
	}
	handleRefusal(kind, reason) {
		const isFinal = this._state.handleRefusal(kind);
		if (isFinal) this._demands.handleRefusal(this._connection.demand, reason);
		return isFinal;
	}
	handleEnd(isAttempt) {
		if (isAttempt || this.isRenewing()) this._state.handleInterruption();
		this._state.handleEnd();
	}
	handleClosed() {
		this._finish();
	}
	handleMessage({ event, ref, payload }) {
		const sent = this._sent;
		if (event === "phx_expiring") {
			if (payload?.expires_in_ms < 2e4) this._state.expire();
			this._sendReauth();
		} else if (sent && ref === sent.ref) {
			this._sent = void 0;
			this._handleReply(sent, payload);
		}
	}
	handleRevocation() {
		this._state.expire();
		this.renew();
	}
	renewSince(time, then) {
		const isRecent = this._roundAt >= time;
		if (!this.canRenew() || isRecent && this._acceptedRound === this.round) return then(true);
		if (isRecent && this.isRenewing()) return this.renew(then);
		if (isRecent && Math.abs(Date.now() - this._roundAt) < SHARED_FAILURE_MS) return then(false);
		this._state.outdate();
		this.renew(then);
	}
	handleMissingRight(isFirstTime) {
		if (isFirstTime) this._state.expire();
		else if (!this.isRenewing()) this._state.handleRefusal("no right");
		return this.isRenewing() || this._state.isDue();
	}
	_handleAccepted(demand) {
		this._demands.handleAccepted(demand);
		if (this._state.phase === "failed" && !this._state.backoff) this._state.expire();
		if (this._state.phase === "stale") this.renew();
		else this._retryLater();
	}
	_sendReauth(waiters = this._waiters ?? []) {
		this._waiters = waiters;
		this._retryTimer.cancel();
		if (!this._settings.isConnected()) return this._finish();
		this._deadline.start(this._settings.timeout, () => this._finish());
		this.fetch((credentials) => this._handleCredentials(credentials), (cause, round) => {
			this._finish(round);
			this._actions.reportFailure(cause);
		});
	}
	_handleCredentials(credentials) {
		const { params, authToken, call } = credentials;
		const { isGuest } = this._connection;
		if (!this._settings.isConnected()) return;
		if (isGuest && hasToken(credentials)) {
			this._state.expire();
			this._actions.reconnect();
			return;
		}
		if (this._sent && this._state.isNewest(this._sent.call)) return;
		const payload = {
			auth_query: queryOf({
				...params,
				vsn: this._settings.vsn
			}),
			auth_token: authToken
		};
		this._sent = {
			ref: this._actions.makeRef(),
			call,
			lacksToken: !isGuest && !hasToken(credentials)
		};
		this._actions.sendReauth(this._sent.ref, payload);
	}
	_handleReply({ call, lacksToken }, reply) {
		if (reply?.status === "ok") this._demands.handleAccepted(call.demand);
		const kind = reply?.status === "error" && refusalKind(reply.response);
		if (kind === "other user" && this._settings.isConnected()) return this._handleOtherUser(call);
		if (kind && kind !== "other user" && !isTemporary(reply.response)) {
			if (kind !== "invalid token" || lacksToken) this._demands.handleRefusal(call.demand, reply.response?.reason ?? JSON.stringify(reply.response));
		}
		this._finish(call.round, reply);
	}
	_handleOtherUser(call) {
		if (this._state.isNewest(call)) {
			this._user += 1;
			this._state.expire();
			this._actions.reconnectAsOtherUser();
		} else if (call.round === this._state.round) {
			this._state.expire();
			this._sendReauth();
		}
	}
	_finish(round, reply) {
		const waiters = this._waiters ?? [];
		if (!this._settings.isConnected()) this._sent = void 0;
		const isRenewed = reply?.status === "ok";
		const isRefused = reply?.status === "error";
		const isForJoins = !waiters.length && this._actions.hasWaitingJoins();
		this._renewsChannels = reply?.response?.renews_channels === true;
		const isExpected = isForJoins && this._connection.isGuest;
		if (isRefused && !isExpected) this._actions.reportFailure(reply.response);
		if (round !== void 0 && round !== this._state.round) return;
		if (this._state.phase === "stale" && this._settings.isConnected()) return this._sendReauth();
		if (isRefused) {
			const kind = isTemporary(reply.response) ? "temporary" : "invalid";
			this._state.handleRefusal(isForJoins ? "no right" : kind);
		}
		if (isRenewed && this._state.phase === "fresh") this._acceptedRound = this._state.round;
		this._waiters = void 0;
		this._deadline.cancel();
		const graceMs = round === void 0 ? this._settings.connectTimeoutMs - this._settings.timeout : 0;
		this._retryLater(isRefused ? reply.response?.retry_after_ms : graceMs);
		for (const waiter of waiters) waiter(isRenewed);
		this._actions.resumeJoins(isRenewed, !isForJoins);
	}
	_retryLater(extraMs) {
		if (this._demands.isMet() || this._demands.refusal || !this._settings.isConnected()) this._retryTimer.reset();
		else this._retryTimer.scheduleTimeout(extraMs);
	}
};
function hasToken({ params, authToken }) {
	return Boolean(authToken || params?.token);
}
// js/wingbeat/socket.js
const STATES = [
	"connecting",
	"open",
	"closing",
	"closed"
];
var Socket = class {
	_channels = new Roster();
	conn = null;
	_callbacks = new Callbacks();
	_buffer = [];
	_ref = 0;
	_established = 0;
	_disconnects = [];
	joins;
	_token;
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
		this.reconnectWhenHidden = options.reconnectWhenHidden ?? true;
		this.history = options.history ?? true;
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
		const token = new SocketToken(this, this._tokenActions());
		const heartbeat = new Heartbeat(this, () => this._connector.abandon("heartbeat timeout", "heartbeat_timeout"));
		const report = (reason, cause) => this._report(reason, cause);
		const handleProgress = () => this._disconnect();
		const intent = () => this._connector.intent();
		const joins = new Joins(new JoinContext(this, token, heartbeat, {
			intent,
			report,
			handleProgress
		}));
		this._token = token;
		this._heartbeat = heartbeat;
		this.joins = joins;
		this._connector = new Connector(this, options, {
			token,
			heartbeat,
			joins,
			report,
			handleOpen: () => this._handleOpen(),
			handleFrame: (frame, handleDecoded) => this._handleFrame(frame, handleDecoded),
			handleMessage: (message) => this._handleMessage(message),
			handleDown: handleProgress,
			handleClose: (closed) => this._callbacks.call("close", closed)
		});
	}
	get channels() {
		return this._channels.all;
	}
	set channels(channels) {
		this._channels = new Roster();
		for (const channel of channels) this._channels.add(channel.member.id, channel);
	}
	connect(params) {
		this._disconnect(true);
		if (this._connector.intent() === "stopped") this.joins.finishLeaves();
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
		this._token.handleDisconnect();
		for (const join of this.joins.all()) join.finishAnswers();
		this._disconnect();
	}
	reauth() {
		const isLogin = this._disconnects.length > 0 || this._connector.intent() !== "started";
		this._token.handleDemand(isLogin);
		this.joins.handleDemand();
		if (isLogin || !this.isConnected()) this.joins.finishLeaves();
		this._disconnect();
		if (this._connector.intent() === "stopped") this._connector.abandon();
		return new Promise((resolve) => this._token.renew(resolve));
	}
	renewed(timeout = this.timeout) {
		return this._token.whenAccepted(timeout);
	}
	channel(topic, ...[params, options]) {
		const channel = new Channel(topic, params, this);
		channel.history = options?.history ?? (this.history ? void 0 : false);
		this._channels.add(channel.member.id, channel);
		return channel;
	}
	push(message, _channel) {
		const { conn } = this;
		const isOpen = conn?.readyState === 1 && conn.protocol !== "wingbeat.refusal";
		const hasRoom = isOpen ? (conn.bufferedAmount ?? 0) <= this.maxBufferedBytes || message.topic === "phoenix" || isControl(message.event) : this._buffer.length < this.maxBufferedMessages;
		if (hasRoom && isOpen) {
			if (this.logger) this._logMessage("push", message);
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
		for (const event of [
			"open",
			"close",
			"error",
			"message"
		]) for (const ref of refs) this._callbacks.remove(event, ref ?? 0);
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
		const params = {
			...this._connector.params ?? this.params,
			vsn: this.vsn
		};
		return endPointURL(this.endPoint, this.history ? {
			...params,
			phx_history: 1
		} : params);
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
		const { member } = channel;
		this._channels.remove(member.id);
		member.join.remove(member);
	}
	_disconnect(now) {
		if (!this._disconnects.length) return;
		if (!now && this.joins.hasUnsent() && this._connector.isLive()) return;
		for (const disconnect of this._disconnects.splice(0)) disconnect();
	}
	_tokenActions() {
		return {
			watchConnection: () => this._connector.watchAttempt(),
			makeRef: () => this.makeRef(),
			sendReauth: (ref, payload) => this.push({
				join_ref: null,
				ref,
				topic: "phoenix",
				event: "reauth",
				payload
			}),
			ping: (callback) => this.ping(callback),
			reconnect: () => this._connector.abandon(),
			reconnectAsOtherUser: () => this.joins.handleUserChange(() => this._connector.abandon("user changed")),
			reportFailure: (cause) => this._report("reauth_error", cause),
			hasWaitingJoins: () => this.joins.all().some((join) => join.token.isWaiting()),
			resumeJoins: (isRenewed, endsPauses) => {
				for (const join of this.joins.all()) join.handleSocketRenewal(isRenewed, endsPauses);
			}
		};
	}
	_handleOpen() {
		this._established += 1;
		for (const message of this._buffer.splice(0)) callSafely(() => this.push(message));
		this.joins.handleOpen();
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
	_handleFrame(data, handleDecoded) {
		this._heartbeat.handleFrame();
		try {
			this.decode(data, handleDecoded);
		} catch (error) {
			this._report("bad_message", error);
		}
	}
	_handleMessage(message) {
		if (this.logger) this._logMessage("receive", message);
		const finishPing = message.event === "phx_reply" && this._heartbeat.handleReply(message.ref);
		const isForSocket = message.topic === "phoenix";
		if (isForSocket && message.payload?.response?.at) this.joins.handlePosition(message.payload.response.at);
		this.joins.handleMessage(message);
		this._callbacks.call("message", message);
		if (finishPing) callSafely(finishPing, message.payload?.response);
		if (!isForSocket) return;
		if (message.event === "phx_channel_expiring") this.joins.handleExpiring(message.payload);
		else this._token.handleMessage(message);
	}
	_logMessage(kind, { topic, event, ref, payload }) {
		this.log(kind, `${topic} ${event} (${ref})`, filtered(event, payload));
	}
};
// js/wingbeat/follow.js
const MAX_SILENCE_MS = 35e3;
const MAX_RETRY_MS = 36e5;
const REVOKED_FOR_MS = 1e3;
const MAX_RETURNS = 4;
function follow(url, token, onEvent, { onError = () => {} } = {}) {
	const follower = new Follower(url, token, onEvent, onError);
	const unwatch = watchPage({
		leave: () => follower.suspend(),
		see: () => follower.resume()
	});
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
	_state = new TokenState();
	returnDeadline = new Deadline();
	returnsLeft = 0;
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
		const { lastId, token } = this;
		const state = this._state;
		const query = new URLSearchParams(lastId ? { last_event_id: lastId } : {});
		const fresh = await (state.takeSkipCache() ? token(true) : token());
		if (!signal.aborted) state.handleFetched();
		query.set("_wingbeat_nonce", nonce());
		const headers = { Accept: `text/event-stream; nonce=${nonce()}` };
		if (fresh) headers.Authorization = `Bearer ${fresh}`;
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
		if (event === "phx_close" && payload?.reason) this._state.expire();
		if (event === "phx_reply" && payload?.response?.right) this._state.expire();
		const isRevoked = event === "phx_close" && payload?.reason === "revoked";
		if (isRevoked) this.returnsLeft = MAX_RETURNS;
		if (isRevoked || event === "phx_reply" && payload?.response?.stale) this.returnLater();
		if (event === "phx_history") {
			if (!this.begun.has(topic) && !/[?&]last_event_id=[^&]/.test(this.url) && payload?.state === "recovered") payload.state = "new";
			this.begun.add(topic);
		}
		callSafely(this.onEvent, message);
	}
	returnLater() {
		if (this.returnsLeft === 0) return;
		const delay = REVOKED_FOR_MS * (1 + Math.random());
		this.retryMs = Math.max(this.retryMs, delay);
		this.returnDeadline.start(delay, () => {
			this.returnsLeft -= 1;
			this.hangUp();
			this.open();
		}, () => false);
	}
	expectInput() {
		const expire = () => this.fail(new Error(`expected input within ${MAX_SILENCE_MS} ms, got none`));
		this.deadline.start(MAX_SILENCE_MS, expire);
	}
	fail(error) {
		this.hangUp();
		this.openLater();
		callSafely(this.onError, error);
	}
	openLater() {
		this.deadline.start(this._state.limit(this.retryMs), () => this.open(), () => false);
	}
	hangUp() {
		this.request.abort();
		this.deadline.cancel();
		this.returnDeadline.cancel();
	}
	suspend() {
		this.suspended ??= this.request.signal.aborted ? "delay" : "request";
		if (this.suspended === "request") this._state.handleInterruption();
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
// js/wingbeat/token/cache.js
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
		if (!isId(id) || !token || typeof token !== "string") {
			const message = `expected JSON with token and id, or the status 401, got another response with the status ${status}`;
			throw new Error(message, { cause: { status } });
		}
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
// js/wingbeat/send_attempt.js
const TEMPORARY = /^((room )?(busy|unavailable)|too many rooms|no answer|not saved|unmatched topic|buffer_full)$/;
const TOO_LARGE = 1009;
async function outcomeOf(request) {
	if (request instanceof Push) return outcomeOfPush(request);
	const response = request;
	if (typeof response?.text === "function") return outcomeOfResponse(response);
	return mistake(new TypeError("a SendQueue's function must return a push, or the response of fetch"));
}
async function outcomeOfError(error) {
	const status = statusOf(error);
	if (!status) return {
		kind: "delayed",
		value: error
	};
	const response = error.response ?? error;
	if (response.bodyUsed === false) return outcomeOfResponse(response);
	return outcomeOfStatus(status, error.data ?? response.data, response.headers);
}
function mistake(error) {
	throwLater(error);
	return {
		kind: "rejected",
		value: error
	};
}
function outcomeOfPush(push) {
	return new Promise((resolve) => {
		push.whenAnswered(({ status, response }) => {
			if (push.closeCode === TOO_LARGE) return resolve({
				kind: "crashed",
				value: {
					source: "client",
					reason: "too_large"
				}
			});
			const isOutOfTime = status === "timeout" && push.ref !== null && response.reason !== "no_reply";
			resolve({
				kind: kindOfReply(push, status, response),
				value: response,
				retryAfterMs: response?.retry_after_ms,
				isOutOfTime
			});
		});
	});
}
function kindOfReply(push, status, response) {
	if (status === "ok") return "sent";
	if (status === "timeout") return response.reason === "no_reply" && push.channel.socket.isConnected() ? "crashed" : "delayed";
	if (response?.reason === "room crashed") return "crashed";
	return response?.retry === true || response?.retry_after_ms >= 0 || TEMPORARY.test(response?.reason) ? "delayed" : "rejected";
}
async function outcomeOfResponse(response) {
	const text = await response.text();
	let body = text;
	try {
		body = JSON.parse(text);
	} catch {
		if (response.redirected && response.ok) return {
			kind: "rejected",
			value: {
				status: 401,
				body: ""
			}
		};
	}
	if (response.ok) return {
		kind: "sent",
		value: body
	};
	return outcomeOfStatus(response.status, body, response.headers);
}
function outcomeOfStatus(status, body, headers) {
	const value = {
		status,
		body
	};
	if (status === 500) return {
		kind: "crashed",
		value
	};
	if (!isTemporaryStatus(status)) return {
		kind: "rejected",
		value
	};
	return {
		kind: "delayed",
		value,
		retryAfterMs: Number(headers?.get?.("Retry-After")) * 1e3
	};
}
// js/wingbeat/send_queue.js
const MAX_CRASHES = 5;
var SendQueue = class {
	unsent = [];
	_current;
	_lastPush;
	_deadline = new Deadline();
	_isStopped = false;
	_isStored = true;
	_unwatch;
	_send;
	_options;
	constructor(send, options = {}) {
		this._send = send;
		this._options = options;
		this.unsent = this._read() ?? [];
		if (options.storageKey) this._watchPage();
		if (this.unsent.length > 0) queueMicrotask(() => this._change(this.unsent));
	}
	add(fields) {
		if (this._isStopped) throw new Error("tried to add a message to a SendQueue after stop()");
		const message = {
			...fields,
			id: fields.id ?? randomId()
		};
		const known = this.unsent.find((unsent) => unsent.message.id === message.id);
		if (known && known.status !== "rejected") return known.message;
		this._change([...this._without(message.id), {
			message,
			status: "sending"
		}]);
		return message;
	}
	remove(id) {
		const others = this._without(id);
		if (others.length === this.unsent.length) return;
		if (this._current?.id === id) this._abandon();
		this._change(others);
	}
	stop() {
		this._isStopped = true;
		this._unwatch?.();
		this._abandon();
	}
	_watchPage() {
		let hasLeft = false;
		const leave = () => {
			hasLeft = true;
		};
		const see = () => {
			if (!hasLeft) return;
			hasLeft = false;
			this._restore();
		};
		this._unwatch = watchPage({
			leave,
			see
		});
	}
	_restore() {
		const stored = this._read();
		if (!stored) return;
		const own = this._isStored ? [] : this.unsent;
		const added = stored.filter(({ message }) => !own.some((unsent) => unsent.message.id === message.id));
		this._abandon();
		this._change([...own, ...added]);
	}
	_read() {
		return this._useStorage((key) => [...JSON.parse(sessionStorage.getItem(key) ?? "[]")]);
	}
	_without(id) {
		return this.unsent.filter(({ message }) => message.id !== id);
	}
	_abandon() {
		const push = this._current?.push;
		this._current = void 0;
		this._deadline.cancel();
		if (push && !push.ref) push.giveUp();
	}
	_change(unsent) {
		if (this._isStopped) return;
		this.unsent = unsent;
		this._isStored = false;
		this._useStorage((key) => {
			sessionStorage.removeItem(key);
			if (unsent.length > 0) sessionStorage.setItem(key, JSON.stringify(unsent));
			this._isStored = true;
		});
		if (this._options.onChange) callSafely(this._options.onChange, unsent);
		this._sendNext();
	}
	_useStorage(use) {
		try {
			if (this._options.storageKey) return use(this._options.storageKey);
		} catch (error) {
			console.warn("wingbeat: unsent messages won't survive a reload, because sessionStorage failed:", error);
		}
	}
	_sendNext() {
		if (this._current || this._isStopped) return;
		const next = this.unsent.find(({ status }) => status !== "rejected");
		if (!next) {
			this._lastPush = void 0;
			return;
		}
		this._current = {
			id: next.message.id,
			tries: 0,
			crashes: 0,
			timeouts: 0
		};
		this._attempt(this._current, next.message);
	}
	async _attempt(current, message) {
		const { kind, value, retryAfterMs, isOutOfTime } = await this._request(current, message);
		if (this._current !== current) return;
		this._deadline.cancel();
		if (kind === "sent") {
			if (this._options.onSent) callSafely(this._options.onSent, message, value);
			return this.remove(message.id);
		}
		current.tries += 1;
		if (kind === "crashed") current.crashes += 1;
		if (isOutOfTime) current.timeouts += 1;
		const status = kind === "rejected" || current.crashes === MAX_CRASHES ? "rejected" : "retrying";
		if (status === "rejected") this._current = void 0;
		else {
			const tries = current.push?.received?.status === "timeout" ? current.crashes + 1 : current.tries;
			const delay = retryAfterMs ? retryAfterMs + reconnectDelay(1) : reconnectDelay(tries);
			this._deadline.start(delay, () => this._attempt(current, message), () => false);
		}
		this._change(this.unsent.map((unsent) => unsent.message.id === message.id ? {
			message,
			status,
			error: value
		} : unsent));
	}
	_request(current, message) {
		if (this._lastPush?.isOfFormerUser()) return {
			kind: "rejected",
			value: {
				source: "client",
				reason: "user_changed"
			}
		};
		const controller = new AbortController();
		let request;
		try {
			request = this._send(message, controller.signal);
		} catch (error) {
			return mistake(error);
		}
		const factor = 2 ** current.timeouts;
		if (request instanceof Push) {
			if (factor > 1 && !request.received) request.changeTimeout(request.timeout * factor);
			current.push = request;
			this._lastPush = request;
			return outcomeOf(request);
		}
		return new Promise((resolve) => {
			const fail = (value) => resolve({
				kind: "delayed",
				value
			});
			this._deadline.start((this._options.timeout ?? 1e4) * factor, () => {
				resolve({
					kind: "delayed",
					value: new Error("the server did not answer in time"),
					isOutOfTime: true
				});
				controller.abort();
			});
			Promise.resolve(request).then(outcomeOf, outcomeOfError).then(resolve, fail);
		});
	}
};
function randomId() {
	return Array.from({ length: 32 }, () => Math.floor(Math.random() * 16).toString(16)).join("");
}
export { Channel, LongPoll, Presence, Push, RECONNECT_DELAYS, REJOIN_DELAYS, SendQueue, Serializer, SerializerV1, Socket, Timer, backoff, cachedToken, follow };
