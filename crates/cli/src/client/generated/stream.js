// @ts-nocheck: generated from stream.js; the types are in stream.d.ts
// js/stream.js
const SILENCE_MS = 6e4;
const MAX_DELAY_MS = 2 ** 31 - 1;
const MAX_UNREAD_BYTES = 16777216;
const WHOLE_HISTORY = 2 ** 31 - 1;
const TEMPORARY_REASONS = [
	"not ready",
	"unavailable",
	"join timeout",
	"closed",
	"token_expired"
];
const subscriptions = new WeakMap();
function resumableFetch(socket, { fetch, silenceMs = SILENCE_MS } = {}) {
	if (typeof socket?.channel !== "function") throw new TypeError(`expected a Socket, got ${typeof socket}`);
	if (!(silenceMs > 0)) throw new RangeError(`expected a positive number as silenceMs, got ${silenceMs}`);
	return async (input, init) => {
		const response = await (fetch ?? globalThis.fetch)(input, init);
		const topic = await topicOf(response);
		const signal = init?.signal === void 0 ? input.signal : init.signal;
		if (signal?.aborted) throw signal.reason;
		if (!topic) return response;
		const answer = new Answer(Subscription.of(socket, topic), silenceMs, signal);
		const headers = new Headers(response.headers);
		headers.set("content-type", "text/event-stream");
		headers.delete("content-length");
		headers.delete("content-encoding");
		return new Response(answer.body, { headers });
	};
}
async function topicOf(response) {
	const isStream = response.headers.get("content-type")?.startsWith("text/event-stream");
	if (response.status !== 202 || isStream) return void 0;
	const body = await response.clone().json().catch(() => void 0);
	return typeof body?.topic === "string" ? body.topic : void 0;
}
var Subscription = class Subscription {
	answers = new Set();
	channel;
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
	add(answer) {
		this.leave();
		for (const earlier of this.answers) earlier.stopWaiting();
		this.answers.add(answer);
		const channel = this.socket.channel(this.topic, {}, { history: { last: WHOLE_HISTORY } });
		this.channel = channel;
		const forEachAnswer = (handle) => (payload) => {
			if (this.channel !== channel) return;
			for (const answer of this.answers) handle(answer, payload ?? {});
		};
		channel.on("piece", forEachAnswer((answer, piece) => answer.handlePiece(piece)));
		channel.on("phx_history", forEachAnswer((answer, history) => answer.handleHistory(history)));
		channel.onError(forEachAnswer((answer) => answer.stopWaiting()));
		channel.onClose(forEachAnswer((answer) => answer.fail("refused", "the channel was closed, for example by a kick")));
		channel.join().receive("ok", forEachAnswer((answer) => answer.awaitPiece())).receive("error", forEachAnswer((answer, refusal) => answer.handleRefusal(refusal)));
	}
	remove(answer) {
		if (!this.answers.delete(answer) || this.answers.size) return;
		subscriptions.get(this.socket)?.delete(this.topic);
		this.leave();
	}
	leave() {
		const { channel } = this;
		this.channel = void 0;
		channel?.leave();
	}
};
var Answer = class {
	next = 0;
	silence;
	encoder = new TextEncoder();
	abort = () => this.end(this.signal?.reason);
	constructor(subscription, silenceMs, signal) {
		this.subscription = subscription;
		this.silenceMs = silenceMs;
		this.signal = signal;
		this.body = new ReadableStream({
			start: (controller) => {
				this.controller = controller;
			},
			cancel: () => this.release()
		}, {
			highWaterMark: MAX_UNREAD_BYTES,
			size: (bytes) => bytes.length
		});
		signal?.addEventListener("abort", this.abort);
		subscription.add(this);
	}
	handlePiece({ n, text, end }) {
		this.awaitPiece();
		const isNext = n === this.next && typeof text === "string";
		if (isNext && text) {
			if (Number(this.controller?.desiredSize) <= 0) return this.fail("incomplete", `the page has left ${MAX_UNREAD_BYTES} bytes of the body unread`);
			this.controller?.enqueue(this.encoder.encode(text));
		}
		if (isNext) this.next += 1;
		if (!end) return;
		if (end !== "ok") return this.fail("failed", "the worker has reported an error");
		if (!isNext) return this.fail("incomplete", `piece ${this.next} is missing: the history or the worker has dropped it`);
		this.release();
		this.controller?.close();
	}
	handleHistory({ kept }) {
		if (kept === false) this.fail("no_history", "the topic has no history: start the server with --history for it");
	}
	handleRefusal({ reason, retry_after_ms }) {
		if (retry_after_ms >= 0 || TEMPORARY_REASONS.includes(reason)) return;
		this.fail("refused", `the server has refused the join: ${reason}`);
	}
	awaitPiece() {
		this.stopWaiting();
		const confirm = () => {
			if (this.silence !== timer) return;
			this.fail("silent", `expected a piece within ${this.silenceMs} ms, got none: the worker has died or has not started, or the history has expired`);
		};
		const timer = setTimeout(() => this.subscription.socket.ping(confirm), Math.min(this.silenceMs, MAX_DELAY_MS));
		this.silence = timer;
	}
	stopWaiting() {
		clearTimeout(this.silence);
		this.silence = void 0;
	}
	fail(code, why) {
		this.end(Object.assign(new Error(`cannot read the answer in "${this.subscription.topic}": ${why}`), { code }));
	}
	end(error) {
		this.release();
		this.controller?.error(error);
	}
	release() {
		this.stopWaiting();
		this.signal?.removeEventListener("abort", this.abort);
		this.subscription.remove(this);
	}
};
export { resumableFetch };
