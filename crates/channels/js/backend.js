// Wingbeat for backends: signs tokens, and calls the HTTP API. It needs only `fetch` and WebCrypto, so it runs on
// Node.js, Deno and Bun. Never load it in a page: the secret and the key give access to every topic.
//
//   import { Api, signToken } from "wingbeat/backend";
//   const token = await signToken(process.env.WINGBEAT_JWT_SECRET, user.id);
//   const api = new Api("http://127.0.0.1:4000", process.env.WINGBEAT_API_KEY);
//   await api.broadcast(`inbox:${user.id}`, "mail", { unread: 3 });

export { Api } from "./backend/api.js";
export { WingbeatError } from "./backend/error.js";
export { signToken } from "./backend/token.js";
