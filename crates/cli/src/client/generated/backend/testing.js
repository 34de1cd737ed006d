// @ts-nocheck: generated; the types are in the .d.ts files
import { t as BaseApi } from "./api.shared.js";
import { R as wrongType, k as WingbeatError, w as utf8Length, x as isId } from "./source.shared.js";
// backend/fake_state.js
const FIELDS = {
	answer: isId,
	attempt: isId,
	continues: isId,
	n: (value) => Number.isSafeInteger(value) && value >= 0,
	text: (value) => typeof value === "string",
	end: (value) => [
		"ok",
		"stopped",
		"failed"
	].includes(value),
	reason: (value) => typeof value === "string" && utf8Length(value) <= 256
};
function isPiece(payload) {
	if (!Object.keys(payload).every((name) => Object.hasOwn(FIELDS, name))) return false;
	const names = Object.keys(payload).filter((name) => payload[name] !== null);
	if (!names.every((name) => FIELDS[name]?.(payload[name]))) return false;
	if (names.includes("n")) return names.includes("text") && (names.includes("end") || !names.includes("reason"));
	if (payload.end === "stopped") return names.every((name) => [
		"answer",
		"end",
		"reason"
	].includes(name));
	return names.includes("answer") && names.every((name) => name === "answer" || name === "continues");
}
function stateAfter(pieces) {
	let state = null;
	for (const piece of pieces) {
		const answer = piece.answer ?? "";
		if (!state || answer > state.answer) state = {
			answer,
			attempt: "",
			end: null,
			reason: null
		};
		if (answer === state.answer) apply(state, piece);
	}
	return state;
}
function apply(state, { attempt: givenAttempt, n = null, end = null, reason = null }) {
	if (state.end === "ok") return;
	if (end && n === null) {
		if (state.end !== "stopped") Object.assign(state, {
			end,
			reason
		});
		return;
	}
	const attempt = givenAttempt ?? "";
	if (attempt < state.attempt) return;
	if (attempt > state.attempt && state.end !== "stopped" || !state.end) Object.assign(state, {
		end,
		reason
	});
	state.attempt = attempt;
}
// backend/testing.js
var FakeApi = class extends BaseApi {
	messages = [];
	calls = [];
	presences = {};
	onlineUsers = new Set();
	#failure;
	#watchers = new Set();
	constructor(_url, _key, options) {
		const start = (request, report) => {
			const outcome = this.#respond(request);
			Promise.resolve(outcome).then(report);
			return {
				isSent: true,
				abort() {}
			};
		};
		const poller = {
			read: async (topic) => this.#state(topic),
			watch: (watcher) => void this.#watchers.add(watcher),
			unwatch: (watcher) => void this.#watchers.delete(watcher)
		};
		let keys = 0;
		super({
			start,
			poller,
			newKey: () => (keys++).toString(16).padStart(8, "0")
		}, options);
	}
	streamed(topic) {
		const pieces = this.#pieces(topic);
		const state = stateAfter(pieces);
		return pieces.filter((it) => (it.answer ?? "") === state?.answer && (it.attempt ?? "") === state?.attempt).map(({ text }) => text).join("");
	}
	ending(topic) {
		const state = this.#state(topic);
		return state?.end ? {
			end: state.end,
			reason: state.reason
		} : null;
	}
	fail(error, times) {
		if (typeof (error ?? {}) !== "object") throw wrongType("an Error as the first argument", error);
		if (typeof (times ?? 0) !== "number") throw wrongType("times as a number", times);
		if ((times ?? 0) < 0) throw new RangeError(`expected times of 0 or more, found ${times}`);
		const details = { code: "connection" };
		this.#failure = {
			error: error ?? new WingbeatError("FakeApi was told to fail", details),
			times: times ?? Number.POSITIVE_INFINITY
		};
	}
	reset() {
		this.messages = [];
		this.calls = [];
		this.presences = {};
		this.onlineUsers = new Set();
		this.#failure = void 0;
	}
	#respond({ route, body }) {
		if (this.#failure && this.#failure.times > 0) {
			this.#failure.times -= 1;
			return { error: this.#failure.error };
		}
		if (body === void 0) return { json: JSON.parse(JSON.stringify(this.#read(route))) };
		if (route === "answers") return { json: { answers: JSON.parse(body).topics.map(this.#state, this) } };
		this.#write(route, JSON.parse(body));
		return { json: {} };
	}
	#write(route, body) {
		if (route !== "broadcast" && route !== "batch") {
			this.calls.push({
				route,
				body
			});
			return;
		}
		for (const { topic, topics = [topic], event, payload = {} } of body.messages ?? [body]) for (const topic of topics) this.#record({
			topic,
			event,
			payload
		});
	}
	#record(message) {
		this.messages.push(message);
		if (message.event !== "piece" || message.payload.n) return;
		for (const watcher of this.#watchers) if (watcher.topic === message.topic) watcher.handleState(this.#state(message.topic));
	}
	#pieces(topic) {
		return this.messages.filter((message) => message.topic === topic && message.event === "piece").map(({ payload }) => payload).filter(isPiece);
	}
	#state(topic) {
		return stateAfter(this.#pieces(topic));
	}
	#read(route) {
		const [path, query] = route.split("?");
		if (path === "online") return { users: Array.from(this.onlineUsers, String) };
		if (path === "user") return { connections: [] };
		if (path === "topic") return {
			members: 0,
			history: null
		};
		const topic = new URLSearchParams(query).get("topic") ?? "";
		return { presences: Object.hasOwn(this.presences, topic) ? this.presences[topic] : {} };
	}
};
export { FakeApi };
