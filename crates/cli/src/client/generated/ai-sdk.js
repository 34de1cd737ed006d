// @ts-nocheck: generated from ai-sdk.js; the types are in ai-sdk.d.ts
import { useChat } from "@ai-sdk/react";
import { useEffect, useInsertionEffect, useMemo, useRef, useState } from "react";
import { resumableFetch, watchAnswers } from "./stream.js";
import { DefaultChatTransport } from "ai";
// ai-sdk/turns.js
const CHAT_HAS_CHANGED = "wingbeat: the chat has changed";
const MAY_HAVE_RUN = "The answer ended before this tool's result was stored. The tool may have run.";
const SUPERSEDED = {
	end: "stopped",
	reason: "superseded"
};
function latestOf(messages) {
	const last = messages.at(-1);
	if (last?.role !== "assistant" || last.metadata?.ending === void 0) return {
		answer: null,
		ending: null
	};
	return {
		answer: last.metadata.answer ?? null,
		ending: last.metadata.ending
	};
}
const isRunning = (message) => message.role === "assistant" && message.metadata?.ending === null;
const withMetadata = (message, fields) => ({
	...message,
	metadata: {
		...message.metadata,
		...fields
	}
});
function keptParts(stored, question) {
	const position = stored.findIndex((message) => isQuestion(message, question));
	const earlier = position < 0 ? void 0 : stored[position + 1];
	if (earlier?.role !== "assistant") return [];
	const closed = close(earlier, SUPERSEDED);
	const isFinished = closed === earlier && (earlier.metadata?.ending?.end ?? "ok") === "ok";
	const calls = closed.parts.filter(hasRun);
	const last = calls.at(-1);
	if (!last || isFinished && !calls.some(({ approval }) => approval)) return [];
	return closed.parts.slice(0, closed.parts.indexOf(last) + 1).filter(({ state }) => state !== "output-denied");
}
function hasRun({ state, providerExecuted, approval }) {
	return (state === "output-available" || state === "output-error") && (!providerExecuted || Boolean(approval));
}
function isQuestion(message, question) {
	const contentOf = ({ parts }) => parts.map(({ text, url, data }) => text ?? url ?? data ?? null);
	return message?.id === question.id && isSameJson(contentOf(message), contentOf(question));
}
const supersede = (messages) => messages.map((message) => close(message, SUPERSEDED));
function withReplies(stored, copy) {
	const copies = new Map(copy.parts.map((part) => [part.toolCallId, part]));
	const parts = stored.parts.map((part) => {
		const reply = part.toolCallId === void 0 ? void 0 : copies.get(part.toolCallId);
		return reply ? withReply(part, reply) : part;
	});
	return {
		...stored,
		parts
	};
}
function withReply(part, reply) {
	if (part.state === "approval-requested") {
		if (reply.state !== "approval-responded" || reply.approval.id !== part.approval.id) return part;
		const { approved, reason } = reply.approval;
		const approval = {
			...part.approval,
			approved,
			...typeof reason === "string" && { reason }
		};
		return {
			...part,
			state: reply.state,
			approval
		};
	}
	if (!awaitsResult(part) || part.providerExecuted) return part;
	if (reply.state === "output-available") return {
		...part,
		state: reply.state,
		output: reply.output ?? null
	};
	if (reply.state === "output-error") return {
		...part,
		state: reply.state,
		errorText: reply.errorText
	};
	return part;
}
function awaitsResult(part) {
	return part.state === "input-available" || part.state === "approval-responded" && part.approval.approved;
}
function close(message, ending) {
	if (message.role !== "assistant") return message;
	const parts = message.parts.filter(({ state }) => state !== "input-streaming").map(closePart);
	const closed = parts.length === message.parts.length && parts.every((part, at) => part === message.parts[at]) ? message : {
		...message,
		parts
	};
	return isRunning(message) ? withMetadata(closed, { ending }) : closed;
}
function closePart(part) {
	if (part.state === "streaming") return {
		...part,
		state: "done"
	};
	if (awaitsResult(part) || part.preliminary) {
		const { output: _output, preliminary: _preliminary, ...call } = part;
		return {
			...call,
			state: "output-error",
			errorText: MAY_HAVE_RUN
		};
	}
	if (part.state === "approval-requested" && part.approval.isAutomatic) {
		const { approval: _, ...call } = part;
		return {
			...call,
			state: "output-error",
			errorText: MAY_HAVE_RUN
		};
	}
	if (part.state === "approval-requested" || part.state === "approval-responded") return {
		...part,
		state: "output-denied",
		approval: {
			...part.approval,
			approved: false
		}
	};
	return part;
}
function isSameJson(a, b) {
	if (a === b) return true;
	if (!a || !b || typeof a !== "object" || typeof b !== "object" || Array.isArray(a) !== Array.isArray(b)) return false;
	return Object.keys({
		...a,
		...b
	}).every((key) => isSameJson(a[key], b[key]));
}
// ai-sdk/merge.js
function merge(stored, shown, { keepsReplies }) {
	const copies = new Map(shown.map((message) => [message.id, message]));
	const merged = stored.map((message, position) => {
		const copy = copies.get(message.id);
		if (!copy) return message;
		let next = message;
		if (isIncomplete(message)) next = withUnstoredParts(message, copy);
		else if (keepsReplies && position === stored.length - 1) next = withReplies(message, copy);
		return isSameJson(next, copy) ? copy : next;
	});
	return merged.length === shown.length && merged.every((message, position) => message === shown[position]) ? shown : merged;
}
function isIncomplete({ role, metadata }) {
	return role === "assistant" && metadata?.ending !== void 0 && metadata.ending?.end !== "ok";
}
function withUnstoredParts(message, copy) {
	const { ending } = message.metadata;
	const { parts } = ending ? close(copy, ending) : copy;
	return {
		...message,
		parts: [...message.parts, ...parts.slice(message.parts.length)]
	};
}
function respondsTo(stored, message) {
	if (message.role === "user") return isQuestion(stored.at(-2), message);
	const decisionsOf = ({ parts }) => parts.flatMap(({ approval }) => approval?.approved ?? []);
	const last = stored.at(-1);
	return last?.id === message.id && isSameJson(decisionsOf(last), decisionsOf(message));
}
// ai-sdk/calls.js
const LOAD_TIMEOUT_MS = 6e4;
const STOP_TIMEOUT_MS = 15e3;
const STOP_DELAYS_MS = [
	0,
	500,
	1e3,
	2e3,
	4e3,
	8e3
];
async function loadChat(backend) {
	const messages = await (await call(backend, { signal: AbortSignal.timeout(LOAD_TIMEOUT_MS) })).json();
	if (!(Array.isArray(messages) && messages.every((message) => Array.isArray(message?.parts)))) throw new TypeError(`expected a list of messages from GET ${backend.api}: return storedChat's get()`);
	return messages;
}
async function stopAnswer(backend, answer) {
	await call(backend, {
		method: "DELETE",
		headers: { "content-type": "application/json" },
		body: JSON.stringify({ answer }),
		keepalive: true,
		signal: AbortSignal.timeout(STOP_TIMEOUT_MS)
	});
}
async function stopRequest(backend, message, seen) {
	for (const delay of STOP_DELAYS_MS) {
		await new Promise((resolve) => setTimeout(resolve, delay));
		try {
			const stored = await loadChat(backend);
			const { answer } = latestOf(stored);
			if (answer === seen) continue;
			if (answer && respondsTo(stored, message)) await stopAnswer(backend, answer);
			return;
		} catch (error) {
			if (!isTemporary(error)) return console.error("wingbeat: cannot stop the answer:", error);
		}
	}
}
function ask({ api, fetch, transport }, request, seen) {
	const body = {
		...request.body,
		seen
	};
	if (transport) return transport.sendMessages({
		...request,
		body
	});
	return new DefaultChatTransport({
		api,
		fetch
	}).sendMessages({
		...request,
		body,
		messages: request.messages.slice(-1)
	});
}
function readTopic(socket, ticket, abortSignal) {
	const fetch = resumableFetch(socket, { fetch: async () => Response.json(ticket, { status: 202 }) });
	const request = {
		chatId: "",
		messages: [],
		messageId: void 0,
		abortSignal
	};
	return new DefaultChatTransport({ fetch }).sendMessages({
		...request,
		trigger: "submit-message"
	});
}
const isOutdated = (error) => Boolean(error?.message?.includes(CHAT_HAS_CHANGED));
const isTemporary = ({ status = 503 }) => status >= 500 || status === 408 || status === 429;
async function call({ api, fetch = globalThis.fetch }, init) {
	const response = await fetch(api, init);
	if (response.ok) return response;
	const { status } = response;
	const text = await response.text();
	throw Object.assign(new Error(text || `${init.method ?? "GET"} ${api} has returned ${status}`), { status });
}
// ai-sdk/reading.js
const quietEnd = () => Object.assign(new Error("the answer has ended early"), { name: "AbortError" });
var Reading = class {
	#abort = new AbortController();
	signal = this.#abort.signal;
	#output;
	stream = new ReadableStream({
		start: (controller) => {
			this.#output = controller;
		},
		cancel: () => {
			this.#output = void 0;
			this.cut();
		}
	});
	#role;
	#listener;
	#sources = 0;
	#chunks = 0;
	#verdict;
	#isNamed = false;
	#isStopped = false;
	constructor(role, listener) {
		this.#role = role;
		this.#listener = listener;
	}
	async add(source) {
		this.#sources += 1;
		let error;
		try {
			const reader = (await source).getReader();
			for (let count = 1; !this.signal.aborted; count++) {
				const { done, value } = await reader.read();
				if (done) break;
				if (count > this.#chunks && !this.signal.aborted) this.#take(value);
			}
			if (this.#verdict) this.#end(this.#verdict.type === "finish" && !this.#isStopped ? "whole" : "cut");
		} catch (thrown) {
			error = thrown;
		}
		this.#sources -= 1;
		const hasRequestFailed = error && this.#role === "asker" && !this.#isNamed;
		if (this.#sources === 0) this.#end(hasRequestFailed ? "failed" : "cut", error);
		return error;
	}
	handleName(answer) {
		this.#isNamed = true;
		this.#listener.onName(answer);
	}
	handleStop() {
		this.#isStopped = true;
	}
	cut() {
		this.#end("cut");
	}
	fail(error) {
		this.#end("failed", error);
	}
	#take(chunk) {
		this.#chunks += 1;
		if (chunk.type === "error" || chunk.type === "finish") {
			if (this.#verdict?.type !== "error") this.#verdict = chunk;
		}
		if (chunk.type === "data-wingbeat") this.handleName(chunk.data.answer);
		else if (chunk.type !== "error") this.#output?.enqueue(chunk);
		this.#listener.onChunk();
	}
	#end(outcome, error) {
		if (this.signal.aborted) return;
		this.#abort.abort();
		this.#listener.onEnd(outcome);
		const reportsError = this.#verdict?.type === "error" && this.#role === "asker";
		if (reportsError) this.#output?.enqueue(this.#verdict);
		if (reportsError || outcome === "whole") this.#output?.close();
		else this.#output?.error(outcome === "failed" ? error : quietEnd());
	}
};
// ai-sdk/live_chat.js
const POLL_MS = 3e3;
const CONNECTED_POLL_MS = 15e3;
const STOP_RETRY_MS = 1e3;
const STOP_WAIT_MS = 1e4;
const KEPT_ID = "wingbeat:kept";
const IDLE = { name: "idle" };
var LiveChat = class {
	view = {
		isRunning: false,
		ending: null,
		unsent: void 0,
		isLoading: true,
		loadError: void 0
	};
	settings = {};
	#topic;
	#state = IDLE;
	#seen;
	#stored = [];
	#heard;
	#unconfirmed = new Map();
	#onChange;
	#socket;
	#loads = 0;
	#timer;
	constructor(topic, messages) {
		this.#topic = topic;
		this.#seen = latestOf(messages).answer;
	}
	open(onChange) {
		this.#onChange = onChange;
		onChange(this.view);
		this.#load();
		return () => {
			this.#onChange = void 0;
			this.#interrupt();
			const state = this.#state;
			if ("ask" in state && state.ask.isStopWanted) stopRequest(this.settings, state.ask.message, this.#seen);
			this.#state = IDLE;
		};
	}
	watch(socket) {
		const latestToken = (skipCache) => {
			const { token = "" } = this.settings;
			return typeof token === "function" ? token(skipCache) : token;
		};
		const token = this.settings.token ? latestToken : void 0;
		const unwatch = watchAnswers(socket, this.#topic, (state) => this.#handleTopicState(state), { token });
		this.#socket = socket;
		if (this.#state.name === "reading") this.#readTopic(this.#state.reading);
		return () => {
			this.#socket = void 0;
			unwatch();
		};
	}
	async send(request) {
		const { metadata, abortSignal } = request;
		const isFollowing = metadata instanceof Reading && !metadata.signal.aborted;
		const reading = isFollowing ? metadata : this.#newReading("asker");
		abortSignal?.addEventListener("abort", () => reading.cut());
		if (isFollowing) return reading.stream;
		const own = {
			...request,
			metadata: metadata instanceof Reading ? void 0 : metadata
		};
		if (request.messages.at(-1)?.id === KEPT_ID) {
			this.settings.chat.setMessages((shown) => shown.filter(({ id }) => id !== KEPT_ID));
			Object.assign(own, {
				trigger: "regenerate-message",
				messageId: void 0,
				messages: request.messages.slice(0, -1)
			});
		}
		this.#ask(reading, own);
		return reading.stream;
	}
	regenerate = async (options = {}) => {
		const { chat } = this.settings;
		const isCurrent = !("reading" in this.#state) && latestOf(this.#stored).answer === this.#seen;
		let keepsParts = false;
		chat.setMessages((shown) => {
			const position = options.messageId ? shown.findIndex(({ id }) => id === options.messageId) : shown.length - 1;
			const before = shown.slice(0, shown[position]?.role === "assistant" ? position : position + 1);
			const parts = isCurrent && before.length > 0 ? keptParts(this.#stored, before.at(-1)) : [];
			keepsParts = parts.length > 0;
			return keepsParts ? [...before, {
				id: KEPT_ID,
				role: "assistant",
				parts
			}] : shown;
		});
		if (keepsParts) await chat.sendMessage(void 0, {
			...options,
			messageId: KEPT_ID
		});
		else await chat.regenerate(options);
	};
	handleFinish() {
		this.#loadUnlessReading();
	}
	stop = async () => {
		const state = this.#state;
		if ("ask" in state) state.ask.isStopWanted = true;
		if (state.name === "asking") return this.#limitWait(state);
		if (state.name === "reading") state.reading.handleStop();
		else {
			this.settings.chat.stop();
			if (!("ask" in state)) this.#state = {
				name: "waiting",
				isWhole: false
			};
		}
		if (this.view.isRunning && this.#seen) await this.#stopAnswer(this.#seen);
		this.#loadUnlessReading();
	};
	#limitWait(state) {
		setTimeout(() => {
			if (this.#state !== state) return;
			state.reading.fail(new Error("The server didn't respond."));
			state.ask.post.abort();
		}, STOP_WAIT_MS);
	}
	async #stopAnswer(answer) {
		do {
			try {
				await stopAnswer(this.settings, answer);
				if (answer === this.#seen) this.#heard = {
					answer,
					ending: {
						end: "stopped",
						reason: "user"
					}
				};
				return;
			} catch (error) {
				if (!isTemporary(error)) return console.error("wingbeat: cannot stop the answer:", error);
			}
			await new Promise((resolve) => setTimeout(resolve, STOP_RETRY_MS));
		} while (this.#onChange && answer === this.#seen && this.view.isRunning);
	}
	async #ask(reading, request) {
		this.#interrupt();
		if ("ask" in this.#state) this.#state.ask.post.abort();
		const message = request.messages.at(-1);
		const post = new AbortController();
		this.#state = {
			name: "asking",
			ask: {
				message,
				isStopWanted: false,
				post
			},
			reading
		};
		this.#loadLater();
		if (message.role === "user") {
			this.#unconfirmed.set(message.id, message);
			this.#show({ unsent: void 0 });
		}
		this.#show({ ending: null });
		if (!await reading.add(this.#post(reading, request, post)) && !reading.signal.aborted) this.#load();
	}
	async #post(reading, request, post) {
		try {
			const chunks = await ask(this.settings, {
				...request,
				abortSignal: post.signal
			}, this.#seen);
			if (reading.signal.aborted) post.abort();
			else reading.signal.addEventListener("abort", () => post.abort());
			return chunks;
		} catch (error) {
			if (isOutdated(error)) reading.cut();
			throw error;
		}
	}
	#follow(message) {
		const reading = this.#newReading("follower");
		this.#state = {
			name: "reading",
			reading
		};
		this.#readTopic(reading);
		this.settings.chat.sendMessage(void 0, {
			messageId: message.id,
			metadata: reading
		});
	}
	#newReading(role) {
		return new Reading(role, {
			onName: (answer) => this.#handleName(answer),
			onChunk: () => this.#handleChunk(),
			onEnd: (outcome) => this.#handleReadingEnd(outcome)
		});
	}
	async #readTopic(reading) {
		const answer = this.#seen;
		if (!this.#socket || !answer) return;
		const error = await reading.add(readTopic(this.#socket, {
			topic: this.#topic,
			answer
		}, reading.signal));
		if (error?.code === "stopped") this.#heard = {
			answer,
			ending: {
				end: "stopped",
				reason: error.reason
			}
		};
	}
	#handleName(answer) {
		if (this.#state.name !== "asking") return;
		const { ask, reading } = this.#state;
		this.#state = {
			name: "reading",
			reading
		};
		this.#seen = answer;
		this.#unconfirmed.delete(ask.message.id);
		if (ask.message.role === "user") this.settings.chat.setMessages(supersede);
		this.#show({
			isRunning: true,
			isLoading: false
		});
		this.#readTopic(reading);
		if (ask.isStopWanted) this.stop();
	}
	#handleChunk() {
		this.#loads += 1;
		this.#loadLater();
	}
	#handleReadingEnd(outcome) {
		const state = this.#state;
		if (state.name === "asking") this.#state = {
			name: outcome === "failed" ? "failed" : "refused",
			ask: state.ask
		};
		else this.#state = {
			name: "waiting",
			isWhole: outcome === "whole"
		};
		this.#loadLater();
	}
	#handleTopicState(state) {
		if (state?.end && state.end !== "ok") this.#heard = {
			answer: state.answer,
			ending: {
				end: state.end,
				reason: state.reason
			}
		};
		else if (state && state.answer === this.#heard?.answer && this.#heard.ending.reason === "lost") {
			this.#heard = void 0;
			if (this.#state.name === "waiting") this.#state = IDLE;
		}
		if (this.#state.name === "waiting" && this.#state.isWhole && state?.answer === this.#seen) return;
		this.#loadUnlessReading();
	}
	#interrupt() {
		if ("reading" in this.#state) this.#state.reading.cut();
		this.#loads += 1;
		clearTimeout(this.#timer);
	}
	#loadUnlessReading() {
		if (!("reading" in this.#state)) this.#load();
	}
	#loadLater(quietMs = POLL_MS) {
		clearTimeout(this.#timer);
		if (!this.#onChange) return;
		this.#timer = setTimeout(() => {
			if (this.#state.name === "reading" && this.#socket?.isConnected() && quietMs < CONNECTED_POLL_MS) this.#loadLater(quietMs + POLL_MS);
			else this.#load();
		}, POLL_MS);
	}
	async #load() {
		if (!this.#onChange) return;
		clearTimeout(this.#timer);
		const load = ++this.#loads;
		let stored;
		try {
			stored = await loadChat(this.settings);
		} catch (error) {
			if (load === this.#loads) this.#handleLoadError(error);
			return;
		}
		if (load !== this.#loads) return;
		this.#handleChat(stored);
		this.#show({
			isLoading: false,
			loadError: void 0
		});
	}
	#handleLoadError(loadError) {
		this.#show({
			isLoading: false,
			loadError
		});
		if (this.#state.name === "waiting" && this.#state.isWhole || !isTemporary(loadError)) this.#show({ isRunning: false });
		if (isTemporary(loadError)) this.#loadLater();
	}
	#handleChat(stored) {
		const state = this.#state;
		const { answer, ending: storedEnding } = latestOf(stored);
		const isNew = answer !== this.#seen;
		const isOpen = answer !== null && storedEnding === null;
		const heard = isOpen && this.#heard?.answer === answer ? this.#heard.ending : null;
		const isRunning = isOpen && !heard;
		if (isOpen || state.name === "asking") this.#loadLater();
		if (state.name === "asking") {
			if (!isNew) return;
			const { ask, reading } = state;
			reading.signal.addEventListener("abort", () => ask.post.abort());
			if (answer && isRunning && respondsTo(stored, ask.message)) reading.handleName(answer);
			else reading.cut();
			return;
		}
		if (state.name === "reading") {
			if (isNew || !isRunning) state.reading.cut();
			return;
		}
		if (state.name === "failed" && !isNew) return this.#show({ isRunning });
		const { chat } = this.settings;
		const last = stored.at(-1);
		const follows = isRunning && (isNew || state.name !== "waiting");
		const keepsReplies = !isNew && (state.name === "idle" || state.name === "waiting" && state.isWhole);
		const current = heard ? [...stored.slice(0, -1), close(last, heard)] : stored;
		chat.setMessages((shown) => {
			const kept = follows ? shown.filter(({ id }) => id !== last.id) : shown;
			return merge(current, kept, { keepsReplies });
		});
		if (isNew) chat.clearError();
		this.#seen = answer;
		this.#stored = stored;
		this.#state = isOpen ? {
			name: "waiting",
			isWhole: false
		} : IDLE;
		this.#reportUnsent(stored);
		this.#show({
			isRunning,
			ending: storedEnding ?? heard
		});
		if (!follows) return;
		this.#follow(last);
		if ("ask" in state && state.ask.isStopWanted && respondsTo(stored, state.ask.message)) this.stop();
	}
	#reportUnsent(stored) {
		for (const question of this.#unconfirmed.values()) if (!stored.some((message) => isQuestion(message, question))) this.#show({ unsent: question });
		this.#unconfirmed.clear();
	}
	#show(fields) {
		const view = {
			...this.view,
			...fields
		};
		if (Object.keys(fields).every((name) => view[name] === this.view[name])) return;
		this.view = view;
		this.#onChange?.(view);
	}
};
// ai-sdk/hook.js
function useLiveChat({ socket, topic, api, token, fetch, transport, throttle = 50, ...options }) {
	if (typeof topic !== "string" || !topic) throw new TypeError(`expected a topic name, got ${JSON.stringify(topic)}`);
	if (typeof api !== "string" || !api) throw new TypeError(`expected the chat's URL as api, got ${JSON.stringify(api)}`);
	if ("chat" in options) throw new TypeError("expected the options of a chat, got `chat`: useLiveChat creates its own");
	const { id = topic, generateId = randomUuid } = options;
	const live = useMemo(() => new LiveChat(topic, options.messages ?? []), [topic, id]);
	const current = useRef({
		id,
		live
	});
	const ownTransport = {
		async sendMessages(request) {
			if (request.chatId !== current.current.id) throw new Error("cannot send to a chat that the page has left");
			return current.current.live.send(request);
		},
		reconnectToStream: async () => null
	};
	const chat = useChat({
		...options,
		id,
		generateId,
		resume: false,
		throttle,
		experimental_throttle: throttle,
		transport: ownTransport,
		onFinish(result) {
			current.current.live.handleFinish();
			options.onFinish?.(result);
		}
	});
	useInsertionEffect(() => {
		current.current = {
			id,
			live
		};
		live.settings = {
			chat,
			api,
			token,
			fetch,
			transport
		};
	});
	const [rendered, setRendered] = useState({
		live,
		view: live.view
	});
	useEffect(() => socket ? live.watch(socket) : void 0, [
		live,
		socket,
		Boolean(token)
	]);
	useEffect(() => live.open((view) => setRendered({
		live,
		view
	})), [live]);
	const { isRunning, ending, unsent, isLoading, loadError } = rendered.live === live ? rendered.view : live.view;
	const isAnswering = isRunning || chat.status === "submitted" || chat.status === "streaming";
	return {
		...chat,
		regenerate: live.regenerate,
		stop: live.stop,
		isAnswering,
		ending: isAnswering ? null : ending,
		unsent,
		isLoading,
		loadError
	};
}
function randomUuid() {
	const digit = (from, count) => from + Math.floor(Math.random() * count);
	return "xxxxxxxx-xxxx-4xxx-yxxx-xxxxxxxxxxxx".replace(/[xy]/g, (place) => (place === "x" ? digit(0, 16) : digit(8, 4)).toString(16));
}
export { useLiveChat };
