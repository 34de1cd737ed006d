// Streams each job's answers with `resumable-stream`, as HTTP responses. The argument is the URL of Redis.
//
// No page reloads, which is that library's cheapest case: it then publishes no chunk to Redis.

import { EventEmitter, once } from "node:events";
import { createServer } from "node:http";
import { createClient } from "redis";
import { createResumableStreamContext } from "resumable-stream";

import { model, serveJobs } from "./model.js";

const connect = () => createClient({ url: process.argv[2] }).connect();
const clients = { publisher: await connect(), subscriber: await connect() };
const context = createResumableStreamContext({ waitUntil: null, ...clients });

/** Emits `job`, and then each topic when its answer has ended. */
const events = new EventEmitter().setMaxListeners(0);
/** @type {import("./model.js").Job | undefined} */
let current;

const server = createServer(async (request, response) => {
  const topic = (request.url ?? "").slice(1);
  while (!current?.topics.includes(topic)) await once(events, "job");
  const job = current;
  const reader = (await context.createNewResumableStream(topic, () => model(job)))?.getReader();
  response.writeHead(200, { "content-type": "text/event-stream" });
  for (let chunk = await reader?.read(); chunk && !chunk.done; chunk = await reader?.read()) {
    response.write(chunk.value);
  }
  response.end();
  events.emit(topic);
});
await once(server.listen(0, "127.0.0.1"), "listening");
console.log(`listening on http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}`);

await serveJobs((job) => {
  current = job;
  events.emit("job");
  return Promise.all(job.topics.map((topic) => once(events, topic)));
});
