// Revokes 250 users and broadcasts 10,000 messages, all at once, with default options. The arguments are a URL and a key.

import { Api } from "../../../../js/backend-node.js";

const [url = "", key = ""] = process.argv.slice(2);
const api = new Api(url, key);
const revocations = Array.from({ length: 250 }, (_, user) => api.revoke(user));
const broadcasts = Array.from({ length: 10_000 }, (_, n) => api.broadcast("news:1", "news", { n }));
await Promise.all([...revocations, ...broadcasts]);
