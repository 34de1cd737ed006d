// @ts-nocheck: generated from testing.js; the types are in testing.d.ts
// testing/history.js
const MAX_MESSAGES = 100;
const positionOf = (number) => `@fa4e.${number}.0`;
const numberOf = (position) => Number(/^@fa4e\.(\d+)\.0$/.exec(position)?.[1]);
var History = class {
	#messages = [];
	#lostUpTo = 0;
	#counter;
	constructor(counter) {
		this.#counter = counter;
	}
	latest() {
		return positionOf(this.#counter.latest);
	}
	append(frameAt) {
		const number = ++this.#counter.latest;
		const frame = frameAt(positionOf(number));
		this.#messages.push({
			number,
			frame
		});
		for (const dropped of this.#messages.splice(0, this.#messages.length - MAX_MESSAGES)) this.#lostUpTo = dropped.number;
		return frame;
	}
	lose() {
		this.#messages = [];
		this.#lostUpTo = ++this.#counter.latest;
		return this.latest();
	}
	read(at, last) {
		if (at !== void 0 && numberOf(at) >= this.#lostUpTo) return {
			state: "recovered",
			at,
			frames: this.#messages.filter(({ number }) => number > numberOf(at)).map(({ frame }) => frame)
		};
		const recent = this.#messages.slice(Math.max(0, this.#messages.length - last));
		const start = recent[0] ? positionOf(recent[0].number - 1) : this.latest();
		return {
			state: at === void 0 ? "new" : "gap",
			at: start,
			frames: recent.map(({ frame }) => frame)
		};
	}
};
// testing/network.js
const CONNECTING = 0;
const OPEN = 1;
const CLOSING = 2;
const CLOSED = 3;
var Network = class {
	#queue = [];
	#isFlushing = false;
	#isCut = false;
	links = new Set();
	transport(accept) {
		const network = this;
		return class extends Link {
			constructor(url) {
				super(url, network, accept);
				network.links.add(this);
				network.#admit(this);
			}
		};
	}
	enqueue(event) {
		if (this.#queue.push(event) === 1) Promise.resolve().then(() => this.flush());
	}
	flush() {
		if (this.#isFlushing) return;
		this.#isFlushing = true;
		try {
			while (this.#queue.length > 0) this.#queue.shift()?.();
		} finally {
			this.#isFlushing = false;
		}
	}
	cut() {
		this.flush();
		this.#isCut = true;
		for (const link of this.links) if (link.readyState === OPEN) this.enqueue(() => link.end(1006, ""));
		this.flush();
	}
	restore() {
		this.#isCut = false;
		for (const link of this.links) this.#admit(link);
		this.flush();
	}
	#admit(link) {
		this.enqueue(() => {
			if (!this.#isCut && link.readyState === CONNECTING) link.open();
		});
	}
};
var Link = class {
	readyState = CONNECTING;
	bufferedAmount = 0;
	protocol = "";
	binaryType = "arraybuffer";
	onopen = null;
	onmessage = null;
	onerror = null;
	onclose = null;
	#peer;
	#network;
	#accept;
	constructor(url, network, accept) {
		this.url = url;
		this.#network = network;
		this.#accept = accept;
	}
	get [Symbol.toStringTag]() {
		return "WebSocket";
	}
	send(frame) {
		this.#network.enqueue(() => this.#peer?.handleFrame(frame));
	}
	close(code = 1005, reason = "") {
		if (this.readyState >= CLOSING) return;
		const closeCode = this.readyState === OPEN ? code : 1006;
		this.readyState = CLOSING;
		this.#network.enqueue(() => this.end(closeCode, reason));
	}
	open() {
		this.readyState = OPEN;
		this.#peer = this.#accept(this);
		this.onopen?.({});
	}
	deliver(data) {
		this.#network.enqueue(() => {
			if (this.readyState === OPEN) this.onmessage?.({ data });
		});
	}
	end(code, reason) {
		if (this.readyState === CLOSED) return;
		this.readyState = CLOSED;
		this.#network.links.delete(this);
		this.#peer?.handleClose();
		this.#peer = void 0;
		this.onclose?.({
			code,
			reason,
			wasClean: code !== 1006
		});
	}
};
// testing/rules.js
const PERMISSIONS = [
	"join",
	"watch",
	"presence",
	"send"
];
const RESERVED_EVENT = /^(phx_|chan_reply_|(disconnect|heartbeat|reauth|presence_(state|diff|count)|wingbeat_dropped)$)/;
const RESERVED_TOPIC = /^(phoenix$|phx_|(private\/)?realtime:)/;
function matches(pattern, topic) {
	if (pattern === "*") return topic.includes(":");
	return pattern.endsWith("*") ? topic.startsWith(pattern.slice(0, -1)) : topic === pattern;
}
function checkPatterns(patterns) {
	const isPattern = (pattern) => typeof pattern === "string" && /^[^*=]*\*?$/.test(pattern);
	if (!Array.isArray(patterns) || !patterns.every(isPattern)) throw new TypeError(`expected a list of patterns such as ["board:*"], found ${JSON.stringify(patterns)}`);
}
function checkPermissions(topics) {
	checkPatterns(Object.keys(topics));
	for (const list of Object.values(topics)) checkPermissionList(list);
}
function checkPermissionList(list) {
	if (!Array.isArray(list) || !list.every((name) => PERMISSIONS.includes(name))) throw new TypeError(`expected a list of permissions (${PERMISSIONS.join(", ")}), found ${JSON.stringify(list)}`);
}
function permissionsIn(topics, topic) {
	if (RESERVED_TOPIC.test(topic)) return new Set();
	const granted = new Set(Object.entries(topics).flatMap(([pattern, list]) => matches(pattern, topic) ? list : []));
	if (granted.has("presence")) granted.add("watch");
	if (granted.size > 0) granted.add("join");
	return granted;
}
function isReserved(event) {
	return RESERVED_EVENT.test(event);
}
function checkEvent(event) {
	if (typeof event !== "string") throw new TypeError(`expected a string as the event, found ${typeof event}`);
	if (isReserved(event)) throw new TypeError(`the event "${event}" is reserved by the protocol`);
}
// wingbeat/base64.js
const toLetters = (bytes) => Array.from(bytes, (byte) => String.fromCharCode(byte)).join("");
const toBytes = (letters) => Uint8Array.from(letters, (letter) => letter.charCodeAt(0));
function encodeUtf8(text) {
	return toBytes(unescape(encodeURIComponent(text.replace(/[\ud800-\udfff]/gu, "�"))));
}
function decodeUtf8(bytes) {
	return decodeURIComponent(escape(toLetters(bytes)));
}
// testing/session.js
const MAX_PUSH_BYTES = 65536;
const MAX_STATE_BYTES = 1024;
var Session = class {
	#members = new Map();
	#link;
	#user;
	#topicOf;
	#pushes;
	static userOf(claims) {
		if (typeof claims?.sub !== "string" && typeof claims?.sub !== "number") throw new TypeError(`expected claims such as { sub: "ann" }, found ${JSON.stringify(claims)}`);
		const { sub, info = {}, topics = { "*": ["presence", "send"] } } = claims;
		checkPermissions(topics);
		return {
			sub: String(sub),
			info,
			topics,
			changedPermissions: new Map()
		};
	}
	constructor(link, user, topicOf, pushes) {
		this.#link = link;
		this.#user = user;
		this.#topicOf = topicOf;
		this.#pushes = pushes;
	}
	handleFrame(frame) {
		const message = decode(frame);
		const { joinRef, topic, event } = message;
		const member = this.#members.get(topic);
		if (topic === "phoenix" && event !== "phx_join") return this.#answerHeartbeat(message);
		if (event === "phx_join") return this.#join(message);
		if (member && joinRef !== null && joinRef !== member.joinRef) return;
		if (event === "phx_leave") {
			this.#reply(message);
			return this.#leave(topic);
		}
		if (!member) return this.#reply({
			...message,
			joinRef: null
		}, { reason: "unmatched topic" });
		if (event === "reauth") return this.#reply(message);
		const rejection = event === "phx_presence" ? this.#setState(member, topic, message.payload) : this.#relay(member, message);
		this.#reply(message, rejection);
	}
	handleClose() {
		for (const topic of [...this.#members.keys()]) this.#leave(topic);
	}
	#answerHeartbeat({ ref, payload: question }) {
		const history = Array.from(this.#members.keys(), (topic) => this.#topicOf(topic).history).find(Boolean);
		const idle = this.#members.has(question?.topic) ? true : void 0;
		const joins = question?.joins === true ? "plain" : void 0;
		const payload = {
			response: {
				at: history?.latest(),
				idle,
				joins
			},
			status: "ok"
		};
		this.#link.deliver(JSON.stringify([
			null,
			ref,
			"phoenix",
			"phx_reply",
			payload
		]));
	}
	#join(message) {
		const { joinRef, topic: name, payload } = message;
		const changed = this.#user.changedPermissions.get(name);
		const permissions = permissionsIn(changed ? { [name]: changed } : this.#user.topics, name);
		if (!permissions.has("join")) {
			const reason = `missing the permission join in ${name}: none of the client's patterns matches`;
			this.#reply(message, {
				reason,
				topic: name,
				right: "join",
				patterns: Object.keys(this.#user.topics)
			});
			return;
		}
		const topic = this.#topicOf(name);
		const earlier = this.#members.get(name);
		if (earlier) topic.push(earlier, "phx_handover", {});
		this.#reply(message);
		const deliver = (frame) => this.#link.deliver(frame);
		const member = {
			joinRef,
			user: this.#user.sub,
			permissions,
			deliver,
			revoke: () => this.#leave(name, "revoked")
		};
		const asksForHistory = topic.history && /[?&]phx_history=1(&|$)/.test(this.#link.url);
		if (payload?.phx_history || asksForHistory) topic.catchUp(member, payload?.phx_history ?? {});
		this.#closeChannel(name);
		if (permissions.has("presence")) {
			if (this.#setState(member, name, payload?.phx_presence)) topic.track(this, this.#user.sub, this.#user.info);
		}
		this.#members.set(name, member);
		topic.add(member);
		if (permissions.has("watch")) topic.push(member, "presence_state", topic.presences());
	}
	#leave(topic, reason) {
		this.#closeChannel(topic, reason);
		this.#topicOf(topic).track(this, this.#user.sub, null);
	}
	#closeChannel(topic, reason) {
		const member = this.#members.get(topic);
		if (!member) return;
		this.#members.delete(topic);
		this.#topicOf(topic).remove(member);
		member.deliver(JSON.stringify([
			member.joinRef,
			reason ? null : member.joinRef,
			topic,
			"phx_close",
			{ reason }
		]));
	}
	#setState(member, topic, payload) {
		if (!member.permissions.has("send")) return missing("send", topic);
		if (!member.permissions.has("presence")) return missing("presence", topic);
		const state = payload?.state ?? null;
		const bytes = encodeUtf8(JSON.stringify(state)).length;
		if (bytes > MAX_STATE_BYTES) return { reason: `expected at most ${MAX_STATE_BYTES} bytes in the presence state, found ${bytes}` };
		const { sub, info } = this.#user;
		this.#topicOf(topic).track(this, sub, state === null ? info : {
			...info,
			phx_state: state
		});
	}
	#relay(member, { topic, event, payload }) {
		if (!member.permissions.has("send")) return missing("send", topic);
		if (isReserved(event)) return { reason: `the event "${event}" is reserved by the protocol` };
		if (payload === void 0) return { reason: "expected JSON as the payload, found bytes" };
		const bytes = encodeUtf8(event + JSON.stringify(payload)).length;
		if (bytes > MAX_PUSH_BYTES) return { reason: `expected at most ${MAX_PUSH_BYTES} bytes in event and payload, found ${bytes}` };
		this.#pushes.push({
			topic,
			event,
			payload
		});
		this.#topicOf(topic).relay({
			from: this.#user.sub,
			event,
			payload
		}, member);
	}
	#reply({ joinRef, ref, topic }, rejection) {
		const payload = {
			response: rejection ?? {},
			status: rejection ? "error" : "ok"
		};
		this.#link.deliver(JSON.stringify([
			joinRef,
			ref,
			topic,
			"phx_reply",
			payload
		]));
	}
};
function missing(right, topic) {
	return {
		reason: `missing the permission ${right} in ${topic}`,
		topic,
		right
	};
}
function decode(frame) {
	const [joinRef, ref, topic, event, payload] = typeof frame === "string" ? JSON.parse(frame) : headerOf(new Uint8Array(frame));
	return {
		joinRef,
		ref,
		topic,
		event,
		payload
	};
}
function headerOf(bytes) {
	let end = 5;
	return Array.from(bytes.subarray(1, end), (length) => {
		end += length;
		return decodeUtf8(bytes.subarray(end - length, end));
	});
}
// testing/topic.js
var FakeTopic = class {
	#members = new Set();
	#waiting = [];
	#metas = new Map();
	#metaRefs = 0;
	constructor(name, history) {
		this.name = name;
		this.history = history;
	}
	hasMembers() {
		return this.#members.size > 0;
	}
	whenJoined() {
		return this.hasMembers() ? Promise.resolve() : new Promise((resolve) => this.#waiting.push(resolve));
	}
	add(member) {
		this.#members.add(member);
		for (const resolve of this.#waiting.splice(0)) resolve();
	}
	remove(member) {
		this.#members.delete(member);
	}
	revoke(user) {
		for (const member of this.#members) if (member.user === user) member.revoke();
	}
	push(member, event, payload) {
		member.deliver(JSON.stringify([
			member.joinRef,
			null,
			this.name,
			event,
			payload
		]));
	}
	broadcast(event, payload) {
		const frameAt = (position) => JSON.stringify([
			null,
			position,
			this.name,
			event,
			payload
		]);
		const frame = this.history?.append(frameAt) ?? frameAt(null);
		for (const member of this.#members) member.deliver(frame);
	}
	relay(push, sender) {
		this.#sendUnstored("client", push, (member) => member !== sender);
	}
	catchUp(member, { at, self = "self", last = 0 }) {
		if (!this.history) {
			this.push(member, "phx_history", {
				at: "none",
				kept: false,
				missed: 0,
				state: at === void 0 ? "new" : "gap"
			});
			return;
		}
		const { frames, ...start } = this.history.read(at, last);
		this.push(member, "phx_history", {
			...start,
			missed: frames.length,
			self
		});
		for (const frame of frames) member.deliver(frame);
	}
	loseHistory() {
		if (!this.history) throw new Error(`expected a topic with history, found "${this.name}": add it to the history option of FakeServer`);
		const at = this.history.lose();
		for (const member of this.#members) this.push(member, "phx_history", {
			at,
			state: "gap"
		});
	}
	track(owner, user, fields) {
		const before = this.#metas.get(owner);
		const text = JSON.stringify(fields);
		if (text === (before?.text ?? "null")) return;
		const meta = fields && {
			...JSON.parse(text),
			phx_ref: `${++this.#metaRefs}`,
			phx_ref_prev: before?.meta.phx_ref
		};
		this.#metas.delete(owner);
		if (meta) this.#metas.set(owner, {
			user,
			text,
			meta
		});
		const listOf = (changed) => changed ? { [user]: { metas: [changed] } } : {};
		const diff = {
			joins: listOf(meta),
			leaves: listOf(before?.meta)
		};
		this.#sendUnstored("presence_diff", diff, (member) => member.permissions.has("watch"));
	}
	presences() {
		const list = Object.create(null);
		for (const { user, meta } of this.#metas.values()) list[user] = { metas: [...list[user]?.metas ?? [], meta] };
		return list;
	}
	#sendUnstored(event, payload, isReceiver) {
		const frame = JSON.stringify([
			null,
			null,
			this.name,
			event,
			payload
		]);
		for (const member of this.#members) if (isReceiver(member)) member.deliver(frame);
	}
};
// testing.js
var FakeServer = class {
	#network = new Network();
	#topics = new Map();
	#pushes = [];
	#users = [];
	#counter = { latest: 0 };
	#historyPatterns;
	constructor({ history = [] } = {}) {
		checkPatterns(history);
		this.#historyPatterns = history;
	}
	socketOptions(claims) {
		const user = Session.userOf(claims);
		this.#users.push(user);
		const topicOf = (name) => this.#topic(name);
		return {
			transport: this.#network.transport((link) => new Session(link, user, topicOf, this.#pushes)),
			vsn: "2.0.0",
			authToken: void 0,
			longPollFallbackMs: void 0,
			reconnectAfterMs: () => 0
		};
	}
	broadcast(topic, event, payload = {}) {
		checkEvent(event);
		if (Object.prototype.toString.call(payload) !== "[object Object]") throw new TypeError(`expected an object as the payload of "${event}"`);
		this.#change(topic, (found) => found.broadcast(event, payload));
	}
	pushAs(user, topic, event, payload = {}) {
		checkEvent(event);
		this.#change(topic, (found) => found.relay({
			from: String(user),
			event,
			payload
		}));
	}
	setPresence(topic, user, meta) {
		if (typeof meta !== "object") throw new TypeError(`expected an object or null as the meta, found ${typeof meta}`);
		this.#change(topic, (found) => found.track(`user ${user}`, String(user), meta));
	}
	gap(topic) {
		this.#change(topic, (found) => found.loseHistory());
	}
	revoke(user, topic, permissions = []) {
		checkPermissionList(permissions);
		const revoked = this.#users.filter(({ sub }) => sub === String(user));
		if (revoked.length === 0) throw new Error(`expected a user that was passed to socketOptions, found ${JSON.stringify(user)}`);
		this.#change(topic, (found) => {
			for (const { changedPermissions } of revoked) changedPermissions.set(topic, [...permissions]);
			found.revoke(String(user));
		});
	}
	disconnect() {
		this.#network.cut();
	}
	reconnect() {
		this.#network.restore();
	}
	async joined(topic) {
		this.#network.flush();
		await this.#topic(topic).whenJoined();
		this.#network.flush();
	}
	presence(topic) {
		this.#network.flush();
		return JSON.parse(JSON.stringify(this.#topic(topic).presences()));
	}
	get pushes() {
		this.#network.flush();
		return [...this.#pushes];
	}
	get topics() {
		this.#network.flush();
		return [...this.#topics.values()].filter((topic) => topic.hasMembers()).map((topic) => topic.name);
	}
	#change(topic, change) {
		this.#network.flush();
		change(this.#topic(topic));
		this.#network.flush();
	}
	#topic(name) {
		if (typeof name !== "string") throw new TypeError(`expected a string as the topic, found ${typeof name}`);
		const hasHistory = this.#historyPatterns.some((pattern) => matches(pattern, name));
		const topic = this.#topics.get(name) ?? new FakeTopic(name, hasHistory ? new History(this.#counter) : void 0);
		this.#topics.set(name, topic);
		return topic;
	}
};
export { FakeServer };
