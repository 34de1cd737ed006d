// A mock of OpenAI's chat completions API. The test decides when each word comes, so no test depends on timing.

import { EventEmitter, on, once } from "node:events";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";

/** Each word differs, so a lost, repeated or moved word changes the text. Some are markup, or several bytes long. */
const FILLERS = ["word", "größe", "漢字", "🦋", "<b>bold</b>", '"quoted"\\', "data:", "line\n\n"];

/** One request to the model. */
export class Completion {
  /** All that the model has written. */
  text = "";
  #count = 0;
  #response;

  /**
   * @param {import("node:http").IncomingMessage} request
   * @param {any} body
   * @param {import("node:http").ServerResponse} response
   */
  constructor(request, body, response) {
    this.path = request.url;
    this.authorization = request.headers.authorization;
    this.body = body;
    this.#response = response.setHeader("content-type", "text/event-stream");
    /** Resolves when the response has ended, or the caller has closed its connection. */
    this.closed = once(response, "close");
  }

  /** Writes this many words, each as a chunk. @param {number} count */
  write(count) {
    for (const end = this.#count + count; this.#count < end; this.#count += 1) {
      this.say(`${FILLERS[this.#count % FILLERS.length]}${this.#count} `);
    }
  }

  /** @param {string} content */
  say(content) {
    this.text += content;
    this.#send({ delta: { role: "assistant", content }, finish_reason: null });
  }

  /** Sends a delta with other fields than `content`. @param {object} delta */
  sendDelta(delta) {
    this.#send({ delta, finish_reason: null });
  }

  /** Calls the tool that renames the chat, and finishes. @param {string} title */
  rename(title, id = "call", name = "rename_chat") {
    const [start, rest] = ['{"title":', `${JSON.stringify(title)}}`];
    this.sendDelta({ tool_calls: [{ index: 0, id, type: "function", function: { name, arguments: start } }] });
    this.sendDelta({ tool_calls: [{ index: 0, function: { arguments: rest } }] });
    this.finish("tool_calls");
  }

  /** Sends what a model that hangs may send, until the caller closes the request. */
  hang() {
    const timer = setInterval(() => {
      this.#response.write(": keep-alive\n\n");
      this.sendDelta({ content: "" });
    }, 50);
    this.closed.then(() => clearInterval(timer));
  }

  finish(reason = "stop") {
    this.#send({ delta: {}, finish_reason: reason });
    this.#response.end("data: [DONE]\n\n");
  }

  /** Ends the response without a last chunk, as a proxy's timeout may. */
  breakOff() {
    this.#response.end();
  }

  /** By default, a client that retries does so at once. @param {number} status @param {string} message @param {string} [code] */
  reject(status, message, code, retryAfterMs = 1) {
    this.#response
      .writeHead(status, { "content-type": "application/json", "retry-after-ms": `${retryAfterMs}` })
      .end(JSON.stringify({ error: { message, code } }));
  }

  /** @param {object} fields */
  sendChunk(fields) {
    const chunk = { id: "1", object: "chat.completion.chunk", created: 0, model: "mock", ...fields };
    this.#response.write(`data: ${JSON.stringify(chunk)}\n\n`);
  }

  /** @param {object} choice */
  #send(choice) {
    this.sendChunk({ choices: [{ index: 0, ...choice }] });
  }
}

/** Starts the mock, which stops when the test ends. @param {import("node:test").TestContext} t */
export async function startModel(t) {
  const events = new EventEmitter();
  const completions = on(events, "completion");
  const server = createServer(async (request, response) => {
    const completion = new Completion(request, await json(request), response);
    if (model.respond) model.respond(completion);
    else events.emit("completion", completion);
  });
  t.after(() => server.close().closeAllConnections());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
  const model = {
    url: `http://127.0.0.1:${port}/v1`,
    /** Waits for the next request. @returns {Promise<Completion>} */
    next: async () => (await completions.next()).value?.[0],
    /** @type {((completion: Completion) => unknown) | undefined} takes all requests, including retries, in place of `next` */
    respond: undefined,
  };
  return model;
}
