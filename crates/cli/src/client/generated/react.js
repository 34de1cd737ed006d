// @ts-nocheck: generated from react.js; the types are in react.d.ts
"use client";
import { createContext, createElement, useCallback, useContext, useEffect, useInsertionEffect, useMemo, useRef, useState, useSyncExternalStore } from "react";
import { Presence, SendQueue } from "./wingbeat.js";
// react/channel.js
function useSubscription(topic, options) {
	if (typeof (topic ?? "") !== "string") throw new TypeError(`expected a string or null as the topic, found ${typeof topic}`);
	const { params, history } = options;
	const paramsText = typeof params === "function" ? void 0 : JSON.stringify({
		...params,
		token: void 0
	});
	const hasToken = !paramsText || params?.token !== void 0;
	const subscription = useMemo(() => ({
		topic,
		paramsText,
		hasToken,
		options,
		isCurrent: false
	}), [
		topic,
		paramsText,
		hasToken,
		JSON.stringify(history)
	]);
	useInsertionEffect(() => {
		subscription.options = options;
		subscription.isCurrent = true;
		return () => {
			subscription.isCurrent = false;
		};
	});
	return subscription;
}
function join(session, subscriptionOf, setError) {
	const { topic, paramsText, hasToken, options, position } = subscriptionOf();
	const latestParams = (...skipCache) => {
		const { params } = subscriptionOf().options;
		return typeof params === "function" ? params(...skipCache) : params;
	};
	const history = position ?? options.history;
	const channel = session.socket().channel(String(topic), hasToken ? latestParams : options.params, { history });
	session.finishLeaves(channel.topic, paramsText);
	let isWanted = true;
	const report = (error) => isWanted && setError(error);
	const handleJoined = (response) => {
		report(null);
		if (isWanted) latest(subscriptionOf())?.onJoin?.(response);
	};
	channel.onClose(() => report({ reason: channel.wasReplaced ? "replaced" : "closed" }));
	channel.join().receive("ok", handleJoined).receive("error", report);
	const leave = () => {
		isWanted = false;
		session.leaveSoon(channel, paramsText);
	};
	return {
		channel,
		leave
	};
}
function latest({ isCurrent, options }) {
	return isCurrent ? options : void 0;
}
// react/presence_list.js
const NOBODY = {
	users: [],
	error: null
};
var PresenceList = class PresenceList {
	#snapshot = NOBODY;
	#readers = new Map();
	#states = new Map();
	#isWithdrawing = false;
	#joined;
	#forget;
	static of(session, reader) {
		return session.presenceLists.get(keyOf(reader)) ?? new PresenceList(session, reader);
	}
	constructor(session, first) {
		const key = keyOf(first);
		session.presenceLists.set(key, this);
		this.#forget = () => session.presenceLists.get(key) === this && session.presenceLists.delete(key);
		const setError = (error) => {
			if (error || this.#snapshot.error) this.#publish({
				...NOBODY,
				error
			});
		};
		this.#joined = join(session, () => this.#readers.keys().next().value ?? first, setError);
		const { channel } = this.#joined;
		channel.onClose(this.#forget);
		const presence = new Presence(channel);
		const known = new WeakMap();
		presence.onSync(() => {
			const users = presence.list((id, entry) => known.get(entry) ?? known.set(entry, {
				...entry,
				id
			}).get(entry));
			const before = this.#snapshot.users;
			if (users.length !== before.length || users.some((user, at) => user !== before[at])) this.#publish({
				users,
				error: null
			});
		});
	}
	subscribe(reader, notify) {
		this.#readers.set(reader, notify);
		notify(this.#snapshot);
		return () => {
			this.#readers.delete(reader);
			this.setState(reader, void 0);
			if (this.#readers.size > 0) return;
			this.#forget();
			this.#joined.leave();
		};
	}
	setState(reader, state) {
		if (!this.#states.delete(reader) && state === void 0) return;
		const { channel } = this.#joined;
		if (state !== void 0) {
			this.#states.set(reader, state);
			channel.setPresence(state);
		} else if (!this.#isWithdrawing) {
			this.#isWithdrawing = true;
			Promise.resolve().then(() => {
				this.#isWithdrawing = false;
				channel.setPresence([...this.#states.values()].at(-1));
			});
		}
	}
	#publish(snapshot) {
		this.#snapshot = snapshot;
		for (const notify of this.#readers.values()) notify(snapshot);
	}
};
function keyOf(reader) {
	return reader.paramsText ? JSON.stringify([
		reader.topic,
		reader.paramsText,
		reader.hasToken
	]) : reader;
}
// react/session.js
var Session = class {
	presenceLists = new Map();
	queues = new Map();
	#leaving = new Map();
	#socket;
	#listeners = new Set();
	#createSocket;
	#state = "connecting";
	constructor(user, createSocket) {
		this.user = user;
		this.#createSocket = createSocket;
	}
	socket() {
		this.#socket ??= this.#createSocket();
		if (typeof this.#socket?.channel !== "function") throw new TypeError("expected createSocket to return a Socket");
		return this.#socket;
	}
	connect() {
		const socket = this.socket();
		socket.connect();
		const update = () => this.#setState(socket.isConnected() ? "open" : "offline");
		const refs = [
			socket.onOpen(update),
			socket.onClose(update),
			socket.onError(update)
		];
		this.#setState(socket.isConnected() ? "open" : "connecting");
		return () => {
			socket.off(refs);
			socket.disconnect();
		};
	}
	leaveSoon(channel, paramsText) {
		const { topic } = channel;
		if (!this.#leaving.has(topic)) Promise.resolve().then(() => this.finishLeaves(topic));
		const byParams = this.#leaving.get(topic) ?? new Map();
		this.#leaving.set(topic, byParams);
		byParams.set(paramsText, (byParams.get(paramsText) ?? new Set()).add(channel));
	}
	finishLeaves(topic, paramsText) {
		const byParams = this.#leaving.get(topic);
		if (!paramsText) this.#leaving.delete(topic);
		for (const [text, channels] of byParams ?? []) {
			if (text && text === paramsText) continue;
			byParams?.delete(text);
			for (const channel of channels) channel.leave();
		}
	}
	getState = () => this.#state;
	subscribe = (listener) => {
		this.#listeners.add(listener);
		return () => void this.#listeners.delete(listener);
	};
	#setState(state) {
		this.#state = state;
		for (const listener of this.#listeners) listener();
	}
};
// react/provider.js
const SessionContext = createContext(void 0);
function SocketProvider(props) {
	const user = props.user ?? null;
	if (!("user" in props) || user !== null && typeof user !== "string" && typeof user !== "number") throw new TypeError(`expected an ID or null as the user of SocketProvider, found ${typeof props.user}`);
	const id = user === null ? void 0 : String(user);
	const createSession = () => id === void 0 ? null : new Session(id, props.createSocket);
	const [{ session, key }, setLogin] = useState(() => ({
		session: createSession(),
		key: 0
	}));
	if (session?.user !== id) setLogin({
		session: createSession(),
		key: session ? key + 1 : key
	});
	return createElement(Login, {
		session,
		key
	}, props.children);
}
function Login({ session, children }) {
	useEffect(() => session?.connect(), [session]);
	return createElement(SessionContext.Provider, { value: session }, children);
}
function useSession() {
	const session = useContext(SessionContext);
	if (session === void 0) throw new Error("expected a SocketProvider above each component that uses a hook of wingbeat/react");
	return session;
}
function useSocket() {
	return useSession()?.socket() ?? null;
}
const neverChanges = () => () => {};
function useConnectionState() {
	const session = useSession();
	const getFirstState = () => session ? "connecting" : "offline";
	return useSyncExternalStore(session?.subscribe ?? neverChanges, session?.getState ?? getFirstState, getFirstState);
}
// react/presence.js
function usePresence(topic, { state, params } = {}) {
	const subscription = useSubscription(topic, {
		params,
		history: false
	});
	const session = useSession();
	const list = useRef(void 0);
	const [latest, setLatest] = useState(null);
	useEffect(() => {
		list.current = session && subscription.topic ? PresenceList.of(session, subscription) : void 0;
		return list.current?.subscribe(subscription, (snapshot) => setLatest(snapshot === NOBODY ? null : {
			subscription,
			snapshot
		}));
	}, [session, subscription]);
	const stateText = JSON.stringify(state);
	useEffect(() => {
		list.current?.setState(subscription, stateText && JSON.parse(stateText));
	}, [
		session,
		subscription,
		stateText
	]);
	return latest?.subscription === subscription ? latest.snapshot : NOBODY;
}
// react/shared_queue.js
const NOTHING = [];
var SharedQueue = class SharedQueue {
	#senders = new Map();
	#queue;
	#joined;
	#waiting = [];
	#session;
	#key;
	#event;
	static of(session, topic, event) {
		const key = `unsent:${JSON.stringify([
			session.user,
			topic,
			event
		])}`;
		return session.queues.get(key) ?? new SharedQueue(session, key, event);
	}
	constructor(session, key, event) {
		this.#session = session;
		this.#key = key;
		this.#event = event;
		session.queues.set(key, this);
	}
	subscribe(sender, notify) {
		this.#senders.set(sender, notify);
		if (!this.#joined || this.#joined.channel.isClosed()) this.#join(sender);
		const { unsent } = this.#queue ?? this.#start();
		notify(unsent);
		return () => {
			this.#senders.delete(sender);
			if (this.#senders.size === 0) this.#stop();
		};
	}
	add(fields) {
		if (this.#queue) this.#queue.add(fields);
		else this.#waiting.push(fields);
	}
	remove(id) {
		this.#queue?.remove(id);
	}
	#join(first) {
		this.#joined = join(this.#session, () => this.#senders.keys().next().value ?? first, () => {});
	}
	#start() {
		const channel = () => this.#joined.channel;
		const queue = new SendQueue((message) => channel().push(this.#event, message), {
			storageKey: this.#key,
			onChange: (unsent) => {
				for (const notify of this.#senders.values()) notify(unsent);
			},
			onSent: (message, reply) => {
				for (const sender of this.#senders.keys()) latest(sender)?.onSent?.(message, reply);
			}
		});
		this.#queue = queue;
		for (const fields of this.#waiting.splice(0)) queue.add(fields);
		return queue;
	}
	#stop() {
		const queue = this.#queue;
		if (!queue) return;
		this.#queue = void 0;
		queue.stop();
		this.#joined?.leave();
		this.#joined = void 0;
		this.#waiting = queue.unsent.filter(({ status }) => status !== "rejected").map(({ message }) => message);
		if (this.#waiting.length === 0) this.#session.queues.delete(this.#key);
	}
};
// react/send_queue.js
function useSendQueue(topic, event, options = {}) {
	if (typeof event !== "string") throw new TypeError(`expected a string as the event, found ${typeof event}`);
	const subscription = useSubscription(topic, {
		...options,
		history: false
	});
	const session = useSession();
	const actions = useMemo(() => {
		const queue = () => {
			if (!session || !subscription.topic) throw new Error("expected a user and a topic before useSendQueue is used to send");
			return SharedQueue.of(session, subscription.topic, event);
		};
		return {
			add: (fields) => queue().add(fields),
			remove: (id) => queue().remove(id)
		};
	}, [
		session,
		subscription,
		event
	]);
	const [latest, setLatest] = useState(null);
	useEffect(() => {
		if (!session || !subscription.topic) return void 0;
		return SharedQueue.of(session, subscription.topic, event).subscribe(subscription, (unsent) => setLatest(unsent.length > 0 ? {
			actions,
			unsent
		} : null));
	}, [
		session,
		subscription,
		event,
		actions
	]);
	return {
		unsent: latest?.actions === actions ? latest.unsent : NOTHING,
		...actions
	};
}
// react/topic.js
function useTopic(topic, options = {}) {
	const subscription = useSubscription(topic, options);
	const session = useSession();
	const [failure, setFailure] = useState(null);
	const [loadFailure, setLoadFailure] = useState(null);
	useEffect(() => {
		if (!session || !subscription.topic) return void 0;
		const { channel, leave } = join(session, () => subscription, (error) => setFailure(error && {
			subscription,
			error
		}));
		subscription.channel = channel;
		return () => {
			subscription.position = subscription.needsLoad ? void 0 : channel.history;
			leave();
		};
	}, [session, subscription]);
	const eventsText = JSON.stringify(Object.keys(options.on ?? {}));
	useEffect(() => {
		const { channel } = subscription;
		if (!channel) return void 0;
		const events = JSON.parse(eventsText);
		const handle = (event, payload) => {
			if (channel.isJoined()) latest(subscription)?.on?.[event]?.(payload);
		};
		const refs = events.map((event) => channel.on(event, (payload) => handle(event, payload)));
		return () => {
			for (const [index, event] of events.entries()) channel.off(event, refs[index]);
		};
	}, [
		session,
		subscription,
		eventsText
	]);
	const loadsData = Boolean(options.onLoad);
	useEffect(() => {
		const { channel } = subscription;
		if (!channel || !loadsData) return void 0;
		const report = (error) => setLoadFailure(error && {
			subscription,
			error
		});
		const ref = channel.onLoad((reason, signal) => load(subscription, reason, signal, report));
		return () => channel.off("phx_load", ref);
	}, [
		session,
		subscription,
		loadsData
	]);
	return {
		push: useCallback((event, payload) => {
			const sent = send(subscription, event, payload);
			return lazily(async () => {
				const push = await sent;
				if (!push) throw {
					status: "error",
					response: {
						source: "client",
						reason: "channel_closed"
					}
				};
				return push.answer();
			});
		}, [subscription]),
		error: [failure, loadsData ? loadFailure : null].find((it) => it?.subscription === subscription)?.error ?? null
	};
}
function load(subscription, reason, signal, report) {
	subscription.needsLoad = true;
	const handleSuccess = () => {
		if (signal.aborted) return;
		subscription.needsLoad = false;
		report(null);
	};
	const handleError = (cause) => {
		if (!signal.aborted) report({
			reason: "load_failed",
			cause
		});
		throw cause;
	};
	return Promise.resolve(latest(subscription)?.onLoad?.(reason, signal)).then(handleSuccess, handleError);
}
async function send(subscription, event, payload) {
	if (!subscription.channel || subscription.channel.isClosed() || subscription.channel.isLeaving()) await void 0;
	return subscription.channel?.push(event, payload);
}
function lazily(start) {
	let promise;
	const forward = (method) => (...callbacks) => {
		promise ??= start();
		return promise[method](...callbacks);
	};
	return Object.fromEntries([
		"then",
		"catch",
		"finally"
	].map((method) => [method, forward(method)]));
}
export { SocketProvider, useConnectionState, usePresence, useSendQueue, useSocket, useTopic };
