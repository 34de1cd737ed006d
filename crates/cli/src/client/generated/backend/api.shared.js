// @ts-nocheck: generated; the types are in the .d.ts files
import { C as parseStates, E as wellFormed, O as NEVER_SENT, R as wrongType, S as newId, T as utf8Prefix, _ as userInfo, a as broadcast, b as failureReason, c as ownTopic, d as revoke, f as revokeSession, g as topicInfo, h as target, i as batch, j as checkOptions, k as WingbeatError, l as piece, m as stopReason, n as MAX_ITEMS, o as disconnect, p as revokeTopics, r as answerStates, s as kick, t as openSource, u as presence, w as utf8Length, y as UNKNOWN_ID, z as classOf } from "./source.shared.js";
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
	const message = wasSent ? error.message : `${error.message}; ${NEVER_SENT}`;
	return new WingbeatError(message, {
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
	onText;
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
		if (!this.#attempt || this.#isOver) return false;
		return this.#bytes > 0 || this.#ending !== void 0 || now >= this.#keepAliveAt;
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
		if (this.#ending || text === "") return;
		this.onText?.(text);
		if (this.failure) return;
		const bytes = utf8Length(text);
		this.#text += bytes === text.length ? text : wellFormed(text);
		this.#bytes += bytes;
	}
};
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
		this.isPaced = isPaced;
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
		this.hurry(stream);
		return stream;
	}
	write(stream, chunk) {
		const { pieces } = stream;
		pieces.add(chunk, performance.now());
		if (pieces.isUrgent || !this.isPaced) this.hurry(stream);
		if (this.#outage || stream.error) pieces.limitBuffer();
		else if (pieces.isFarAhead) return new Promise((resolve) => Object.assign(stream, { release: resolve }));
	}
	async finish(stream, ending) {
		stream.pieces.finish(ending);
		stream.endedAt = performance.now();
		this.hurry(stream);
		if (this.#streams.has(stream)) await new Promise((resolve) => Object.assign(stream, { onRemoved: resolve }));
		return stream.error ?? stream.pieces.failure;
	}
	hurry(stream) {
		if (!this.#streams.has(stream)) return;
		this.#due.add(stream);
		if (!this.#isSending) this.#sendAll();
	}
	#tick() {
		const now = performance.now();
		const outage = this.#outage;
		this.#ticker = setTimeout(() => this.#tick(), Math.max(100, this.#streams.size / TICK_PIECES_PER_MS));
		for (const stream of this.#streams) if (outage && now >= Math.max(stream.endedAt, outage.beganAt) + this.#timeoutMs) this.#remove(stream, outage.failure);
		else if (stream.pieces.hasPiece(now)) this.hurry(stream);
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
		return pause(this.isPaced ? ms : 0, this.#activity.signal);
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
				this.hurry(stream);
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
			for (const { topic, resolve } of reads) resolve(states.get(topic));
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
// backend/relay.js
const FIRST_CHECK_MS = 250;
const LAST_CHECK_MS = 1e3;
const GRACE_MS = 1e3;
var Relay = class {
	#target;
	#carriers;
	#pieces = new Pieces();
	#answer;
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
		this.#answer = target.answer ?? "";
		this.#target = target;
		this.#carriers = carriers;
	}
	async run(chunks, onEnd) {
		const { sender, poller, timeoutMs } = this.#carriers;
		const state = await this.#readFirstState(this.#target.answer ? timeoutMs : FIRST_CHECK_MS);
		this.#pickIds(state);
		const needless = this.#finalEnding(state);
		if (needless) {
			if (typeof chunks !== "function") await within(GRACE_MS, openSource(chunks).close());
			return needless;
		}
		const stream = sender.open(this.topic, this.#pieces);
		poller.watch(this);
		const thrown = await this.#catch(this.#readUntilInterrupted(chunks, stream));
		if (onEnd) this.handleState(await within(LAST_CHECK_MS, poller.read(this.topic)));
		poller.unwatch(this);
		const unstored = await this.#catch(this.#reportEnding(onEnd));
		return this.#finish(stream, unstored ?? thrown);
	}
	async respond(chunks, body, onEnd) {
		const { sender, poller } = this.#carriers;
		this.#pieces.onText = (text) => {
			if (body.isFull) body.abort(new Error("The answer was cut off, because the client didn't read it."));
			else body.write(text);
		};
		const stream = sender.open(this.topic, this.#pieces);
		const reading = this.#catch(this.#readUntilInterrupted(chunks, stream));
		const started = this.#startMirror(stream);
		const thrown = await reading;
		poller.unwatch(this);
		const unstored = await this.#catch(this.#reportEnding(onEnd));
		const finished = started.then(() => this.#finish(stream, unstored ?? thrown));
		if (!sender.isPaced) await Promise.allSettled([finished]);
		if (unstored) body.fail(new Error("The answer couldn't be saved."));
		else body.close();
		return finished;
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
		} else if (state.attempt > this.#attempt || state.end === "ok" && state.attempt !== this.#attempt) {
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
	handleStop({ topic, answer }, reason) {
		if (topic !== this.topic || answer && answer !== this.#answer) return false;
		if (!this.#ending) this.#interrupt({
			end: "stopped",
			reason
		});
		return this.#ending?.end !== "failed";
	}
	handleClose() {
		if (this.#ending) return;
		this.#wasClosed = true;
		this.#interrupt({
			end: "failed",
			reason: "cancelled"
		});
	}
	#readFirstState(waitMs) {
		const { poller } = this.#carriers;
		return new Promise((resolve) => {
			const handleState = (state) => {
				clearTimeout(timer);
				poller.unwatch(watcher);
				resolve(state);
			};
			const timer = setTimeout(handleState, waitMs);
			const watcher = {
				topic: this.topic,
				handleState
			};
			this.#interruption.signal.addEventListener("abort", () => handleState());
			poller.watch(watcher);
			poller.read(this.topic).then((state) => {
				if (state !== void 0) handleState(state);
			});
		});
	}
	#pickIds(state) {
		const { random } = this.#carriers;
		this.#answer ||= newId(state?.answer ?? "", random());
		this.#attempt = newId(state?.answer === this.#answer ? state.attempt : "", random());
		this.#pieces.start(this.#answer, this.#attempt, this.#target.continues);
	}
	#finalEnding(state) {
		if (this.#ending?.end === "stopped") return this.#ending;
		if (!state || state.answer < this.#answer) return void 0;
		if (state.answer > this.#answer) return {
			end: "stopped",
			reason: "superseded"
		};
		return state.end === "ok" || state.end === "stopped" ? {
			end: state.end,
			reason: state.reason
		} : void 0;
	}
	async #startMirror(stream) {
		const { sender, poller } = this.#carriers;
		const state = await this.#readFirstState(FIRST_CHECK_MS);
		this.#pickIds(state);
		sender.hurry(stream);
		if (this.#ending) return;
		poller.watch(this);
		this.handleState(state);
	}
	async #finish(stream, thrown) {
		const ending = this.#ending;
		const unsent = await this.#carriers.sender.finish(stream, ending);
		if (thrown) throw thrown.error;
		if (this.#wasClosed) {
			const details = {
				code: "connection",
				maybeDone: stream.maybeDone
			};
			throw new WingbeatError("the Api was closed before the answer ended", details);
		}
		if (unsent) throw publicError(unsent, stream);
		return ending;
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
		if (!this.#isReplaced) await onEnd?.({ ...this.#ending });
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
// backend/answers.js
const MAX_UNREAD_BYTES = 4194304;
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
		const target$2 = target(ticket);
		const reason = stopReason(givenReason);
		const hasEndedHere = this.#stopOwnWorkers(target$2, reason);
		try {
			await this.#publishStop(target$2, reason);
		} catch (error) {
			if (!hasEndedHere) throw error;
		}
	}
	async stream(ticket, chunks, options) {
		const target$1 = target(ticket);
		checkCallbacks(options, ["onEnd"]);
		const relay = new Relay(target$1, this.#carriers());
		return this.#track(relay, relay.run(chunks, options.onEnd));
	}
	respond(ticket, chunks, options) {
		const target$3 = target(ticket);
		checkCallbacks(options, [
			"onEnd",
			"onError",
			"waitUntil"
		]);
		const { onEnd, onError = logError, waitUntil } = options;
		const body = new Body(MAX_UNREAD_BYTES);
		const relay = new Relay(target$3, this.#carriers());
		const done = this.#track(relay, relay.respond(chunks, body, onEnd)).then(() => {}, onError).catch(logError);
		waitUntil?.(done);
		return body.stream;
	}
	async close() {
		for (const relay of this.#running.keys()) relay.handleClose();
		await within(2 * this.#timeoutMs, Promise.allSettled(this.#running.values()));
	}
	#stopOwnWorkers(target, reason) {
		if (!this.#transport.isShareable && !this.#transport.poller) return false;
		return [...this.#running.keys()].map((relay) => relay.handleStop(target, reason)).includes(true);
	}
	#publishStop({ topic, answer }, reason) {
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
	#track(relay, result) {
		this.#running.set(relay, result);
		return result.finally(() => this.#running.delete(relay));
	}
	#carriers() {
		const transport = this.#transport;
		const carriers = this.#shared ?? {
			sender: new PieceSender(this.#sender, this.#timeoutMs, !transport.poller),
			poller: transport.poller ?? new HttpPoller(this.#sender),
			random: () => transport.newKey(),
			timeoutMs: this.#timeoutMs
		};
		if (transport.isShareable) this.#shared = carriers;
		return carriers;
	}
};
function checkCallbacks(options, names) {
	checkOptions(options, names);
	for (const [name, value] of Object.entries(options)) if (value !== void 0 && typeof value !== "function") throw wrongType(`${name} as a function`, value);
}
function logError(error) {
	console.error("wingbeat: an answer has failed, or hasn't reached its topic:", error);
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
			const index = this.#running.indexOf(attempt);
			if (index < 0) return;
			this.#running.splice(index, 1);
			if (this.#wake) this.#wake(outcome);
			else this.#outcomes.push(outcome);
		});
		this.#running.push(attempt);
	}
	next(waitMs, isBackground = false) {
		return new Promise((resolve) => {
			if (this.#outcomes.length > 0) return resolve(this.#outcomes.shift());
			const wake = (outcome) => {
				timer.unref?.();
				clearTimeout(timer);
				this.#wake = void 0;
				resolve(outcome);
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
	#longestPauseMs = FIRST_PAUSE_MS;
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
		const { transport, outage, timeoutMs } = this.#link;
		let now = performance.now();
		if (now >= this.deadline) throw timeoutFailure();
		const isWrite = request.body !== void 0 && !request.isRead;
		const attempts = new Attempts(transport, request);
		this.#longestPauseMs = FIRST_PAUSE_MS;
		let retryAt = now + timeoutMs / 2;
		try {
			attempts.start();
			for (;;) {
				const wakeAt = this.#mayRetryAt(retryAt) ? retryAt : this.deadline;
				const outcome = await attempts.next(wakeAt - now);
				if (outcome) outage.handleOutcome(outcome);
				if (outcome && "json" in outcome) {
					this.wasSent = true;
					this.maybeDone ||= isWrite;
					return outcome.json;
				}
				now = Math.max(performance.now(), outcome ? now : wakeAt);
				if (this.#isCutShort && !outage.isOn) this.#restoreTimeout();
				if (outcome) retryAt = this.#planRetry(this.#handleError(outcome.error, isWrite), attempts, now);
				else if (now >= this.deadline) {
					this.#handleDeadline(attempts, now, now - wakeAt);
					retryAt = now + timeoutMs / 2;
				} else if (now >= retryAt) {
					if (attempts.isPending) transport.closeIdle?.();
					attempts.start();
					retryAt = now + timeoutMs / 2;
				}
			}
		} finally {
			if (attempts.isPending) this.#abandon(attempts, isWrite);
		}
	}
	#abandon(attempts, isWrite) {
		this.wasSent ||= attempts.isSent;
		this.maybeDone ||= isWrite && attempts.isSent;
		if (this.#isCutShort) this.#link.outage.probe(attempts);
		else attempts.abort();
	}
	#planRetry(failure, attempts, now) {
		const retryAt = now + (failure.retryAfterMs ?? 0) + this.#longestPauseMs * (1 - Math.random() / 2);
		this.#longestPauseMs = Math.min(2 * this.#longestPauseMs, MAX_PAUSE_MS);
		if (this.#mayRetryAt(retryAt) || attempts.isPending) return retryAt;
		if (!failure.isFromHealthyServer && (failure.retryAfterMs ?? 0) < this.#link.timeoutMs) this.#link.outage.handleTimeout();
		throw failure;
	}
	#handleDeadline(attempts, now, lateMs) {
		const { transport, outage, timeoutMs } = this.#link;
		if (lateMs > STALL_MS && attempts.isPending && !this.#wasStalled) {
			this.#wasStalled = true;
			this.deadline = now + Math.min(lateMs, timeoutMs / 2);
			return;
		}
		transport.closeIdle?.();
		outage.handleTimeout();
		throw timeoutFailure();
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
	respond(ticket, chunks, options = {}) {
		return this.#answers.respond(ticket, chunks, options);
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
export { responseFailure as i, MAX_TIMEOUT_MS as n, connectionFailure as r, BaseApi as t };
