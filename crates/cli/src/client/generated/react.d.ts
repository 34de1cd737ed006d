export { usePresence } from "./react/presence.js";
export { SocketProvider, useConnectionState, useSocket } from "./react/provider.js";
export { useSendQueue } from "./react/send_queue.js";
export { useTopic } from "./react/topic.js";
export type TopicError = import("./react/channel.js").TopicError;
export type ConnectionState = import("./react/session.js").ConnectionState;
/** @typedef {import("./react/channel.js").TopicError} TopicError */
/** @typedef {import("./react/session.js").ConnectionState} ConnectionState */
