// The recording of the simulated server: some connections, with the kinds of frames that users look for. The tests
// expect this number of lines and these numbers of frames, so they must change with it.

/** @typedef {import("../../../crates/inspector/src/ui/protocol.d.ts").Connection} Connection */
/** @typedef {import("../../../crates/inspector/src/ui/protocol.d.ts").Row} Row */
/** @typedef {import("../../../crates/inspector/src/ui/protocol.d.ts").Side} Side */

export const BEGAN = 1_797_532_500;

const CHROME = "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/143.0.0.0 Safari/537.36";
const FIREFOX = "Mozilla/5.0 (X11; Linux x86_64; rv:146.0) Gecko/20100101 Firefox/146.0";

/** @param {number} id @param {Partial<Connection>} known @returns {Connection} */
export function connection(id, known = {}) {
  return {
    id,
    url: "ws://127.0.0.1:4000/socket/websocket?vsn=2.0.0&token=********",
    status: 101,
    isOpen: true,
    openedAt: BEGAN + id,
    client: `127.0.0.1:${50_500 + id}`,
    userAgent: CHROME,
    subprotocol: null,
    extensions: null,
    version: "HTTP/1.1",
    topics: [],
    fromClient: { frames: 12, messages: 12, wireBytes: 1234 },
    fromServer: { frames: 40, messages: 38, wireBytes: 45_678 },
    forgotten: 0,
    ...known,
  };
}

/** @returns {Connection[]} */
export const connections = () => [
  connection(1, {
    socketId: "users:7",
    topics: ["chat:global", "chat:kitchen"],
    rtt: 0.000_42,
    extensions: "permessage-deflate",
  }),
  connection(2, { userAgent: FIREFOX, socketId: "users:8", topics: ["chat:global"], queueBytes: 12_345, rtt: 0.031 }),
  connection(3, {
    url: "ws://127.0.0.1:4000/graphql",
    subprotocol: "graphql-transport-ws",
    isOpen: false,
    userAgent: "curl/8.14.1",
    end: { at: BEGAN + 60, by: "client", code: 1001, name: "going away", reason: "", isClean: true },
  }),
  connection(4, {
    isOpen: false,
    userAgent: null,
    end: {
      at: BEGAN + 42,
      by: null,
      code: 1006,
      name: "lost without a Close",
      reason: "",
      isClean: false,
      cause: "connection reset by peer",
    },
  }),
  connection(5, {
    isOpen: false,
    status: 403,
    end: { at: BEGAN + 42, by: null, code: 1006, name: "lost without a Close", reason: "", isClean: false },
    fromClient: { frames: 0, messages: 0, wireBytes: 0 },
    fromServer: { frames: 0, messages: 0, wireBytes: 0 },
  }),
];

const OPCODES = /** @type {Record<string, number>} */ ({
  continuation: 0,
  text: 1,
  binary: 2,
  close: 8,
  ping: 9,
  pong: 10,
});

/** Builds the rows of a recording. It numbers the frames and sets their times. */
export class RecordingBuilder {
  /** @type {Row[]} */
  rows = [];
  /** @type {Map<number, {number: number, at: number}>} */
  #last = new Map();

  /**
   * Adds a frame.
   * @param {number} connection
   * @param {Side} from
   * @param {string} kind
   * @param {string} preview
   * @param {Partial<Row>} [known]
   */
  frame(connection, from, kind, preview, known = {}) {
    const { number, at } = this.#last.get(connection) ?? { number: 0, at: BEGAN + connection };
    const now = at + 0.012_345 * ((number % 7) + 1);
    this.#last.set(connection, { number: number + 1, at: now });
    const message = preview.length;
    const mask = from === "client" ? { mask: "37fa213d" } : {};
    const isControl = (OPCODES[kind] ?? 0) >= 8;
    this.rows.push({
      connection,
      number: number + 1,
      kind,
      from,
      at: now,
      since_open: now - BEGAN - connection,
      since_previous: now - at,
      has_header: true,
      first_byte: 0x80 | (OPCODES[kind] ?? 3),
      ...mask,
      wire_bytes: message + (from === "client" ? 6 : 2) + (message > 125 ? 2 : 0),
      message_bytes: message,
      fragments: isControl ? 0 : 1,
      first: number + 1,
      protocol: "Phoenix",
      preview,
      is_heartbeat: false,
      is_error: false,
      ...known,
    });
    return this;
  }

  /**
   * Adds a row that is not a frame.
   * @param {number} connection
   * @param {string} kind
   * @param {string} preview
   * @param {Partial<Row>} [known]
   */
  note(connection, kind, preview, known = {}) {
    const at = this.#last.get(connection)?.at ?? BEGAN + connection;
    this.rows.push({
      connection,
      kind,
      at,
      since_open: at - BEGAN - connection,
      since_previous: 0,
      has_header: false,
      first_byte: 0,
      wire_bytes: 0,
      message_bytes: 0,
      fragments: 0,
      first: 0,
      protocol: "",
      preview,
      is_heartbeat: false,
      is_error: false,
      ...known,
    });
    return this;
  }
}

/**
 * A recording with a join, messages, heartbeats, a message in three frames with a Ping in between, a refusal, a
 * protocol violation, and three closed connections.
 */
export function recording() {
  const builder = new RecordingBuilder();
  const url = "ws://127.0.0.1:4000/socket/websocket?vsn=2.0.0&token=********";
  for (const id of [1, 2, 3, 4]) builder.note(id, "open", `GET ${url} → 101`);
  builder.note(5, "open", `GET ${url} → 403`, { is_error: true });
  builder
    .frame(1, "client", "text", '["3","3","chat:global","phx_join",{"token":"********"}]', {
      topic: "chat:global",
      event: "phx_join",
    })
    .frame(1, "server", "text", '["3","3","chat:global","phx_reply",{"status":"ok","response":{}}]', {
      topic: "chat:global",
      event: "phx_reply",
      status: "ok",
      latency: 0.000_731,
    })
    .frame(
      1,
      "server",
      "text",
      '["3",null,"chat:global","presence_state",{"7":{"metas":[{"name":"Ada","phx_ref":"F3"}]}}]',
      { topic: "chat:global", event: "presence_state", first_byte: 0xc1, wire_bytes: 61, message_bytes: 1290 },
    )
    .frame(1, "client", "text", '["3","4","chat:global","broadcast",{"message":"Is the kettle on?"}]', {
      topic: "chat:global",
      event: "broadcast",
    })
    .frame(1, "server", "text", '["3","4","chat:global","phx_reply",{"status":"ok","response":{}}]', {
      topic: "chat:global",
      event: "phx_reply",
      status: "ok",
      latency: 0.0124,
    })
    .frame(2, "server", "text", '[null,null,"chat:global","broadcast",{"message":"Is the kettle on?"}]', {
      topic: "chat:global",
      event: "broadcast",
    })
    .frame(1, "client", "text", '[null,"5","phoenix","heartbeat",{}]', {
      topic: "phoenix",
      event: "heartbeat",
      is_heartbeat: true,
    })
    .frame(1, "server", "text", '[null,"5","phoenix","phx_reply",{"status":"ok","response":{}}]', {
      topic: "phoenix",
      event: "phx_reply",
      status: "ok",
      is_heartbeat: true,
      latency: 0.000_2,
    })
    .frame(2, "client", "text", '["9","9","chat:gl', { first_byte: 0x01, fragments: 0 })
    .frame(2, "client", "continuation", 'obal","broadcast",', { first_byte: 0x00, fragments: 0 })
    .frame(2, "client", "ping", "", {})
    .frame(2, "client", "text", '["9","9","chat:global","broadcast",{"message":"It is."}]', {
      first_byte: 0x80,
      fragments: 3,
      first: 2,
      wire_bytes: 74,
      message_bytes: 56,
      topic: "chat:global",
      event: "broadcast",
    })
    .frame(2, "server", "pong", "")
    .frame(
      2,
      "server",
      "text",
      '["9","9","chat:global","phx_reply",{"status":"error","response":{"reason":"rate_limited"}}]',
      { topic: "chat:global", event: "phx_reply", status: "error", is_error: true, latency: 0.0021 },
    )
    .frame(1, "server", "binary", "\u0002\u000b\u0009chat:kitchenpicture", {
      topic: "chat:kitchen",
      event: "picture",
      message_bytes: 70_000,
      wire_bytes: 70_010,
    })
    .frame(3, "client", "text", '{"type":"subscribe","id":"1","payload":{"query":"subscription { robin }"}}', {
      protocol: "GraphQL",
    })
    .frame(3, "server", "text", "Once upon a time", {
      first_byte: 0x91,
      is_error: true,
      violation: "RSV3 is set, and no extension says what it means (§5.2)",
    })
    .frame(1, "server", "text", '[null,null,"chat:global","broadcast",{"message":"Ping from outside"}]', {
      topic: "chat:global",
      event: "broadcast",
      origin: "injected",
    })
    .frame(3, "client", "close", "1001 going away")
    .frame(3, "server", "close", "1001 going away")
    .note(3, "end", "1001 going away by the client")
    .note(4, "end", "1006 lost without a Close, not clean (connection reset by peer)", { is_error: true });
  return builder;
}
