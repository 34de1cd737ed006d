// Carries out the commands of `../driver.js` with wingbeat/backend, on Node.js, Deno or Bun. It imports the sources, and
// chooses between them as the package's `exports` do.

import { Buffer } from "node:buffer";
import { EventEmitter, on } from "node:events";
import process from "node:process";
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";
import { inspect } from "node:util";

import * as web from "../../../../js/backend.js";
import { FakeApi } from "../../../../js/backend/testing.js";
import * as node from "../../../../js/backend-node.js";

const { AnswerFailed, Api, signToken, WingbeatError } = process.execArgv.includes("--conditions=workerd") ? web : node;

/** @type {Map<string, any>} */
const apis = new Map();

/** Emits each step of an iterator under the ID of its stream. */
const steps = new EventEmitter().setMaxListeners(0);

/** @type {Map<string, unknown[]>} by stream */
const logs = new Map();

/** @type {Map<string, { reader: ReadableStreamDefaultReader<Uint8Array>, errors: string[] }>} by stream */
const responses = new Map();

/** @type {Record<string, (value: any) => unknown>} the values that JSON lacks */
const SPECIAL = {
  undefined: () => undefined,
  number: Number,
  set: (items) => new Set(items),
  bytes: (hex) => Uint8Array.from(Buffer.from(hex, "hex")),
  time: (seconds) => new Date(seconds * 1000),
  repeat: ([text, count]) => text.repeat(count),
};

/** @param {AsyncIterable<any[]>} queue @param {unknown[]} log @param {AbortSignal} signal */
async function* chunks(queue, log, signal) {
  log.push("started");
  try {
    for await (const [{ step, chunk }, taken] of queue) {
      taken();
      if (step === "end") return;
      if (step === "cancel") throw new DOMException("canceled", "AbortError");
      if (step === "raise") throw new Error(chunk);
      if (step === "fail") throw new AnswerFailed(chunk);
      while (step === "babble") yield await pause(20, ".", { signal });
      yield chunk;
    }
  } finally {
    log.push("closed");
  }
}

/** Returns the iterator and the options of `stream` or `respond`. @param {any} command */
function worker({ stream: id, onEnd: mode }) {
  /** @type {unknown[]} */
  const log = [];
  logs.set(id, log);
  // Steps may come before the package starts the iterator.
  const waiting = new AbortController();
  const queue = on(steps, id, { signal: waiting.signal });
  /** @param {AbortSignal} signal */
  function start(signal) {
    signal.addEventListener("abort", () => waiting.abort());
    return chunks(queue, log, signal);
  }
  /** @param {unknown} ending */
  async function onEnd(ending) {
    await pause(20);
    log.push(ending);
    if (mode === "raise") throw new Error("the database is gone");
  }
  return { start, options: mode ? { onEnd } : {} };
}

/** @param {any} command */
function stream(command) {
  const { start, options } = worker(command);
  return apis.get(command.api).stream(command.ticket, start, options);
}

/** @param {any} command */
function respond(command) {
  const { start, options } = worker(command);
  /** @type {string[]} */
  const errors = [];
  const onError = (/** @type {Error} */ error) => errors.push(error.message);
  const body = apis.get(command.api).respond(command.ticket, start, { ...options, onError });
  responses.set(command.stream, { reader: body.getReader(), errors });
}

/** @param {any} command */
async function read(command) {
  const chunk = await responses.get(command.stream)?.reader.read();
  return chunk?.value ? Buffer.from(chunk.value).toString() : null;
}

/** @type {Record<string, (fake: FakeApi, command: any) => unknown>} */
const FAKE_ACTIONS = {
  messages: (fake) => fake.messages,
  calls: (fake) => fake.calls,
  streamed: (fake, { topic }) => fake.streamed(topic),
  ending: (fake, { topic }) => fake.ending(topic),
  reset: (fake) => fake.reset(),
  fail: (fake, { error, times }) => fake.fail(error && new WingbeatError("the test's reason", error), times),
  setPresences: (fake, { topic, presences }) => void Object.assign(fake.presences, { [topic]: presences }),
  setOnline: (fake, { users }) => void Object.assign(fake, { onlineUsers: new Set(users) }),
};

/** @type {Record<string, (command: any) => unknown>} */
const COMMANDS = {
  open: ({ api, fake, url, key, timeoutMs }) => void apis.set(api, fake ? new FakeApi() : new Api(url, key, { timeoutMs })),
  fake: (command) => FAKE_ACTIONS[command.action]?.(apis.get(command.api), command),
  describe: ({ api }) => inspect(apis.get(api), { depth: 10, showHidden: true }) + JSON.stringify(apis.get(api)),
  call: ({ api, name, args }) => apis.get(api)[name](...args),
  sign: ({ secret, user, options }) => signToken(secret, user, options),
  stream,
  respond,
  read,
  leave: (command) => responses.get(command.stream)?.reader.cancel(),
  errors: (command) => responses.get(command.stream)?.errors,
  feed: (command) => new Promise((taken) => steps.emit(command.stream, command, taken)),
  log: (command) => logs.get(command.stream),
};

/** @param {any} error */
function describeError(error) {
  const details = { message: error.message, report: inspect(error, { depth: 10 }) };
  if (error instanceof WingbeatError) return { ...error, ...details, kind: "wingbeat" };
  return { ...details, kind: error instanceof TypeError || error instanceof RangeError ? "argument" : "other" };
}

/** @param {string} line */
async function answer(line) {
  const command = JSON.parse(line, (_, value) => (value?.$ ? SPECIAL[value.$]?.(value.value) : value));
  try {
    const value = await COMMANDS[command.command]?.(command);
    return { id: command.id, value: value instanceof Set ? { $: "set", value: [...value].sort() } : value };
  } catch (error) {
    return { id: command.id, error: describeError(error) };
  }
}

createInterface({ input: process.stdin })
  .on("line", async (line) => process.stdout.write(`${JSON.stringify(await answer(line))}\n`))
  .on("close", () => process.exit());
