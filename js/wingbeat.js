// The browser client of Wingbeat: channels over a WebSocket or long poll, with the API of phoenix.js. Plain ES modules,
// without a build step. It also works with any Phoenix server.
//
//   import { Socket } from "/wingbeat.js";
//   const socket = new Socket("/socket", { params: async () => ({ token: await freshToken() }) });
//   socket.connect();
//   const room = socket.channel("chat:global");
//   room.on("broadcast", ({ message }) => show(message));
//   room.join().receive("ok", () => room.push("broadcast", { message: "Hello" }));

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

/** @typedef {import("./wingbeat/channel.js").Topic} Topic */
/** @typedef {import("./wingbeat/channel.js").History} History */
/** @template {Topic} T @typedef {import("./wingbeat/channel.js").Events<T>} Events */
/** @template {Topic} [T=any] @typedef {import("./wingbeat/presence.js").Meta<T>} Meta */
/** @typedef {import("./wingbeat/push.js").ClientError} ClientError */
/** @typedef {import("./wingbeat/socket.js").SocketOptions} SocketOptions */
/** @typedef {import("./wingbeat/follow.js").StreamEvent} StreamEvent */
/** @template [M=any] @typedef {import("./wingbeat/send_queue.js").Unsent<M>} Unsent */
