// React hooks for the browser client. Each hook has a channel of its own, and the socket shares the joins.
//
//   import { SocketProvider, useTopic } from "wingbeat/react";
//   <SocketProvider user={user.id} createSocket={() => new Socket("/socket", { authToken })}>...</SocketProvider>
//   useTopic("board:1", { onLoad: () => refetch(), on: { moved: ({ ticket }) => show(ticket) } });

export { usePresence } from "./react/presence.js";
export { SocketProvider, useConnectionState, useSocket } from "./react/provider.js";
export { useSendQueue } from "./react/send_queue.js";
export { useTopic } from "./react/topic.js";

/** @typedef {import("./react/channel.js").TopicError} TopicError */
/** @typedef {import("./react/session.js").ConnectionState} ConnectionState */
