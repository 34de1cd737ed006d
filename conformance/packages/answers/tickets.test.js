// The code of docs/guide/answer-tickets.md in Chromium, with two backend processes and a Celery queue, and AG-UI's client.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { delimiter, join } from "node:path";
import { PassThrough } from "node:stream";
import { test } from "node:test";
import { HttpAgent } from "@ag-ui/client";
import { WebSocket } from "ws";

import { Api, signToken } from "../../../js/backend-node.js";
import { resumableFetch } from "../../../js/stream.js";
import { Socket } from "../../../js/wingbeat.js";
import { chromiumForFile } from "../../kit/chromium.js";
import { skipWithout } from "../../kit/installed.js";
import { Program } from "../../kit/program.js";
import { eventually, limit } from "../../kit/wait.js";
import { AnswerCluster } from "./cluster.js";
import { buildExample, openIn, PYTHON } from "./example.js";
import { filesOf, readPage } from "./manual.js";
import { startModel } from "./model.js";
import { CONNECT, environmentOf, forwardTo, servePage, startServer, writeProject } from "./project.js";

const options = { ...limit, skip: skipWithout("redis-server") };

const MAIN = `${CONNECT}
  import { followAnswers } from "./follow.js";

  followAnswers(socket, "ann", 1, (text, answer) => (globalThis.shown = [text, answer?.reason ?? answer?.end]));
`;

buildExample();
const project = await writeProject({ ...filesOf(readPage("answer-tickets.md")), "main.jsx": MAIN });
const browser = await chromiumForFile();

/** The example has no Celery, so the listing borrows that of the suite `workers`. The example's own packages come first. */
function packageFolders() {
  const script = "import sysconfig; print(sysconfig.get_path('purelib'))";
  const pythons = [PYTHON, join(import.meta.dirname, "../workers/.venv/bin/python")];
  return pythons.map((python) => execFileSync(python, ["-c", script], { encoding: "utf8" }).trim());
}

test("a job's answer survives a reload and a retry, and another process stops the next one", { ...options, timeout: 2 * limit.timeout }, async (t) => {
  const cluster = await AnswerCluster.start(t);
  const model = await startModel(t);
  const env = { ...environmentOf(project, cluster, model), JOBS_URL: `${cluster.broker.url}/1` };
  env.PYTHONPATH = [env.PYTHONPATH, ...packageFolders()].join(delimiter);
  const command = [PYTHON, ..."-m celery -A jobs:jobs worker -c 1 --without-mingle".split(" ")];
  const queue = new Program(command, { t, env: { ...process.env, ...env }, isQuiet: true, stopSignal: "SIGQUIT" });
  async function openTab() {
    const { url } = await startServer(t, ["--factory", "my_app:jobs_app"], env);
    return openIn(await browser.newContext(), await servePage(t, project, cluster, forwardTo(url)));
  }
  const tabs = await Promise.all([openTab(), openTab()]);
  const post = (tab, path, data) => tab.request.post(`${tab.url()}api/chat/1${path}`, { data });
  const untilAllShow = (text, ending = null) =>
    eventually("both tabs show the answer", async () => {
      for (const tab of tabs) assert.deepEqual(await tab.evaluate(() => globalThis.shown), [text, ending]);
      return true;
    });

  await post(tabs[0], "", { question: "Why?" });
  const first = await model.next();
  first.write(50);
  await untilAllShow(first.text);
  const [, worker] = await eventually("the worker names its process", () => /asking in process (\d+)/.exec(queue.output));
  process.kill(Number(worker), "SIGKILL");
  const retry = await model.next();
  retry.say("Once more: ");
  await untilAllShow(retry.text);
  await tabs[1].reload();
  retry.write(100);
  await untilAllShow(retry.text);
  retry.finish();
  await untilAllShow(retry.text, "ok");

  await post(tabs[0], "", { question: "Again?" });
  const next = await model.next();
  next.write(10);
  await untilAllShow(next.text);
  await post(tabs[1], "/stop");
  // A blocking iterator ends at its next chunk.
  next.hang();
  await next.closed;
  await untilAllShow(next.text, "user");
});

test("AG-UI's client reads a stream from its start, and through a killed node", options, async (t) => {
  const cluster = await AnswerCluster.start(t);
  const { WINGBEAT_URL, WINGBEAT_API_KEY, WINGBEAT_JWT_SECRET, WINGBEAT_SOCKET_URL } = cluster.env;
  const socket = new Socket(WINGBEAT_SOCKET_URL, {
    authToken: await signToken(WINGBEAT_JWT_SECRET, "ann"),
    transport: WebSocket,
  });
  t.after(() => socket.disconnect());
  socket.connect();

  const topic = "answer:ann:1";
  const events = new PassThrough();
  const streaming = new Api(WINGBEAT_URL, WINGBEAT_API_KEY).stream(topic, events);
  const send = (type, fields) => events.write(`data: ${JSON.stringify({ type, ...fields })}\n\n`);
  const words = Array.from({ length: 600 }, (_, index) => `größe${index} `);
  const say = (some) => some.map((delta) => send("TEXT_MESSAGE_CONTENT", { messageId: "m", delta }));
  send("RUN_STARTED", { threadId: "t", runId: "r" });
  send("TEXT_MESSAGE_START", { messageId: "m", role: "assistant" });
  say(words.slice(0, 300));

  const fetch = resumableFetch(socket, { fetch: async () => Response.json({ topic }, { status: 202 }) });
  const agent = new HttpAgent({ url: "/agent", threadId: "t", fetch });
  const running = agent.runAgent({ runId: "r" });
  await eventually("the client has the first half", () => agent.messages[0]?.content === words.slice(0, 300).join(""));
  await cluster.stopFirst("SIGKILL");
  say(words.slice(300));
  send("TEXT_MESSAGE_END", { messageId: "m" });
  send("RUN_FINISHED", { threadId: "t", runId: "r" });
  events.end();
  await streaming;
  assert.deepEqual((await running).newMessages, [{ id: "m", role: "assistant", content: words.join("") }]);
});
