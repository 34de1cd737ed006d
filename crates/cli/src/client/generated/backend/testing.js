// @ts-nocheck: generated; the types are in the .d.ts files
import { h as wrongType, s as WingbeatError, t as BaseApi } from "./api.shared.js";
// backend/testing.js
var FakeApi = class extends BaseApi {
	messages = [];
	calls = [];
	presences = {};
	onlineUsers = new Set();
	#failure;
	constructor(_url, _key, options) {
		const start = (request, report) => {
			const outcome = this.#respond(request);
			Promise.resolve(outcome).then(report);
			return {
				isSent: true,
				abort() {}
			};
		};
		super({
			start,
			newKey: () => ""
		}, options);
	}
	streamed(topic) {
		let text = "";
		for (const { topic: other, event, payload } of this.messages) {
			if (other !== topic || event !== "piece") continue;
			if (payload.n === 0) text = "";
			text += payload.text;
		}
		return text;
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
		for (const { topic, topics = [topic], event, payload = {} } of body.messages ?? [body]) for (const topic of topics) this.messages.push({
			topic,
			event,
			payload
		});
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
