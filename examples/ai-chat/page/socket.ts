// Connects to Wingbeat, which carries the answers and tells each tab when a chat has changed.

import { DefaultChatTransport } from "ai";
import { mutate } from "swr";
import { cachedToken, Socket } from "wingbeat";
import { resumableFetch } from "wingbeat/stream";

import { headers, load } from "./backend";

export const session = await load<{ user: string; socketUrl: string; model: string }>("/api/session");

const authToken = cachedToken(() => fetch("/api/token", { method: "POST", headers }), {
  user: session.user,
  onLogout: () => location.reload(),
});
const socket = new Socket(session.socketUrl, { authToken, reconnectWhenHidden: true });
socket.connect();

export const transport = new DefaultChatTransport({ fetch: resumableFetch(socket), headers });

// `mutate` makes SWR load a path again. The inbox has no history, so after each join, all paths are loaded again.
const inbox = socket.channel(`inbox:${session.user}`);
inbox.on("changed", ({ chat }) => mutate((path) => path === `/api/chat/${chat}` || path === "/api/chats"));
inbox.join().receive("ok", () => mutate(() => true));
