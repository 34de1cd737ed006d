// A simulated server for the inspector's page, controlled by the test. It answers as `crates/inspector/src/page` does,
// with Phoenix's messages over a WebSocket that Playwright intercepts. So if the real answers change, these must change
// too.

import { readFile } from "node:fs/promises";
import { fileURLToPath } from "node:url";
import { connections, recording } from "./script.js";

/** @typedef {import("../../../crates/inspector/src/ui/protocol.d.ts").Row} Row */
/** @typedef {import("../../../crates/inspector/src/ui/protocol.d.ts").Field} Field */
/** @typedef {import("../../../crates/inspector/src/ui/protocol.d.ts").Opened} Opened */

export const ORIGIN = "http://inspector.test";
/** The content security policy of the real server, in `crates/inspector/src/page/assets.rs`. */
export const POLICY =
  "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self' data:; " +
  "base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
const TYPES = /** @type {Record<string, string>} */ ({
  js: "text/javascript",
  css: "text/css",
  svg: "image/svg+xml",
  html: "text/html",
});
const folder = (/** @type {string} */ path) => fileURLToPath(new URL(`../../../crates/${path}`, import.meta.url));

const KEYS = [
  {
    name: "from",
    about: "The sender of the frame.",
    example: "from:client",
    choices: [
      { name: "client", about: "The client of the connection." },
      { name: "server", about: "The server of the connection." },
    ],
  },
  {
    name: "is",
    about: "A kind of frame, or a problem with it.",
    example: "-is:heartbeat",
    choices: [
      { name: "error", about: "A refused or lost connection, or another problem." },
      { name: "heartbeat", about: "It only shows that the sender is still connected." },
    ],
  },
  {
    name: "topic",
    about: "A topic, channel, destination or namespace.",
    example: "topic:chat:*",
    choices: [],
  },
  { name: "size", about: "Bytes of the message, inflated, or else of the payload.", example: "size:>1k", choices: [] },
];

/** The requests that the page repeats. */
const POLLED = ["connections", "next", "held", "heartbeat", "statistics", "topics"];

/** An error response. */
class Refusal {
  /** @param {object} response */
  constructor(response) {
    this.response = response;
  }
}

export class SimulatedServer {
  rows = recording().rows;
  connections = connections();
  /** @type {[string, any][]} the requests of the page, except the repeated ones */
  asked = [];
  /** @type {string[]} */
  rules = ["delay 200ms server"];
  /** @type {import("../../../crates/inspector/src/ui/protocol.d.ts").Held[]} */
  held = [];
  source = "proxy";
  maxBytes = 64_000_000;
  /** The number of missed rows that the server reports. */
  missed = 0;
  can = { toClient: true, toServer: true, close: true, kick: true, faults: true };
  /** @type {(() => void)[]} */
  #listening = [];
  /** @type {import("playwright-core").WebSocketRoute | null} */
  #socket = null;
  #read = 0;
  /** @type {{query: string, connection?: number}} */
  #watched = { query: "" };
  /** @type {(() => void) | null} ends the wait for new rows */
  #wake = null;
  /** @type {Promise<unknown>} the end of the last restart */
  #back = Promise.resolve();

  /** Serves the page as the real server does. @param {import("playwright-core").Page} page */
  async serve(page) {
    await page.route(`${ORIGIN}/**`, async (route) => {
      const { pathname } = new URL(route.request().url());
      const path =
        pathname === "/inspector"
          ? "inspector/src/ui/index.html"
          : pathname.startsWith("/inspector/")
            ? `inspector/src/ui${pathname.slice(10)}`
            : `../js${pathname}`;
      const body = await readFile(folder(path)).catch(() => null);
      if (body === null) return route.fulfill({ status: 404 });
      const headers = {
        "content-type": TYPES[path.split(".").at(-1) ?? ""] ?? "text/plain",
        "content-security-policy": POLICY,
      };
      return route.fulfill({ headers, body });
    });
    await page.routeWebSocket(/\/inspector\/socket\/websocket/, (socket) => {
      this.#read = 0;
      this.#socket = socket;
      socket.onMessage(async (message) => {
        const [joinRef, ref, topic, event, payload] = JSON.parse(`${message}`);
        await this.#back;
        const [status, response] = await this.#answer(event, payload).then(
          (response) => ["ok", response],
          (refusal) => ["error", refusal.response ?? { message: `${refusal}` }],
        );
        socket.send(JSON.stringify([joinRef, ref, topic, "phx_reply", { status, response }]));
      });
    });
  }

  /** Waits until the page has sent this event, `times` times. @param {string} event @param {number} [times] */
  async hears(event, times = 1) {
    while (this.asked.filter(([asked]) => asked === event).length < times) {
      await new Promise((heard) => this.#listening.push(() => heard(undefined)));
    }
  }

  /**
   * Closes the connection, like a server that restarts. It answers nothing until `meanwhile` has ended.
   * @param {() => Promise<unknown>} meanwhile
   */
  async restart(meanwhile) {
    this.#back = Promise.resolve(this.#socket?.close({ code: 1012 })).then(meanwhile);
    await this.#back;
  }

  /** Adds rows. @param {Row[]} rows */
  say(rows) {
    this.rows.push(...rows);
    this.#wake?.();
  }

  /** @param {string} event @param {any} payload @returns {Promise<any>} */
  async #answer(event, payload) {
    if (!POLLED.includes(event)) this.asked.push([event, payload]);
    for (const heard of this.#listening.splice(0)) heard();
    switch (event) {
      case "phx_join":
        return { title: "ws://127.0.0.1:4000", source: this.source, keys: KEYS, can: this.can };
      case "watch":
        return this.#watch(payload);
      case "next":
        return this.#next(payload.max);
      case "connections":
        return { connections: this.connections, unrecorded: 0, bytes: 1_234_567, maxBytes: this.maxBytes };
      case "connection":
        return this.#connection(payload.id);
      case "frame":
        return this.#frame(payload);
      case "topics":
        return {
          topics: [
            {
              topic: "chat:global",
              members: [1, 2],
              messages: 14,
              perSecond: 2.5,
              presences: [{ key: "7", metas: '[{"name":"Ada","phx_ref":"F3"}]' }],
            },
            { topic: "chat:kitchen", members: [1], messages: 1, perSecond: 0 },
          ],
        };
      case "statistics":
        return statistics();
      case "faults":
        return { rules: this.rules };
      case "setFaults":
        if (payload.rules.includes("nonsense"))
          throw new Refusal({ message: "expected an action, found `nonsense`, in line 1", at: 0 });
        this.rules = payload.rules;
        return { rules: this.rules.filter((rule) => !rule.startsWith("#")) };
      case "held":
        return { held: this.held };
      case "decide":
        this.held = this.held.filter(({ id }) => id !== payload.held);
        return {};
      case "export":
        return {
          name: "recording.har",
          mime: "application/json",
          text: payload.next ? "}" : "{",
          next: payload.next ? null : 1,
        };
      case "import":
        return { connections: 3 };
      default:
        return {};
    }
  }

  /**
   * Sets the filter. It supports only the key `from` and plain text: the query language has its own tests.
   * @param {{query: string, connection?: number}} wanted
   */
  #watch(wanted) {
    const unknown = /from:(?!client\b|server\b)(\S*)/.exec(wanted.query);
    if (unknown)
      throw new Refusal({
        message: `expected one of \`client\`, \`server\`, found \`${unknown[1]}\`, at character ${unknown.index + 6}`,
        at: unknown.index + 5,
      });
    this.#watched = wanted;
    this.#read = 0;
    this.#wake?.();
    return {};
  }

  /** @param {number} max */
  async #next(max) {
    const watched = this.#watched;
    if (this.#read >= this.rows.length) {
      await new Promise((wake) => {
        const timer = setTimeout(() => wake(undefined), 5000);
        this.#wake = () => {
          clearTimeout(timer);
          wake(undefined);
        };
      });
    }
    // The filter has changed, so the request with the old one gets no rows.
    if (watched !== this.#watched) return { rows: [], missed: this.missed };
    const rows = this.rows.slice(this.#read, this.#read + max);
    this.#read += rows.length;
    return { rows: rows.filter((row) => this.#isWanted(row)), missed: this.missed };
  }

  /** @param {Row} row */
  #isWanted(row) {
    const { query, connection } = this.#watched;
    if (connection !== undefined && row.connection !== connection) return false;
    return query
      .split(" ")
      .every((word) => (word.startsWith("from:") ? row.from === word.slice(5) : row.preview.includes(word)));
  }

  /** @param {number} id */
  #connection(id) {
    const known = this.connections.find((connection) => connection.id === id);
    if (!known) throw new Refusal({ message: `connection ${id} is not kept any more` });
    const { url, version, status } = known;
    const request = [
      ["host", "127.0.0.1:4000"],
      ["upgrade", "websocket"],
      ["connection", "Upgrade"],
      ["sec-websocket-key", "dGhlIHNhbXBsZSBub25jZQ=="],
      ["sec-websocket-version", "13"],
      ["cookie", "********"],
      ["user-agent", known.userAgent ?? ""],
    ];
    const response =
      status === 101
        ? [
            ["upgrade", "websocket"],
            ["connection", "Upgrade"],
            ["sec-websocket-accept", "s3pPLMBiTxaQ9kYGzzhZRbK+xOo="],
          ]
        : [["content-length", "9"]];
    const handshake = {
      method: "GET",
      url,
      version,
      request,
      status,
      response,
      body: status === 101 ? "" : "Forbidden",
      faults: status === 101 ? [] : ["the status is 403, not 101 (§4.1)"],
    };
    return { ...known, handshake };
  }

  /** @param {{connection: number, number: number}} wanted @returns {Opened} */
  #frame({ connection, number }) {
    const rows = this.rows.filter((row) => row.connection === connection);
    const row = rows.find((row) => row.number === number);
    if (!row) throw new Refusal({ message: `frame ${number} of connection ${connection} is not kept any more` });
    const text = row.preview;
    const bytes =
      row.message_bytes > 10_000
        ? Buffer.from(Uint8Array.from({ length: row.message_bytes }, (_, at) => (at * at) % 251))
        : Buffer.from(text);
    const tree = /^[[{]/.test(text) && row.fragments > 0 ? [{ name: "JSON", tree: JSON.parse(text) }] : [];
    const views =
      bytes.length === 0
        ? []
        : [
            { name: "Text", text: bytes.length > 10_000 ? "�".repeat(99) : text },
            ...tree,
            { name: "Hex", text: "" },
            { name: "Base64", text: bytes.toString("base64") },
          ];
    const parts = /^\["/.test(text) ? [["join_ref", "3"]] : [];
    return {
      row,
      header: header(row),
      frames: rows.filter((other) => (other.number ?? 0) >= row.first && (other.number ?? 0) <= number),
      decoded: {
        protocol: row.protocol,
        summary: text,
        topic: row.topic,
        event: row.event,
        status: row.status,
        request: "3",
        parts: /** @type {[string, string][]} */ (parts),
      },
      views,
      withheld: false,
      ...(row.latency === undefined ? {} : { answers: { connection, number: number - 1, latency: row.latency } }),
      diff:
        row.event === "broadcast"
          ? [
              [" ", "["],
              ["-", '  "Is the kettle on?"'],
              ["+", '  "It is."'],
              [" ", "]"],
            ]
          : null,
    };
  }
}

/** Returns the fields of a frame header, with the names of RFC 6455. @param {Row} row @returns {Field[]} */
function header(row) {
  /** @type {Field[]} */
  const fields = [];
  const add = (
    /** @type {string} */ name,
    /** @type {number} */ width,
    /** @type {number} */ bits,
    /** @type {string} */ value,
    /** @type {string} */ meaning,
  ) => {
    const last = fields.at(-1);
    fields.push({
      name,
      at: last ? last.at + last.bits.length : 0,
      bits: bits.toString(2).padStart(width, "0"),
      value,
      meaning,
      section: "§5.2",
    });
  };
  const flag = (/** @type {string} */ name, /** @type {boolean} */ isSet, /** @type {string} */ meaning) =>
    add(name, 1, Number(isSet), isSet ? "1" : "0", meaning);
  flag("FIN", (row.first_byte & 0x80) !== 0, "all of its message");
  flag("RSV1", (row.first_byte & 0x40) !== 0, "not compressed");
  flag("RSV2", (row.first_byte & 0x20) !== 0, "reserved");
  flag("RSV3", (row.first_byte & 0x10) !== 0, "reserved");
  add("opcode", 4, row.first_byte & 15, `0x${(row.first_byte & 15).toString(16)}`, row.kind);
  flag("MASK", row.mask !== undefined, "as it must be");
  const length = row.message_bytes;
  const extended = length > 0xffff ? 64 : length > 125 ? 16 : 0;
  add(
    "Payload len",
    7,
    extended === 64 ? 127 : extended ? 126 : length,
    `${extended === 64 ? 127 : extended ? 126 : length}`,
    extended ? `the length is in the next ${extended} bits` : `${length} bytes of payload`,
  );
  if (extended) add("Extended payload length", extended, length, `${length}`, `${length} bytes of payload`);
  if (row.mask)
    add(
      "Masking-key",
      32,
      parseInt(row.mask, 16),
      row.mask,
      "each byte of the payload is combined with one of these four",
    );
  return fields;
}

function statistics() {
  const seconds = Array.from({ length: 60 }, (_, second) => {
    const frames = Math.round(40 + 30 * Math.sin(second / 5) + (second % 7) * 3);
    return {
      at: Math.floor(Date.now() / 1000) - 60 + second,
      fromClient: { frames, bytes: frames * 90 },
      fromServer: { frames: frames * 2, bytes: frames * 410 },
    };
  });
  const unanswered = [{ connection: 2, number: 6, request: "9", age: 12.5 }];
  return {
    seconds,
    latency: { p50: 0.0004, p95: 0.0124, p99: 0.031, max: 0.052, unanswered },
    kinds: { text: 21, binary: 1, ping: 1, pong: 1, close: 2 },
    compression: { wire: 81_234, message: 412_345 },
  };
}
