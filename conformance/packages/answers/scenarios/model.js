// The model and the tools of all chats. The backends call them over HTTP, and a test decides each step of their replies.

import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";

import { eventually } from "../../../kit/wait.js";

/** @import { ServerResponse } from "node:http" */

/** One call of the model. Its response has a line of JSON for each step. */
export class ModelCall {
  /** Whether the backend has closed the connection before the reply was complete. */
  isAborted = false;
  #response;

  /** @param {unknown} prompt @param {ServerResponse} response */
  constructor(prompt, response) {
    this.prompt = JSON.stringify(prompt);
    this.#response = response;
    response.on("close", () => {
      this.isAborted = !response.writableEnded;
    });
  }

  /** @param {string} text */
  write(text) {
    this.#response.write(`${JSON.stringify({ text })}\n`);
    return this;
  }

  /** @param {string} [text] the rest of the reply @param {string} [finish] the finish reason */
  finish(text, finish = "stop") {
    if (text) this.write(text);
    this.#response.end(`${JSON.stringify({ finish })}\n`);
  }

  /** Ends the reply with calls. `pay` needs an approval, `slow` doesn't, and `page` runs in the page. @param {string[]} tools */
  callTools(...tools) {
    for (const tool of tools) this.#response.write(`${JSON.stringify({ tool, id: randomUUID() })}\n`);
    this.finish(undefined, "tool-calls");
  }

  /** Ends the reply with a provider's error, whose text is "SECRET". @param {number} status */
  fail(status) {
    this.#response.end(`${JSON.stringify({ status })}\n`);
  }

  untilAborted() {
    return eventually("the backend aborts the model", () => this.isAborted);
  }
}

/** The calls for one chat. */
export class Model {
  /** @type {ModelCall[]} */
  calls = [];
  /** @type {string[]} the ID of each tool call that has started to run */
  runs = [];
  /** @type {Promise<unknown> | undefined} a tool returns only after this */
  toolGate;
  #taken = 0;

  /** Waits for the first call that the test hasn't taken yet. */
  next() {
    const position = this.#taken++;
    return eventually("the backend calls the model", () => this.calls[position]);
  }

  /** Makes the tools hang, and returns a function that lets them finish. */
  holdTools() {
    let release = () => {};
    this.toolGate = new Promise((resolve) => {
      release = () => resolve(undefined);
    });
    return release;
  }

  untilToolRuns() {
    return eventually("a tool runs", () => this.runs.length > 0);
  }
}

/** Serves `/model/CHAT` and `/tool/CHAT` for the chats in `models`. @param {import("node:test").TestContext} t */
export async function serveModels(t) {
  /** @type {Map<string, Model>} */
  const models = new Map();
  const server = createServer(async (request, response) => {
    const [, route, chat = ""] = (request.url ?? "").split("/");
    const body = await json(request).catch(() => undefined);
    const model = models.get(chat);
    if (!model || body === undefined) return void response.destroy();
    if (route === "model") return void model.calls.push(new ModelCall(body, response));
    model.runs.push(String(body));
    await model.toolGate;
    response.end("paid");
  });
  t.after(() => server.close().closeAllConnections());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
  return { url: `http://127.0.0.1:${port}`, models };
}
