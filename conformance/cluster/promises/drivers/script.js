// Drives a JavaScript client, in Node or in a page. Every driver takes the same commands, and makes the same reports.

/**
 * @typedef {{ type: "join", topic: string, hasHistory: boolean }
 *   | { type: "push", topic: string, event: string, payload: { n: number }, timeout: number }
 *   | { type: "leave", topic: string }
 *   | { type: "census" }
 *   | { type: "together", commands: Command[] }} Command `census` asks for the joined topics; the commands of `together`
 *   run before the client can send anything
 */

/**
 * @typedef {{ type: "close", code?: number }
 *   | { type: "join", topic: string, items?: number[] }
 *   | { type: "refusal", topic: string, reason: string }
 *   | { type: "error" | "gap", topic: string }
 *   | { type: "message", topic: string, n: number, length?: number }
 *   | { type: "reply", topic: string, n: number, length?: number, refusal?: string }
 *   | { type: "census", joined: string[] }
 *   | { type: "mark", topic: string, name: string }} Report `mark` is an event `mark-NAME`, even if no channel takes it
 */

/**
 * @typedef {object} Driver
 * @property {(command: Command) => void} run
 * @property {() => unknown} stop
 * @property {(ms: number) => Promise<unknown>} [setTokenLifetime] only for streams; applies to their next tokens
 */

/**
 * @typedef {object} Options
 * @property {string} address
 * @property {string} transport
 * @property {number} [maxBufferedBytes]
 * @property {boolean} [separatesTopics] otherwise, the topics that are joined together share a stream of server-sent events
 * @property {boolean} [checksTokens] lets a stream use a socket that ends with its token
 * @property {(report: Report) => void} report
 */

/** The broadcasts of the reference app in a plain topic, a history and a room. */
export const EVENTS = ["shout", "said", "added"];

/**
 * Connects with the default options of the client, unless `maxBufferedBytes` is set.
 * @param {{ library: any, WebSocket: unknown, keepPlace?: Function }} client a library that does not catch up by default
 *   needs `keepPlace`
 * @param {Options} options
 * @returns {Driver}
 */
export function drive({ library, WebSocket, keepPlace }, { address, transport, maxBufferedBytes, report }) {
  /** @type {Record<string, unknown>} */
  const transports = { WebSocket, "long poll": library.LongPoll };
  if (!transports[transport])
    throw new Error(`expected one of the transports ${Object.keys(transports)}, got ${transport}`);
  const socket = new library.Socket(`ws://${address}/socket`, { transport: transports[transport], maxBufferedBytes });
  const channels = new Map();
  socket.onClose((/** @type {any} */ closed) => report({ type: "close", code: closed?.code }));
  socket.onMessage((/** @type {any} */ { topic, event }) => {
    if (event.startsWith("mark-")) report({ type: "mark", topic, name: event.slice("mark-".length) });
  });
  socket.connect();

  /** @param {string} topic @param {boolean} hasHistory */
  function channelOf(topic, hasHistory) {
    if (!hasHistory || !keepPlace) return socket.channel(topic, {});
    const place = {};
    const channel = socket.channel(topic, () => ({ phx_history: place }));
    keepPlace(socket, channel, place);
    return channel;
  }

  /** @param {Command & { type: "join" }} command */
  function join({ topic, hasHistory }) {
    const channel = channelOf(topic, hasHistory);
    channels.set(topic, channel);
    for (const event of EVENTS)
      channel.on(event, (/** @type {any} */ { n, length }) => report({ type: "message", topic, n, length }));
    channel.on("phx_history", (/** @type {any} */ { state }) => state === "gap" && report({ type: "gap", topic }));
    channel.onError(() => report({ type: "error", topic }));
    channel
      .join()
      .receive("ok", (/** @type {any} */ { items }) => report({ type: "join", topic, items }))
      .receive("error", (/** @type {any} */ { reason }) => report({ type: "refusal", topic, reason }));
  }

  /** @param {Command & { type: "push" }} command */
  function push({ topic, event, payload, timeout }) {
    const { n } = payload;
    channels
      .get(topic)
      .push(event, payload, timeout)
      .receive("ok", (/** @type {any} */ { length }) => report({ type: "reply", topic, n, length }))
      .receive("error", (/** @type {any} */ { reason }) => report({ type: "reply", topic, n, refusal: reason }));
  }

  /** @param {Command} command */
  function run(command) {
    if (command.type === "join") join(command);
    else if (command.type === "push") push(command);
    else if (command.type === "leave") channels.get(command.topic).leave();
    else if (command.type === "together") command.commands.forEach(run);
    else report({ type: "census", joined: [...channels.keys()].filter((topic) => channels.get(topic).isJoined()) });
  }

  return { run, stop: () => socket.disconnect() };
}
