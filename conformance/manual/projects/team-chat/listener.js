// Clients in Chromium that keep one token for `team:1`. Unlike the chat's page, they never leave by themselves.

/** @typedef {{ access: string, token: string }} Tokens the user's login, and the token for the team */
/** @typedef {Tokens & { url: string, transport: string, isLogin: boolean }} Way with `isLogin`, the team's token opens the socket */

const WAYS = [
  { transport: "websocket", isLogin: false },
  { transport: "websocket", isLogin: true },
  { transport: "longpoll", isLogin: false },
  { transport: "longpoll", isLogin: true },
  { transport: "sse", isLogin: true },
];

/**
 * Tries to join in each way on each node. `events` returns all that has happened to a client: first `joined` or the
 * refusal, and then the text of each message, and `phx_close`.
 * @param {import("playwright-core").Page} page
 * @param {{ url: string }[]} nodes
 * @param {Tokens} tokens
 */
export async function listenInEachWay(page, nodes, tokens) {
  const listeners = [];
  for (const way of nodes.flatMap(({ url }) => WAYS.map((way) => ({ url, ...way })))) {
    const events = await page.evaluateHandle(listen, { ...way, ...tokens });
    listeners.push({ name: JSON.stringify(way), events: () => events.jsonValue() });
  }
  return listeners;
}

/** Runs in the page, until the join has its answer. @param {Way} way @returns {Promise<string[]>} */
async function listen({ url, transport, isLogin, access, token }) {
  const { LongPoll, Socket } = await import(`${url}/wingbeat.js`);
  const events = ["joined"];
  const note = (/** @type {import("./tab.js").Message} */ { event, payload }) => {
    if (event === "message" || event === "phx_close") events.push(payload.text ?? event);
  };
  if (transport === "sse") {
    const address = `${url}/socket/sse?topic=team:1&token=${token}`;
    const source = new EventSource(address);
    source.onmessage = ({ data }) => note(JSON.parse(data));
    const { type } = await new Promise((resolve) => Object.assign(source, { onopen: resolve, onerror: resolve }));
    // An `EventSource` hides the cause of a refusal.
    return type === "open" ? events : [await (await fetch(address)).text()];
  }
  const options = { authToken: isLogin ? token : access, transport: transport === "longpoll" ? LongPoll : WebSocket };
  const socket = new Socket(`${url}/socket`, { ...options, timeout: 60_000 });
  socket.onMessage(note);
  socket.connect();
  try {
    await socket.channel("team:1", isLogin ? {} : { token }).join().answer();
    return events;
  } catch (refusal) {
    socket.disconnect();
    return [JSON.stringify(refusal)];
  }
}
