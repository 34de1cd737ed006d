// @ts-nocheck: generated from stream.js; the types are in stream.d.ts
// stream/error.js
const MESSAGES = {
	stopped: "The answer was stopped.",
	failed: "The answer couldn't be completed.",
	superseded: "The answer was replaced by a newer one.",
	incomplete: "Part of the answer didn't arrive.",
	silent: "The answer stopped arriving.",
	unreachable: "The answer can't be shown live, because there's no connection.",
	no_history: "The answer can't be shown live.",
	refused: "You don't have access to this answer."
};
function streamError(topic, code, why, reason = null) {
	const cause = new Error(`cannot read the answer in "${topic}": ${why}`);
	const error = Object.assign(new Error(MESSAGES[code], { cause }), {
		code,
		reason
	});
	if (code === "stopped") error.name = "AbortError";
	return error;
}
function abortError(signal) {
	return signal.reason ?? Object.assign(new Error("the request was aborted"), { name: "AbortError" });
}
// stream/piece.js
const MAX_REASON_BYTES = 256;
const isId = (value) => typeof value === "string" && /^[0-9a-f]{20}$/.test(value);
const FIELDS = new Map([
	["answer", isId],
	["attempt", isId],
	["continues", isId],
	["n", (value) => Number.isSafeInteger(value) && value >= 0],
	["text", (value) => typeof value === "string"],
	["end", (value) => value === "ok" || value === "stopped" || value === "failed"],
	["reason", (value) => typeof value === "string" && new TextEncoder().encode(value).length <= MAX_REASON_BYTES]
]);
function parsePiece(payload) {
	if (typeof payload !== "object" || payload === null) return void 0;
	const fields = {};
	for (const [name, value] of Object.entries(payload)) {
		const isValid = FIELDS.get(name);
		if (!isValid) return void 0;
		if (value === null) continue;
		if (!isValid(value)) return void 0;
		fields[name] = value;
	}
	const action = actionOf(fields);
	return action && {
		answer: "",
		attempt: "",
		...fields,
		action
	};
}
function startsAfresh({ action, n, continues }) {
	return (action === "ask" || n === 0) && !continues;
}
function actionOf({ answer, attempt, n, text, continues, end, reason }) {
	if (reason !== void 0 && !end) return void 0;
	if (n !== void 0 && text !== void 0) return "write";
	if (n !== void 0 || text !== void 0 || attempt) return void 0;
	if (!end) return answer ? "ask" : void 0;
	return end === "stopped" && !continues ? "stop" : void 0;
}
// wingbeat/page.js
const isHidden = () => globalThis.document?.visibilityState === "hidden";
// stream/silence.js
const SILENCE_MS = 6e4;
const MAX_DELAY_MS = 2 ** 31 - 1;
var SilenceTimer = class {
	#timer;
	#socket;
	#limitMs;
	#onSilence;
	constructor(socket, limitMs, onSilence) {
		this.#socket = socket;
		this.#limitMs = limitMs;
		this.#onSilence = onSilence;
	}
	restart(atMostMs = MAX_DELAY_MS) {
		this.stop();
		const confirm = () => {
			if (this.#timer === timer) this.#onSilence();
		};
		const timer = setTimeout(() => this.#socket.ping(confirm), Math.min(this.#limitMs, atMostMs));
		this.#timer = timer;
	}
	stop() {
		clearTimeout(this.#timer);
		this.#timer = void 0;
	}
};
// stream/absence.js
const STEPS = 10;
var AbsenceTimer = class {
	#timer;
	#subscription;
	#onAbsence;
	constructor(subscription, onAbsence) {
		this.#subscription = subscription;
		this.#onAbsence = onAbsence;
	}
	start(limitMs) {
		if (this.#timer === void 0) this.#wait(Math.min(limitMs / STEPS, MAX_DELAY_MS), STEPS);
	}
	stop() {
		clearTimeout(this.#timer);
		this.#timer = void 0;
	}
	#wait(stepMs, stepsLeft) {
		this.#timer = setTimeout(() => {
			if (isHidden() || globalThis.navigator?.onLine === false || this.#subscription.isSocketStopped) return this.#wait(stepMs, STEPS);
			if (stepsLeft > 1) return this.#wait(stepMs, stepsLeft - 1);
			this.#timer = void 0;
			this.#onAbsence();
		}, stepMs);
		this.#timer.unref?.();
	}
};
// stream/body.js
var Body = class {
	#encoder = new TextEncoder();
	#controller;
	#error;
	#maxUnreadBytes;
	constructor(maxUnreadBytes, onCancel) {
		this.#maxUnreadBytes = maxUnreadBytes;
		this.stream = new ReadableStream({
			start: (controller) => {
				this.#controller = controller;
			},
			pull: () => this.#failIfRead(),
			cancel: () => {
				this.#controller = void 0;
				onCancel?.();
			}
		}, {
			highWaterMark: maxUnreadBytes,
			size: (bytes) => bytes.length
		});
	}
	get isFull() {
		return Number(this.#controller?.desiredSize) <= 0;
	}
	write(text) {
		if (!this.#error) this.#controller?.enqueue(this.#encoder.encode(text));
	}
	close() {
		this.#controller?.close();
		this.#controller = void 0;
	}
	fail(error) {
		this.#error = error;
		this.#failIfRead();
	}
	abort(error) {
		this.#controller?.error(error);
		this.#controller = void 0;
	}
	#failIfRead() {
		if (this.#error && this.#controller?.desiredSize === this.#maxUnreadBytes) this.abort(this.#error);
	}
};
// stream/reader.js
const MAX_UNREAD_BYTES = 16777216;
const FORGOTTEN_SILENCE_MS = 5e3;
var Reader = class {
	role = "reader";
	body = new Body(MAX_UNREAD_BYTES, () => this.#release());
	#attempt;
	#written = 0;
	#lastLifeAt = Date.now();
	#subscription;
	#options;
	#silence;
	#absence;
	#hasJoined = false;
	#abort = () => {
		this.#release();
		this.body.abort(abortError(this.#options.signal));
	};
	constructor(subscription, options) {
		this.#subscription = subscription;
		this.#options = options;
		this.#silence = new SilenceTimer(subscription.socket, options.silenceMs, () => this.#failAsSilent());
		this.#absence = new AbsenceTimer(subscription, () => this.#failAsUnreachable());
		options.signal?.addEventListener("abort", this.#abort);
		subscription.add(this, options.token);
	}
	update() {
		const { transcript, hasCaughtUp } = this.#subscription;
		const answer = transcript.current;
		if (!answer || !hasCaughtUp && !this.#attempt) return;
		const wanted = this.#options.answer ?? answer.id;
		if (answer.id < wanted) return;
		if (answer.id > wanted || this.#attempt && this.#attempt !== answer.attempt) return this.#fail("superseded", "a newer question or attempt has replaced it", "superseded");
		if (!this.#attempt) this.#start(answer);
		const texts = this.#attempt?.texts.slice(this.#written - this.#attempt.dropped) ?? [];
		if (texts.length > 0) {
			if (this.body.isFull) return this.#fail("incomplete", `the page has left ${MAX_UNREAD_BYTES} bytes of the body unread`);
			this.body.write(texts.join(""));
			this.#written += texts.length;
		}
		if (answer.end) this.#finish(answer);
		else if (this.#hasExpired()) this.#failAsSilent();
	}
	handleJoin() {
		this.#hasJoined = true;
		this.#absence.stop();
		this.#awaitPiece();
	}
	handleInterruption() {
		const { silenceMs } = this.#options;
		this.#silence.stop();
		this.#absence.start(this.#hasJoined ? Math.max(silenceMs, SILENCE_MS) : silenceMs);
	}
	handleGap() {
		if (this.#isForgotten()) this.#awaitPiece();
	}
	handleLife() {
		this.#lastLifeAt = Date.now();
		this.#awaitPiece();
	}
	handleFailure(error) {
		this.#release();
		this.body.fail(error);
	}
	#start(answer) {
		const { attempt } = answer;
		if (attempt.dropped > 0 || attempt.texts.length === 0 && attempt.progress !== "whole") return;
		const before = this.#options.isResume ? this.#subscription.transcript.textBefore(answer) : "";
		if (before === void 0) return;
		this.#attempt = attempt;
		if (before) this.body.write(before);
	}
	#finish({ end, reason, attempt }) {
		const suffix = reason ? `: ${reason}` : "";
		if (end === "stopped") return this.#fail("stopped", `it was stopped${suffix}`, reason);
		if (end === "failed") return this.#fail("failed", `the worker has reported an error${suffix}`, reason);
		if (attempt.progress !== "whole") return this.#fail("incomplete", `piece ${attempt.next} is missing: the history or the worker has dropped it`);
		if (!this.#attempt) return this.#fail("incomplete", "its start, or an answer that it continues, was dropped");
		this.#release();
		this.body.close();
	}
	#isForgotten() {
		const subscription = this.#subscription;
		const { current } = subscription.transcript;
		const isCurrent = (this.#options.answer ?? current?.id) === current?.id;
		return subscription.isForgotten && isCurrent && subscription.has("watcher");
	}
	#hasExpired() {
		return Date.now() - this.#lastLifeAt > this.#options.silenceMs && this.#subscription.hasCaughtUp && this.#isForgotten();
	}
	#awaitPiece() {
		this.#silence.restart(this.#isForgotten() ? FORGOTTEN_SILENCE_MS : void 0);
	}
	#failAsSilent() {
		const why = this.#isForgotten() ? "the history has dropped it, and no further piece has arrived" : `expected a piece within ${this.#options.silenceMs} ms, got none: the worker has died or has not started, or the history has expired`;
		this.#fail("silent", why, "lost");
	}
	#failAsUnreachable() {
		this.#fail("unreachable", `expected to join the topic, but the time is up: Wingbeat is down, the socket's URL is wrong, or a firewall or a Content-Security-Policy blocks it`);
		this.#subscription.reportUnreachable();
	}
	#fail(code, why, reason) {
		this.handleFailure(streamError(this.#subscription.topic, code, why, reason));
	}
	#release() {
		this.#silence.stop();
		this.#absence.stop();
		this.#options.signal?.removeEventListener("abort", this.#abort);
		this.#subscription.remove(this);
	}
};
// stream/requests.js
const bySocket = new WeakMap();
var Requests = class Requests {
	watchers = new Set();
	#count = 0;
	static of(socket) {
		if (typeof socket?.channel !== "function") throw new TypeError(`expected a Socket, got ${typeof socket}`);
		const requests = bySocket.get(socket) ?? new Requests();
		bySocket.set(socket, requests);
		return requests;
	}
	get isPending() {
		return this.#count > 0;
	}
	begin(isResume) {
		this.#count += 1;
		if (!isResume) for (const watcher of this.watchers) watcher.handleAsk();
	}
	end(isFailedResume) {
		if (isFailedResume) for (const watcher of this.watchers) watcher.handleFailedResume();
		this.#count -= 1;
		for (const watcher of this.watchers) watcher.update();
	}
};
// stream/transcript.js
const MAX_KEPT_LENGTH = 33554432;
var Attempt = class {
	texts = [];
	dropped = 0;
	next = 0;
	progress = "waiting";
	constructor(id) {
		this.id = id;
	}
	get hasEnded() {
		return this.progress === "whole" || this.progress === "incomplete";
	}
	add({ n, text, end }) {
		if (this.hasEnded) return 0;
		const isNext = n === this.next;
		if (!end) this.progress = "writing";
		else this.progress = isNext ? "whole" : "incomplete";
		if (!isNext) return 0;
		this.next += 1;
		if (!text) return 0;
		this.texts.push(text);
		return text.length;
	}
	dropText() {
		this.dropped += this.texts.length;
		this.texts = [];
	}
};
var Answer = class {
	attempt = new Attempt("");
	end = null;
	reason = null;
	continues;
	constructor(id) {
		this.id = id;
	}
	stop({ reason }) {
		if (this.end === "stopped") return;
		this.end = "stopped";
		this.reason = reason ?? null;
	}
	add(piece) {
		if (piece.attempt > this.attempt.id) {
			this.attempt = new Attempt(piece.attempt);
			if (this.end !== "stopped") this.#setEnding(void 0);
		}
		if (!this.end) this.#setEnding(piece);
		this.continues ??= piece.continues;
		return piece.action === "write" ? this.attempt.add(piece) : 0;
	}
	#setEnding(piece) {
		this.end = piece?.end ?? null;
		this.reason = piece?.reason ?? null;
	}
};
var Transcript = class {
	current;
	#answers = new Map();
	#keptLength = 0;
	add(piece) {
		if (!this.current || piece.answer > this.current.id) this.#begin(piece.answer);
		const answer = this.#answers.get(piece.answer);
		if (!answer || answer.end === "ok") return false;
		if (piece.action === "stop") answer.stop(piece);
		if (piece.action === "stop" || piece.attempt < answer.attempt.id) return false;
		if (this.#keptLength > MAX_KEPT_LENGTH) this.#dropText();
		this.#keptLength += answer.add(piece);
		if (answer !== this.current) return false;
		if (startsAfresh(piece) && !answer.continues) this.#dropEarlierAnswers(answer);
		return true;
	}
	textBefore(answer) {
		let text = "";
		let later = answer;
		while (later.continues) {
			const earlier = this.#answers.get(later.continues);
			if (!earlier || earlier.id >= later.id || earlier.end !== "ok") return void 0;
			if (earlier.attempt.progress !== "whole" || earlier.attempt.dropped > 0) return void 0;
			text = earlier.attempt.texts.join("") + text;
			later = earlier;
		}
		return text;
	}
	#begin(id) {
		this.current = new Answer(id);
		this.#answers.set(id, this.current);
		const [lowest = ""] = this.#answers.keys();
		if (this.#answers.size > 1001) this.#answers.delete(lowest);
	}
	#dropEarlierAnswers(current) {
		this.#answers = new Map([[current.id, current]]);
		this.#keptLength = current.attempt.texts.reduce((sum, text) => sum + text.length, 0);
	}
	#dropText() {
		for (const { attempt } of this.#answers.values()) attempt.dropText();
		this.#keptLength = 0;
	}
};
// stream/subscription.js
const WHOLE_HISTORY = 2 ** 31 - 1;
const TEMPORARY_REASONS = [
	"not ready",
	"unavailable",
	"join timeout",
	"closed",
	"token_expired",
	"revoked",
	"params_error"
];
const subscriptions = new WeakMap();
var Subscription = class Subscription {
	transcript = new Transcript();
	isForgotten = false;
	#subscribers = new Set();
	#channel;
	#missed = 1e400;
	#hasHistory = true;
	#token;
	#mayTokenBeCached = false;
	static of(socket, topic) {
		const topics = subscriptions.get(socket) ?? new Map();
		subscriptions.set(socket, topics);
		if (!topics.has(topic)) topics.set(topic, new Subscription(socket, topic));
		return topics.get(topic);
	}
	constructor(socket, topic) {
		this.socket = socket;
		this.topic = topic;
	}
	get hasCaughtUp() {
		return this.#missed === 0;
	}
	get isSocketStopped() {
		return this.#channel?.member.join.isSocketStopped() ?? false;
	}
	has(role) {
		return [...this.#subscribers].some((subscriber) => subscriber.role === role);
	}
	add(subscriber, token) {
		if (token && !this.#token) this.#leave();
		if (token) this.#token = token;
		this.#subscribers.add(subscriber);
		if (!this.#channel) return this.#join();
		if (!this.#channel.isJoined()) return subscriber.handleInterruption();
		subscriber.handleJoin();
		if (this.#hasHistory) subscriber.update();
		else this.#reportNoHistory(subscriber);
	}
	remove(subscriber) {
		if (!this.#subscribers.delete(subscriber)) return;
		if (this.#subscribers.size > 0) {
			for (const other of this.#subscribers) if (other.role === "watcher") other.update();
			return;
		}
		subscriptions.get(this.socket)?.delete(this.topic);
		this.#leave();
	}
	reportUnreachable() {
		for (const subscriber of this.#subscribers) subscriber.handleUnreachable?.();
	}
	#join() {
		this.#handleInterruption();
		const params = this.#token ? this.#joinParams.bind(this) : {};
		const channel = this.socket.channel(this.topic, params, { history: { last: WHOLE_HISTORY } });
		this.#channel = channel;
		const whileOpen = (handle) => (payload) => {
			if (this.#channel === channel) handle(payload ?? {});
		};
		channel.onMessage = (event, payload, position) => {
			if (this.#channel === channel && !event.startsWith("phx_")) this.#handleBroadcast(event, payload, position);
			return payload;
		};
		channel.on("phx_history", whileOpen((history) => this.#handleHistory(history)));
		channel.onError(whileOpen(() => this.#handleInterruption()));
		channel.onClose(whileOpen(() => this.#fail("the channel was closed, for example by a kick")));
		channel.join().receive("ok", whileOpen(() => this.#handleJoin())).receive("error", whileOpen((rejection) => this.#handleRejection(rejection)));
	}
	async #joinParams(...args) {
		const given = this.#token;
		this.#mayTokenBeCached = typeof given === "function" && !args[0];
		const token = typeof given === "function" ? await given(...args) : given;
		return token ? { token } : {};
	}
	#leave() {
		const channel = this.#channel;
		this.#channel = void 0;
		this.#handleInterruption();
		channel?.leave();
	}
	#handleJoin() {
		this.#hasHistory = true;
		for (const subscriber of this.#subscribers) subscriber.handleJoin();
	}
	#handleInterruption() {
		this.#missed = 1e400;
		for (const subscriber of this.#subscribers) subscriber.handleInterruption();
	}
	#handleHistory({ state, missed = 0, kept }) {
		if (state) this.#missed = missed;
		else this.#countReplayed();
		if (state === "gap" || state === "new") {
			this.isForgotten = this.transcript.current !== void 0;
			for (const subscriber of this.#subscribers) subscriber.handleGap();
		}
		this.#hasHistory &&= kept !== false;
		for (const subscriber of this.#subscribers) if (kept === false) this.#reportNoHistory(subscriber);
		else subscriber.update();
	}
	#handleBroadcast(event, payload, position) {
		const piece = event === "piece" ? parsePiece(payload) : void 0;
		const earlier = this.transcript.current;
		const isAlive = piece !== void 0 && this.transcript.add(piece);
		if (piece && piece.answer === this.transcript.current?.id) this.isForgotten = false;
		if (position) this.#countReplayed();
		if (piece && earlier && piece.answer > earlier.id && startsAfresh(piece) && this.#missed !== 1e400) this.#missed = 0;
		if (piece && !earlier && startsAfresh(piece)) this.#probeReplay(0);
		for (const subscriber of this.#subscribers) {
			if (isAlive) subscriber.handleLife();
			subscriber.update();
		}
	}
	#probeReplay(quietTrips) {
		const channel = this.#channel;
		const missed = this.#missed;
		if (missed === 0 || missed === 1e400) return;
		this.socket.ping(() => {
			if (this.#channel !== channel) return;
			if (this.#missed !== missed) return this.#probeReplay(0);
			if (quietTrips === 0) return this.#probeReplay(1);
			this.#missed = 0;
			for (const subscriber of this.#subscribers) subscriber.update();
		});
	}
	#countReplayed() {
		if (this.#missed > 0) this.#missed -= 1;
	}
	#handleRejection({ reason, retry_after_ms, stale, right }) {
		if (retry_after_ms >= 0 || TEMPORARY_REASONS.includes(reason)) return;
		if (this.#mayTokenBeCached && (stale || right === "join")) return;
		this.#fail(`the server has rejected the join: ${reason}`);
	}
	#reportNoHistory(subscriber) {
		subscriber.handleFailure(streamError(this.topic, "no_history", "the topic has no history: start the server with --history for it"));
	}
	#fail(why) {
		this.#leave();
		this.transcript = new Transcript();
		for (const subscriber of this.#subscribers) subscriber.handleFailure(streamError(this.topic, "refused", why));
	}
};
// stream/token.js
function checkToken(token) {
	if (token === void 0 || token === null || typeof token === "string" || typeof token === "function") return;
	throw new TypeError(`expected a string or a function as token, got ${typeof token}`);
}
// stream/fetch.js
function resumableFetch(socket, { fetch, silenceMs = SILENCE_MS, token } = {}) {
	const requests = Requests.of(socket);
	checkToken(token);
	if (!(silenceMs > 0)) throw new RangeError(`expected a positive number as silenceMs, got ${silenceMs}`);
	return async (input, init) => {
		const request = input;
		const signal = init?.signal === void 0 ? request.signal : init.signal;
		const isResume = (init?.method ?? request.method ?? "GET").toUpperCase() === "GET";
		requests.begin(isResume);
		let hasBody = false;
		try {
			const response = await (fetch ?? globalThis.fetch)(input, init);
			const ticket = await ticketOf(response);
			hasBody = ticket !== void 0 || response.status === 200;
			if (signal?.aborted) throw abortError(signal);
			if (!ticket) return response;
			const options = {
				answer: ticket.answer,
				isResume,
				silenceMs,
				signal,
				token
			};
			return eventStream(new Reader(Subscription.of(socket, ticket.topic), options).body.stream, response.headers);
		} finally {
			requests.end(isResume && !hasBody && !signal?.aborted);
		}
	};
}
async function ticketOf(response) {
	const isStream = response.headers.get("content-type")?.startsWith("text/event-stream");
	if (response.status !== 202 || isStream) return void 0;
	const body = await response.clone().json().catch(() => void 0);
	if (typeof body?.topic !== "string" || !body.topic) return void 0;
	return {
		topic: body.topic,
		answer: isId(body.answer) ? body.answer : void 0
	};
}
function eventStream(body, backendHeaders) {
	const headers = new Headers(backendHeaders);
	headers.set("content-type", "text/event-stream");
	headers.delete("content-length");
	headers.delete("content-encoding");
	const response = new Response(body, { headers });
	if (response.body) return response;
	return Object.defineProperties(response, {
		body: { value: body },
		text: { value: () => readText(body) }
	});
}
async function readText(body) {
	const reader = body.getReader();
	const decoder = new TextDecoder();
	let text = "";
	for (let part = await reader.read(); !part.done; part = await reader.read()) text += decoder.decode(part.value, { stream: true });
	return text;
}
// wingbeat/status.js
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
// wingbeat/loader.js
const FIRST_RETRY_MS = 1e3;
const MAX_RETRY_MS = 3e4;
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
		const delay = Math.min(FIRST_RETRY_MS * 2 ** this._failures, MAX_RETRY_MS) * (1 - Math.random() / 2);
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
// stream/watcher.js
const FIRST_ABSENCE_MS = 1e4;
function watchAnswers(socket, topic, callback, { token } = {}) {
	const requests = Requests.of(socket);
	if (typeof topic !== "string" || !topic) throw new TypeError(`expected a topic name, got ${JSON.stringify(topic)}`);
	if (typeof callback !== "function") throw new TypeError(`expected a function as callback, got ${typeof callback}`);
	checkToken(token);
	const watcher = new Watcher(Subscription.of(socket, topic), requests, callback, token);
	return () => watcher.stop();
}
var Watcher = class {
	role = "watcher";
	#reported;
	#isSilent = false;
	#isUnreachable = false;
	#subscription;
	#requests;
	#callback;
	#silence;
	#absence;
	#loader;
	constructor(subscription, requests, callback, token) {
		this.#subscription = subscription;
		this.#requests = requests;
		this.#callback = callback;
		this.#loader = new Loader(`the callback that watches "${subscription.topic}"`, () => {
			this.#reported = void 0;
			this.update();
		});
		this.#silence = new SilenceTimer(subscription.socket, SILENCE_MS, () => {
			this.#isSilent = true;
			this.update();
		});
		this.#absence = new AbsenceTimer(subscription, () => this.handleUnreachable());
		this.#absence.start(FIRST_ABSENCE_MS);
		requests.watchers.add(this);
		subscription.add(this, token);
	}
	stop() {
		this.#requests.watchers.delete(this);
		this.#subscription.remove(this);
		this.#silence.stop();
		this.#absence.stop();
		this.#loader.cancel();
	}
	update() {
		Promise.resolve().then(() => this.#reportIfDue());
	}
	handleJoin() {
		this.#isUnreachable = false;
		this.#absence.stop();
		this.#awaitPiece();
	}
	handleInterruption() {
		this.#silence.stop();
		this.#absence.start(SILENCE_MS);
	}
	handleUnreachable() {
		this.#isUnreachable = true;
		this.#reported = void 0;
		this.#absence.stop();
		this.#absence.start(SILENCE_MS);
		this.update();
	}
	handleGap() {
		this.#reported = void 0;
	}
	handleLife() {
		this.#isSilent = false;
		this.#awaitPiece();
	}
	handleFailure(error) {
		console.error(`wingbeat: ${error.cause.message}`, error);
		this.#isUnreachable = false;
		this.#absence.stop();
		this.update();
	}
	handleAsk() {
		if (!this.#loader.isRunning()) return;
		this.#loader.cancel();
		this.#reported = void 0;
	}
	handleFailedResume() {
		const subscription = this.#subscription;
		const answer = subscription.transcript.current;
		if (answer && !answer.end && !this.#isSilent && !subscription.isForgotten && !subscription.has("reader")) this.#loader.retryLater();
	}
	#awaitPiece() {
		const answer = this.#subscription.transcript.current;
		if (answer && !answer.attempt.hasEnded) this.#silence.restart();
		else this.#silence.stop();
	}
	#reportIfDue() {
		const subscription = this.#subscription;
		if (!this.#requests.watchers.has(this) || this.#requests.isPending || subscription.has("reader")) return;
		if (this.#isUnreachable && !subscription.isSocketStopped) return this.#report("unreachable", null);
		if (!subscription.hasCaughtUp) return;
		const answer = subscription.isForgotten ? void 0 : subscription.transcript.current;
		if (answer?.end === "stopped" && answer.attempt.progress === "writing" && !this.#isSilent && this.#reported !== void 0) return;
		let state = null;
		if (answer) state = {
			answer: answer.id,
			attempt: answer.attempt.id,
			end: answer.end,
			reason: answer.reason
		};
		if (state && !state.end && this.#isSilent) state = {
			...state,
			end: "failed",
			reason: "lost"
		};
		this.#report(JSON.stringify([state, answer?.attempt.hasEnded]), state);
	}
	#report(key, state) {
		if (key === this.#reported) return;
		this.#reported = key;
		this.#loader.run((signal) => this.#callback(state, signal), state?.end !== null);
	}
};
export { resumableFetch, watchAnswers };
