// @ts-nocheck: generated; the types are in the .d.ts files
import { Buffer } from "node:buffer";
import { createHmac, randomUUID } from "node:crypto";
import { n as MAX_TIMEOUT_MS, r as connectionFailure, t as BaseApi } from "./backend/api.shared.js";
import { c as isSignal, i as FetchTransport, l as responseOutcome, n as tokenClaims, o as apiUrl, r as tokenSecret, s as authorization, t as TOKEN_HEADER } from "./backend/token.shared.js";
import http from "node:http";
import https from "node:https";
import timers from "node:timers";
import { D as AnswerFailed, k as WingbeatError } from "./backend/source.shared.js";
// backend/node_pool.js
const MAX_IDLE_MS = 3e4;
const SWEEP_MS = MAX_IDLE_MS + MAX_TIMEOUT_MS;
const pools = new Map();
function poolOf(origin, Agent) {
	const pool = pools.get(origin) ?? new Pool(Agent);
	pools.set(origin, pool);
	return pool;
}
var Pool = class {
	#agent;
	#sweep;
	#renewedAt = Number.NEGATIVE_INFINITY;
	constructor(Agent) {
		this.#agent = new Agent({ keepAlive: true });
	}
	freshAgent() {
		const now = Date.now();
		if (Math.abs(now - this.#renewedAt) < MAX_IDLE_MS) return this.#agent;
		this.#renewedAt = now;
		this.closeIdle();
		timers.clearTimeout(this.#sweep);
		this.#sweep = timers.setTimeout(() => this.closeIdle(), SWEEP_MS).unref();
		return this.#agent;
	}
	closeIdle() {
		for (const socket of Object.values(this.#agent.freeSockets).flat()) socket?.destroy();
	}
};
// backend/node_transport.js
var NodeTransport = class {
	isShareable = true;
	#client;
	#pool;
	#address;
	#authorization;
	constructor(url, key) {
		const { protocol, origin, hostname, port, pathname } = apiUrl(url);
		this.#authorization = authorization(key);
		this.#address = {
			host: hostname.replace(/^\[|\]$/g, ""),
			port,
			path: pathname
		};
		this.#client = protocol === "https:" ? https : http;
		this.#pool = poolOf(origin, this.#client.Agent);
	}
	newKey() {
		return randomUUID();
	}
	announce({ body, isRead }) {
		if (body !== void 0 && !isRead && !globalThis.fetch?.__nextPatched) return void 0;
		return fetchNothing();
	}
	start({ route, body, idempotencyKey }, report) {
		const agent = this.#pool.freshAgent();
		const headers = {
			authorization: this.#authorization,
			"user-agent": "wingbeat"
		};
		if (body !== void 0) headers["content-type"] = "application/json";
		if (idempotencyKey !== void 0) headers["idempotency-key"] = idempotencyKey;
		const method = body === void 0 ? "GET" : "POST";
		const { host, port, path } = this.#address;
		const request = this.#client.request({
			agent,
			host,
			port,
			path: path + route,
			method,
			headers
		});
		const attempt = {
			isSent: false,
			abort() {
				request.reusedSocket = false;
				request.destroy();
			},
			unref: () => void request.socket?.unref()
		};
		const markSent = () => {
			attempt.isSent = true;
		};
		const fail = (error) => report({ error: connectionFailure(error, attempt.isSent) });
		request.on("socket", (socket) => {
			if (socket.connecting) socket.once(this.#client === https ? "secureConnect" : "connect", markSent);
			else markSent();
		});
		request.on("response", (response) => read(response.on("error", fail), report));
		request.on("error", fail).end(body);
		return attempt;
	}
	closeIdle() {
		this.#pool.closeIdle();
	}
};
function read(response, report) {
	const { statusCode = 0 } = response;
	const finish = (body) => report(responseOutcome(statusCode, body, () => response.headers["retry-after"]));
	const chunks = [];
	let bytes = 0;
	response.on("data", (chunk) => {
		chunks.push(chunk);
		bytes += chunk.length;
		if (bytes <= 16777216) return;
		finish("");
		response.destroy();
	});
	response.on("end", () => {
		const body = chunks.length === 1 ? chunks[0] : Buffer.concat(chunks, bytes);
		finish(body.toString());
	});
}
async function fetchNothing() {
	try {
		await fetch("data:,", { cache: "no-store" });
	} catch (error) {
		if (isSignal(error)) throw error;
	}
}
// backend-node.js
var Api = class extends BaseApi {
	constructor(url, key, options) {
		const isCloudflare = globalThis.navigator?.userAgent === "Cloudflare-Workers";
		super(isCloudflare ? new FetchTransport(url, key) : new NodeTransport(url, key), options);
	}
};
async function signToken(secret, user, options) {
	const key = tokenSecret(secret);
	const signed = `${TOKEN_HEADER}.${Buffer.from(tokenClaims(user, options)).toString("base64url")}`;
	return `${signed}.${createHmac("sha256", key).update(signed, "latin1").digest("base64url")}`;
}
export { AnswerFailed, Api, WingbeatError, signToken };
