// Records the messages of pages in `chat:*`, and names the generated type that each payload of the server must have.

/** @typedef {[joinRef: string | null, ref: string | null, topic: string, event: string, payload: any]} Message */
/** @typedef {{kind: string, type: string, value: unknown}} Value `type` is TypeScript that needs `Frames.IMPORTS` */

/** Events that the protocol defines completely. */
const UNTYPED = ["phx_close", "phx_error", "phx_history"];

export class Frames {
  static IMPORTS = 'import type { ChatTopic } from "./channels.ts";';

  /** @type {{sent: Message[], received: Message[]}[]} */
  #connections = [];

  /** Records the WebSockets and long polls of a page. @param {import("playwright-core").Page} page */
  record(page) {
    page.on("websocket", (socket) => {
      // Vite has a WebSocket too.
      if (!socket.url().includes("/socket/")) return;
      const { sent, received } = this.#add();
      socket.on("framesent", ({ payload }) => sent.push(JSON.parse(String(payload))));
      socket.on("framereceived", ({ payload }) => received.push(JSON.parse(String(payload))));
    });
    const { sent, received } = this.#add();
    const parse = (/** @type {string[]} */ lines) => lines.map((line) => JSON.parse(line));
    page.on("request", (request) => {
      const body = request.url().includes("/socket/longpoll") && request.postData();
      if (body) sent.push(...parse(body.split("\n")));
    });
    page.on("response", async (response) => {
      if (!response.url().includes("/socket/longpoll")) return;
      // The body is gone if the page has closed meanwhile.
      const { messages = [] } = await response.json().catch(() => ({}));
      received.push(...parse(messages));
    });
  }

  /** All payloads and metas that the server has sent in channels. */
  values() {
    return this.#connections.flatMap(({ sent, received }) =>
      received.filter(([, , topic]) => topic !== "phoenix").flatMap((message) => valuesOf(message, sent)),
    );
  }

  #add() {
    /** @type {{sent: Message[], received: Message[]}} */
    const connection = { sent: [], received: [] };
    this.#connections.push(connection);
    return connection;
  }
}

/**
 * @param {Message} message from the server
 * @param {Message[]} sent the messages of the client on this connection
 * @returns {Value[]}
 */
function valuesOf([, ref, , event, payload], sent) {
  if (UNTYPED.includes(event)) return [];
  if (event === "presence_state") return metasOf(payload);
  if (event === "presence_diff") return [...metasOf(payload.joins), ...metasOf(payload.leaves)];
  if (event !== "phx_reply") return [at(["on", event], payload)];
  const asked = sent.find((message) => message[1] === ref)?.[3];
  if (asked === undefined) throw new Error(`the server replied to ${ref}, which the page has not sent`);
  return [at(asked === "phx_join" ? ["join", payload.status] : ["push", asked, payload.status], payload.response)];
}

/** @param {Record<string, {metas: unknown[]}>} presences */
function metasOf(presences) {
  const type = 'ChatTopic["meta"] & { phx_ref: string }';
  return Object.values(presences).flatMap(({ metas }) => metas.map((value) => ({ kind: "meta", type, value })));
}

/**
 * @param {string[]} path of the type in `ChatTopic`
 * @param {unknown} value
 * @returns {Value}
 */
function at(path, value) {
  return { kind: path.join(" "), type: `ChatTopic${path.map((key) => `["${key}"]`).join("")}`, value };
}
