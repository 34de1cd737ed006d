export { REJOIN_DELAYS, RECONNECT_DELAYS, backoff } from "./wingbeat/backoff.js";
export { Presence } from "./wingbeat/presence.js";
export { Timer } from "./wingbeat/timer.js";
export { Push } from "./wingbeat/push.js";
export { Serializer, SerializerV1 } from "./wingbeat/serializer.js";
export { LongPoll } from "./wingbeat/connection/longpoll.js";
export { Channel } from "./wingbeat/channel.js";
export { Socket } from "./wingbeat/socket.js";
export { follow } from "./wingbeat/follow.js";
export { cachedToken } from "./wingbeat/token/cache.js";
export { SendQueue } from "./wingbeat/send_queue.js";
export type Topic = import("./wingbeat/channel.js").Topic;
export type History = import("./wingbeat/channel.js").History;
export type Events<T extends Topic> = import("./wingbeat/channel.js").Events<T>;
export type Meta<T extends Topic = any> = import("./wingbeat/presence.js").Meta<T>;
export type ClientError = import("./wingbeat/push.js").ClientError;
export type SocketOptions = import("./wingbeat/socket.js").SocketOptions;
export type StreamEvent = import("./wingbeat/follow.js").StreamEvent;
export type Unsent<M = any> = import("./wingbeat/send_queue.js").Unsent<M>;
/** @typedef {import("./wingbeat/channel.js").Topic} Topic */
/** @typedef {import("./wingbeat/channel.js").History} History */
/** @template {Topic} T @typedef {import("./wingbeat/channel.js").Events<T>} Events */
/** @template {Topic} [T=any] @typedef {import("./wingbeat/presence.js").Meta<T>} Meta */
/** @typedef {import("./wingbeat/push.js").ClientError} ClientError */
/** @typedef {import("./wingbeat/socket.js").SocketOptions} SocketOptions */
/** @typedef {import("./wingbeat/follow.js").StreamEvent} StreamEvent */
/** @template [M=any] @typedef {import("./wingbeat/send_queue.js").Unsent<M>} Unsent */
