// The JavaScript backend of the scenarios: `storedChat` with `streamText`, and one row for each message.

import { createServer } from "node:http";
import { createInterface } from "node:readline";
import { DatabaseSync } from "node:sqlite";
import { Readable } from "node:stream";
import { json } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { APICallError, jsonSchema, streamText, toUIMessageStream } from "ai";
import { storedChat } from "wingbeat/ai-sdk/backend";
import { Api } from "wingbeat/backend";

/** @import { Changes, Turn } from "wingbeat/ai-sdk/backend" */

const { DATABASE = "", MODEL_URL, WINGBEAT_URL = "", WINGBEAT_API_KEY = "" } = process.env;
const api = new Api(WINGBEAT_URL, WINGBEAT_API_KEY);
const db = new DatabaseSync(DATABASE, { timeout: 60_000 });
db.exec("PRAGMA synchronous = OFF");

/** @param {string} chat */
function load(chat) {
  const version = Number(db.prepare("SELECT version FROM chats WHERE id = ?").get(chat)?.version);
  const rows = db.prepare("SELECT json FROM messages WHERE chat = ? ORDER BY position").all(chat);
  return { version, messages: rows.map((row) => JSON.parse(String(row.json))) };
}

/** @param {string} chat @param {number} version @param {unknown[]} messages @param {Changes} changes */
function save(chat, version, messages, { changed, removed }) {
  db.exec("BEGIN IMMEDIATE");
  const isCurrent = db.prepare("UPDATE chats SET version = version + 1 WHERE id = ? AND version = ?").run(chat, version).changes > 0;
  if (isCurrent) {
    for (const id of removed) db.prepare("DELETE FROM messages WHERE chat = ? AND id = ?").run(chat, id);
    const put = db.prepare("REPLACE INTO messages VALUES (?, ?, ?, ?)");
    for (const message of changed) put.run(chat, message.id, messages.indexOf(message), JSON.stringify(message));
  }
  db.exec("COMMIT");
  return isCurrent;
}

/** Translates the steps of a `ModelCall` for the SDK. @param {string} chat @param {any} options */
async function* modelParts(chat, { prompt, abortSignal }) {
  const response = await fetch(`${MODEL_URL}/model/${chat}`, { method: "POST", body: JSON.stringify(prompt), signal: abortSignal });
  let hasText = false;
  for await (const line of createInterface(Readable.fromWeb(/** @type {any} */ (response.body)))) {
    const { text, tool, id, status, finish } = JSON.parse(line);
    if (Boolean(text) !== hasText) yield { type: hasText ? "text-end" : "text-start", id: "text" };
    hasText = Boolean(text);
    if (text) yield { type: "text-delta", id: "text", delta: text };
    if (tool) yield { type: "tool-call", toolCallId: id, toolName: tool, input: "{}" };
    if (status) yield { type: "error", error: new APICallError({ message: "SECRET", url: "", requestBodyValues: {}, statusCode: status }) };
    if (finish) yield { type: "finish", finishReason: { unified: finish }, usage: { inputTokens: {}, outputTokens: {} } };
  }
}

/** @param {string} chat @param {Turn} turn */
function generate(chat, { prompt, abortSignal, onError }) {
  const doStream = async (/** @type {unknown} */ options) => ({ stream: Readable.toWeb(Readable.from(modelParts(chat, options))) });
  const model = /** @type {any} */ ({ specificationVersion: "v3", provider: "test", modelId: "test", supportedUrls: {}, doStream });
  const inputSchema = jsonSchema({ type: "object" });
  // Like many real tools, this one ignores its signal.
  const execute = async (/** @type {unknown} */ _, /** @type {{ toolCallId: string }} */ { toolCallId }) =>
    (await fetch(`${MODEL_URL}/tool/${chat}`, { method: "POST", body: JSON.stringify(toolCallId) })).text();
  const tools = { pay: { inputSchema, execute }, slow: { inputSchema, execute }, page: { inputSchema } };
  const { stream } = streamText({ model, tools, toolApproval: { pay: "user-approval" }, prompt, abortSignal });
  return toUIMessageStream({ stream, tools, onError });
}

/** @param {import("node:http").IncomingMessage} request */
async function route(request) {
  const id = request.url?.slice(1) ?? "";
  const chat = storedChat(api, `answer:ann:${id}`, { load: () => load(id), save: (...values) => save(id, ...values) });
  if (request.method === "GET") return chat.get();
  if (request.method === "DELETE") return chat.stop(await json(request));
  return chat.ask(await json(request), (turn) => generate(id, turn));
}

const server = createServer(async (request, response) => {
  try {
    const { status, headers, body } = await route(request);
    response.writeHead(status, Object.fromEntries(headers));
    await pipeline(body ? Readable.fromWeb(/** @type {any} */ (body)) : [], response);
  } catch (error) {
    console.error(error);
    response.destroy();
  }
});
server.keepAliveTimeout = 0;
server.listen(0, "127.0.0.1", () => {
  console.log(`listening on 127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}`);
});
