// @ts-nocheck: generated; the types are in the .d.ts files
import { UI_MESSAGE_STREAM_HEADERS, convertToModelMessages, createUIMessageStream } from "ai";
import { D as AnswerFailed, R as wrongType, S as newId, c as ownTopic, j as checkOptions, k as WingbeatError, t as openSource, x as isId } from "../backend/source.shared.js";
// ai-sdk/request.js
const MESSAGE_ID = /^[!-~]{1,128}$/;
var BadRequest = class extends Error {};
function expect(condition, what) {
	if (!condition) throw new BadRequest(`wingbeat: expected ${what}`);
}
const isObject = (value) => typeof value === "object" && value !== null && !Array.isArray(value);
const isOptionalText = (value) => value === void 0 || value === null || typeof value === "string";
function parseAsk(body) {
	expect(isObject(body), "a JSON object as the body");
	const { seen } = body;
	expect(seen === null || isId(seen), "`seen` as an answer's ID or null; useLiveChat adds it to the request's `body`");
	const message = body.message ?? (Array.isArray(body.messages) ? body.messages.at(-1) : void 0);
	expect(isObject(message), "a message in `message`, or at the end of `messages`");
	const { id, role, parts, metadata } = message;
	expect(typeof id === "string" && MESSAGE_ID.test(id), "the message's `id` as 1 to 128 visible ASCII characters");
	expect(role === "user" || role === "assistant", "the message's `role` as \"user\" or \"assistant\"");
	const isPart = (part) => isObject(part) && typeof part.type === "string";
	expect(Array.isArray(parts) && parts.every(isPart), "the message's `parts` as a list of objects with a `type`");
	if (role === "assistant") return {
		seen,
		message: {
			id,
			role,
			parts: parts.filter(isReply)
		}
	};
	const question = {
		id,
		role,
		parts: parts.map(questionPart)
	};
	expect(question.parts.some(({ type, text }) => type !== "text" || text.trim()), "a question that isn't empty");
	return {
		seen,
		message: metadata === void 0 || metadata === null ? question : {
			...question,
			metadata
		}
	};
}
function parseStop(body) {
	expect(isObject(body), "a JSON object as the body");
	expect(isId(body.answer), "`answer` as an answer's ID");
	return body.answer;
}
function questionPart({ type, text, mediaType, url, filename, id, data }) {
	if (type === "text") {
		expect(typeof text === "string", "a text part's `text` as a string");
		return {
			type,
			text
		};
	}
	if (type === "file") {
		expect(typeof mediaType === "string", "a file part's `mediaType` as a string");
		expect(typeof url === "string" && URL.canParse(url), "a file part's `url` as an absolute URL");
		expect(isOptionalText(filename), "a file part's `filename` as a string");
		return {
			type,
			mediaType,
			url,
			...typeof filename === "string" && { filename }
		};
	}
	expect(type.startsWith("data-"), "only text, file and data parts in a question");
	expect(isOptionalText(id), "a data part's `id` as a string");
	return {
		type,
		...typeof id === "string" && { id },
		data: data ?? null
	};
}
function isReply({ toolCallId, state, approval, errorText }) {
	if (typeof toolCallId !== "string") return false;
	if (state === "approval-responded") {
		expect(typeof approval?.id === "string" && typeof approval.approved === "boolean", "a decision's `approval` with a string `id` and a boolean `approved`");
		expect(isOptionalText(approval.reason), "a decision's `reason` as a string");
	}
	if (state === "output-error") expect(typeof errorText === "string", "a failed tool's `errorText` as a string");
	return true;
}
// ai-sdk/turns.js
const CHAT_HAS_CHANGED = "wingbeat: the chat has changed";
const MAY_HAVE_RUN = "The answer ended before this tool's result was stored. The tool may have run.";
const SUPERSEDED = {
	end: "stopped",
	reason: "superseded"
};
const LOST = {
	end: "failed",
	reason: "lost"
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
function expire(messages, now) {
	const last = messages.at(-1);
	if (!last || !isRunning(last) || now <= last.metadata.deadline) return messages;
	return [...messages.slice(0, -1), close(last, LOST)];
}
function accept(stored, { seen, message }, { id, metadata }) {
	const latest = latestOf(stored);
	if (latest.answer !== seen) return void 0;
	if (message.role === "user") {
		const position = stored.findIndex((other) => other.id === message.id);
		if (position >= 0 && stored[position]?.role !== "user") return void 0;
		const before = position < 0 ? stored : stored.slice(0, position);
		return [
			...supersede(before),
			message,
			{
				id,
				role: "assistant",
				parts: keptParts(stored, message),
				metadata
			}
		];
	}
	const last = stored.at(-1);
	if (last?.id !== message.id || last.role !== "assistant" || isRunning(last)) return void 0;
	if (latest.ending && latest.ending.end !== "ok") return void 0;
	return [...stored.slice(0, -1), withMetadata(withReplies(last, message), metadata)];
}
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
function record(stored, message) {
	const { answer, ending } = message.metadata;
	const position = stored.findIndex(({ role, metadata }) => role === "assistant" && metadata?.answer === answer);
	const earlier = stored[position];
	if (!earlier) return void 0;
	if (!ending && !isRunning(earlier)) return void 0;
	const canContinue = !ending || ending.end === "ok" && position === stored.length - 1;
	return stored.map((other) => other !== earlier ? other : canContinue ? message : close(message, SUPERSEDED));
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
function changesOf(before, after) {
	const kept = new Set(after.map(({ id }) => id));
	return {
		changed: after.filter((message, at) => message !== before[at] && !isSameJson(message, before[at])),
		removed: before.map(({ id }) => id).filter((id) => !kept.has(id))
	};
}
function isSameJson(a, b) {
	if (a === b) return true;
	if (!a || !b || typeof a !== "object" || typeof b !== "object" || Array.isArray(a) !== Array.isArray(b)) return false;
	return Object.keys({
		...a,
		...b
	}).every((key) => isSameJson(a[key], b[key]));
}
// ai-sdk/store.js
const MAX_SAVES = 10;
var Store = class {
	#load;
	#save;
	constructor(load, save) {
		if (typeof load !== "function") throw wrongType("load as a function", load);
		if (typeof save !== "function") throw wrongType("save as a function", save);
		this.#load = load;
		this.#save = save;
	}
	async load() {
		const chat = await this.#load();
		if (!Array.isArray(chat?.messages)) throw wrongType("an array as the `messages` that load returns", chat?.messages);
		return chat;
	}
	async update(change) {
		for (let saves = 0; saves < MAX_SAVES; saves++) {
			const { version, messages } = await this.load();
			const next = change(messages);
			if (!next) return void 0;
			const isSaved = await this.#save(version, next, changesOf(messages, next));
			if (typeof isSaved !== "boolean") throw wrongType("true or false as the result of save", isSaved);
			if (isSaved) return next;
		}
		throw new Error(`expected save to accept the version that load has returned, but it refused ${MAX_SAVES} times`);
	}
};
// ai-sdk/chunks.js
const NAME_CHUNK = "data-wingbeat";
const SAFE_ERROR_TEXT = "An error occurred.";
const REASONS = new Map([
	["context_length_exceeded", "context"],
	["exceed_context_size_error", "context"],
	["insufficient_quota", "quota"],
	[401, "key"],
	[404, "unknown_model"],
	[429, "busy"]
]);
function openingChunks({ id, parts, metadata }) {
	const denials = parts.filter(({ state, approval }) => state === "approval-responded" && !approval.approved);
	return [
		{
			type: NAME_CHUNK,
			data: { answer: metadata.answer },
			transient: true
		},
		{
			type: "start",
			messageId: id
		},
		...denials.map(({ toolCallId }) => ({
			type: "tool-output-denied",
			toolCallId
		}))
	];
}
function publicChunk(message, chunk) {
	if (chunk.type === "start") return {
		...chunk,
		messageId: message.id
	};
	if (chunk.type === "error") return {
		type: "error",
		errorText: SAFE_ERROR_TEXT
	};
	return chunk;
}
function isApprovedResult(message, { type, toolCallId, preliminary }) {
	if (type !== "tool-output-available" && type !== "tool-output-error" || preliminary) return false;
	return message.parts.some((part) => part.toolCallId === toolCallId && part.state === "approval-responded");
}
function reasonOf(chunks, error) {
	if (chunks.some(({ type }) => type === "abort")) return "timeout";
	if (chunks.some(({ type }) => type === "error")) return REASONS.get(error.code) ?? REASONS.get(error.type) ?? REASONS.get(error.status) ?? "model";
	const finish = chunks.filter(({ type }) => type === "finish").at(-1);
	if (!finish) return "model";
	const finishReason = finish.finishReason ?? "stop";
	if (finishReason === "length" || finishReason === "content-filter") return finishReason;
	if (finishReason !== "stop" && finishReason !== "tool-calls") return "model";
	return chunks.some(isContent) ? null : "empty";
}
function isContent({ type, delta, transient }) {
	if (type === "text-delta") return delta.trim() !== "";
	return type === "file" || type.startsWith("tool-") || type.startsWith("data-") && !transient;
}
// ai-sdk/fold.js
async function fold(message, chunks) {
	let folded;
	const onEnd = ({ responseMessage }) => {
		folded = responseMessage;
	};
	await createUIMessageStream({
		originalMessages: [structuredClone(message)],
		execute({ writer }) {
			for (const chunk of chunks) if (chunk.type !== "error") writer.write({ ...chunk });
		},
		onEnd
	}).pipeTo(new WritableStream());
	if (!folded) throw new Error("expected version 7 of the package `ai`, found an earlier one");
	return JSON.parse(JSON.stringify(folded));
}
// ai-sdk/writer.js
const ERROR_CHUNK = {
	type: "error",
	errorText: SAFE_ERROR_TEXT
};
const STORE_DELAYS_MS = [
	500,
	1e3,
	2e3,
	4e3
];
var Writer = class {
	#messages;
	#message;
	#opening;
	#settings;
	#chunks = [];
	#error;
	constructor(messages, settings) {
		this.#messages = messages;
		this.#message = messages.at(-1);
		this.#opening = openingChunks(this.#message);
		this.#settings = settings;
	}
	get answer() {
		return this.#message.metadata.answer;
	}
	async *events(generate, stopped) {
		yield this.#opening.map(event).join("");
		const limit = new TimeLimit(this.#settings.maxMs);
		try {
			yield* this.#generate(generate, stopped, limit);
		} catch (error) {
			if (stopped.aborted) return;
			if (limit.signal.aborted) throw new AnswerFailed("timeout");
			yield event(ERROR_CHUNK);
			if (error instanceof AnswerFailed) throw error;
			this.#settings.onError(error);
			throw new AnswerFailed(reasonOf([ERROR_CHUNK], detailsOf(error)));
		} finally {
			limit.clear();
		}
		const reason = reasonOf(this.#chunks, detailsOf(this.#error));
		if (reason) throw new AnswerFailed(reason);
	}
	async end(ending) {
		let message;
		try {
			message = await fold(this.#message, [...this.#opening, ...this.#chunks]);
		} catch (error) {
			await this.#storeEnd(await this.#withResults(), {
				end: "failed",
				reason: "error"
			});
			throw error;
		}
		await this.#storeEnd(message, ending);
	}
	async #storeEnd(message, ending) {
		for (const delay of STORE_DELAYS_MS) {
			try {
				return await this.#store(message, ending);
			} catch (error) {
				this.#settings.onError(error);
			}
			await new Promise((resolve) => setTimeout(resolve, delay));
		}
		await this.#store(message, ending);
	}
	async *#generate(generate, stopped, limit) {
		const turn = {
			messages: structuredClone(this.#messages),
			prompt: await promptOf(this.#messages),
			abortSignal: AbortSignal.any([stopped, limit.signal]),
			onError: (error) => {
				this.#error = error;
				return SAFE_ERROR_TEXT;
			}
		};
		if (stopped.aborted) return;
		const source = openSource(await limit.race(generate(turn)));
		try {
			for (let next = await limit.race(source.next()); !next.done; next = await limit.race(source.next())) {
				const chunk = publicChunk(this.#message, checked(next.value));
				const text = event(chunk);
				this.#chunks.push(chunk);
				if (isApprovedResult(this.#message, chunk)) await this.#storeResults();
				yield text;
			}
		} finally {
			source.close();
		}
	}
	async #storeResults() {
		try {
			await this.#store(await this.#withResults(), null);
		} catch (error) {
			this.#settings.onError(error);
		}
	}
	#withResults() {
		const results = this.#chunks.filter((chunk) => isApprovedResult(this.#message, chunk));
		return fold(this.#message, results);
	}
	async #store(message, ending) {
		const { answer, deadline } = this.#message.metadata;
		const written = withMetadata(message, {
			answer,
			ending,
			deadline
		});
		await this.#settings.store.update((stored) => record(stored, written));
	}
};
var TimeLimit = class {
	#controller = new AbortController();
	signal = this.#controller.signal;
	#timer;
	constructor(milliseconds) {
		const error = new DOMException(`the answer has taken more than ${milliseconds} ms`, "TimeoutError");
		this.#timer = setTimeout(() => this.#controller.abort(error), milliseconds);
	}
	race(work) {
		const { signal } = this;
		return new Promise((resolve, reject) => {
			const fail = () => reject(signal.reason);
			if (signal.aborted) fail();
			signal.addEventListener("abort", fail);
			Promise.resolve(work).then(resolve, reject).then(() => signal.removeEventListener("abort", fail));
		});
	}
	clear() {
		clearTimeout(this.#timer);
	}
};
const event = (chunk) => `data: ${JSON.stringify(chunk)}\n\n`;
function checked(chunk) {
	const isModelChunk = chunk?.type === "text-delta" && typeof chunk.delta !== "string";
	if (typeof chunk?.type === "string" && !isModelChunk) return chunk;
	throw new TypeError("expected UI message chunks from the function that was passed to ask: use toUIMessageStream");
}
async function promptOf(messages) {
	return (await convertToModelMessages(messages, { ignoreIncompleteToolCalls: true })).filter((message) => message.role !== "assistant" || hasContent(message));
}
function hasContent({ content }) {
	if (typeof content === "string") return content.trim() !== "";
	return content.some((part) => part.type === "text" ? part.text.trim() !== "" : part.type !== "reasoning");
}
function detailsOf(thrown) {
	const error = thrown?.lastError ?? thrown;
	return {
		code: error?.data?.error?.code,
		type: error?.data?.error?.type,
		status: error?.statusCode
	};
}
// ai-sdk/stored_chat.js
const STORING_MS = 1e4;
const MAX_TIMER_MS = 2 ** 31 - 1;
function storedChat(api, topic, options) {
	if (typeof api?.respond !== "function") throw wrongType("an Api", api);
	ownTopic(topic);
	checkOptions(options, [
		"load",
		"save",
		"maxMs",
		"waitUntil",
		"onError"
	]);
	const { maxMs = 3e5, waitUntil, onError = console.error } = options;
	if (typeof maxMs !== "number") throw wrongType("maxMs as a number", maxMs);
	if (!(maxMs > 0 && maxMs <= MAX_TIMER_MS)) throw new RangeError(`expected maxMs from 1 to ${MAX_TIMER_MS}, got ${maxMs}`);
	if (typeof onError !== "function") throw wrongType("onError as a function", onError);
	if (waitUntil !== void 0 && typeof waitUntil !== "function") throw wrongType("waitUntil as a function", waitUntil);
	const store = new Store(options.load, options.save);
	async function get() {
		const { messages } = await store.load();
		return Response.json(expire(messages, Date.now()), { headers: { "cache-control": "no-store" } });
	}
	async function begin(request) {
		const answer = newId(request.seen ?? "", crypto.randomUUID());
		try {
			return await store.update((stored) => {
				const now = Date.now();
				const metadata = {
					answer,
					ending: null,
					deadline: now + maxMs + STORING_MS
				};
				return accept(expire(stored, now), request, {
					id: crypto.randomUUID(),
					metadata
				});
			});
		} catch (error) {
			const messages = await store.load().then((chat) => chat.messages, () => []);
			if (latestOf(messages).answer !== answer) throw error;
			onError(error);
			return messages;
		}
	}
	async function ask(body, generate) {
		if (typeof generate !== "function") throw wrongType("a function that returns the answer's chunks", generate);
		const messages = await begin(parseAsk(body));
		if (!messages) return new Response(CHAT_HAS_CHANGED, { status: 409 });
		const writer = new Writer(messages, {
			store,
			maxMs,
			onError
		});
		const stream = api.respond({
			topic,
			answer: writer.answer
		}, (stopped) => writer.events(generate, stopped), {
			onEnd: (ending) => writer.end(ending),
			onError: (error) => error instanceof AnswerFailed || onError(error),
			waitUntil
		});
		return new Response(stream, { headers: UI_MESSAGE_STREAM_HEADERS });
	}
	async function stop(body) {
		const answer = parseStop(body);
		const latest = latestOf((await store.load()).messages);
		try {
			if (latest.answer === answer && !latest.ending) await api.stopAnswer({
				topic,
				answer
			});
		} catch (error) {
			if (!(error instanceof WingbeatError)) throw error;
			onError(error);
			return new Response("wingbeat: the Stop has not reached the answer", { status: 503 });
		}
		return new Response(null, { status: 204 });
	}
	return {
		get,
		ask: (body, generate) => ask(body, generate).catch(refuse),
		stop: (body) => stop(body).catch(refuse)
	};
}
function refuse(error) {
	if (error instanceof BadRequest) return new Response(error.message, { status: 400 });
	throw error;
}
export { storedChat };
