export { REJOIN_DELAYS, RECONNECT_DELAYS, backoff } from "./wingbeat/backoff.js";
export { Presence } from "./wingbeat/presence.js";
export { Timer } from "./wingbeat/timer.js";
export { Push } from "./wingbeat/push.js";
export { Serializer, SerializerV1 } from "./wingbeat/serializer.js";
export { LongPoll } from "./wingbeat/longpoll.js";
export { Channel } from "./wingbeat/channel.js";
export { Socket } from "./wingbeat/socket.js";
export { follow } from "./wingbeat/follow.js";
export { cachedToken } from "./wingbeat/cache.js";
export type Topic = import("./wingbeat/channel.js").Topic;
export type ClientError = import("./wingbeat/push.js").ClientError;
export type SocketOptions = import("./wingbeat/socket.js").SocketOptions;
export type StreamEvent = import("./wingbeat/follow.js").StreamEvent;
/** @typedef {import("./wingbeat/channel.js").Topic} Topic */
/** @typedef {import("./wingbeat/push.js").ClientError} ClientError */
/** @typedef {import("./wingbeat/socket.js").SocketOptions} SocketOptions */
/** @typedef {import("./wingbeat/follow.js").StreamEvent} StreamEvent */
