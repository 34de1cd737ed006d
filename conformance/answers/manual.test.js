// The code of docs/guide/ai-answers.md: its quotes, its page with its Node backend, and AG-UI's client.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { mkdtemp, rm, symlink, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PassThrough } from "node:stream";
import { json } from "node:stream/consumers";
import { after, test } from "node:test";
import { HttpAgent } from "@ag-ui/client";
import { createOpenAICompatible } from "@ai-sdk/openai-compatible";
import { build } from "rolldown";
import { WebSocket } from "ws";

import { chromiumForFile } from "../kit/chromium.js";
import { skipWithout } from "../kit/installed.js";
import { variable } from "../kit/program.js";
import { eventually, limit } from "../kit/wait.js";
import { AnswerCluster } from "./cluster.js";
import { ask, EXAMPLE } from "./example.js";
import { BLOCKS, blockWith } from "./manual.js";
import { startModel } from "./model.js";

const options = { ...limit, skip: skipWithout("redis-server") };

/** What the manual leaves to the reader's page. */
const MAIN = `
  import { createRoot } from "react-dom/client";
  import { Socket } from "wingbeat";
  import { Chat } from "./Chat.jsx";

  const { url, token, messages } = await (await fetch("/session")).json();
  const socket = new Socket(url, { authToken: token });
  socket.connect();
  createRoot(document.querySelector("div")).render(<Chat socket={socket} id="one" storedMessages={messages} />);
`;
const PACKAGE = `export * from "wingbeat"; export * from "wingbeat/backend"; export * from "wingbeat/stream";`;

// A project with the manual's files. It has the package `wingbeat`, and finds the others in the folder above.
const folder = await mkdtemp(join(tmpdir(), "wingbeat-answers-"));
after(() => rm(folder, { recursive: true }));
const project = join(folder, "project");
await symlink(join(import.meta.dirname, "node_modules"), join(folder, "node_modules"));
execFileSync(variable("WINGBEAT_BINARY"), ["client", "--out", join(project, "node_modules/wingbeat")]);
const files = { "package.json": '{"type": "module"}', "main.jsx": MAIN, "package.js": PACKAGE };
for (const { language, file, code } of BLOCKS) if (language.startsWith("js")) files[file] = code;
for (const [name, code] of Object.entries(files)) await writeFile(join(project, name), code);

const { Api, resumableFetch, signToken, Socket } = await import(join(project, "package.js"));
const browser = await chromiumForFile();

/** Serves the manual's page and its three routes for the user Ann. */
async function startNodeBackend(t, cluster, modelUrl) {
  const { WINGBEAT_URL, WINGBEAT_API_KEY, WINGBEAT_JWT_SECRET, WINGBEAT_SOCKET_URL } = cluster.env;
  Object.assign(process.env, { WINGBEAT_URL, WINGBEAT_API_KEY });
  const answers = await import(join(project, "answers.js"));
  for (const name of ["WINGBEAT_URL", "WINGBEAT_API_KEY"]) delete process.env[name];
  const { output } = await build({ input: join(project, "main.jsx"), write: false, logLevel: "silent" });
  const model = createOpenAICompatible({ name: "mock", baseURL: modelUrl })("mock");
  const token = await signToken(WINGBEAT_JWT_SECRET, "ann");
  let stored = [];
  const save = (messages) => {
    stored = messages;
  };
  const routes = {
    "/": () =>
      new Response('<div></div><script type="module" src="main.js"></script>', {
        headers: { "content-type": "text/html" },
      }),
    "/main.js": () => new Response(output[0].code, { headers: { "content-type": "text/javascript; charset=utf-8" } }),
    "/session": () => Response.json({ url: WINGBEAT_SOCKET_URL, token, messages: stored }),
    "/api/chat": async (request) =>
      answers.ask("ann", "one", { model, messages: (await json(request)).messages, save }),
    "/api/chat/one/stream": () => answers.resume("ann", "one"),
    "/api/chat/one/stop": () => answers.stop("ann", "one"),
  };
  const server = createServer(async (request, response) => {
    const result = (await routes[request.url]?.(request)) ?? new Response(null, { status: 404 });
    response.writeHead(result.status, Object.fromEntries(result.headers)).end(await result.text());
  });
  t.after(() => server.close().closeAllConnections());
  await once(server.listen(0, "127.0.0.1"), "listening");
  return {
    url: `http://127.0.0.1:${server.address().port}`,
    isIdle: () => answers.resume("ann", "one").status === 204,
  };
}

test("the page's Python is quoted from the example, and its server has the example's options", () => {
  const unindented = (code) => code.replace(/^ +/gm, "");
  const quotes = BLOCKS.filter(({ language }) => language === "python");
  assert.ok(quotes.length > 0);
  for (const { file, code } of quotes) {
    assert.ok(unindented(readFileSync(join(EXAMPLE, file), "utf8")).includes(unindented(code)), code);
  }
  const rules = JSON.parse(/^RULES = (.*)$/m.exec(readFileSync(join(EXAMPLE, "run.py"), "utf8"))[1]);
  assert.equal(blockWith("wingbeat serve").trim().replaceAll("'", ""), `wingbeat serve ${rules.join(" ")}`);
});

test("with the Node backend, an answer survives a reload and a killed node, and can be stopped", options, async (t) => {
  const cluster = await AnswerCluster.start(t);
  const model = await startModel(t);
  const backend = await startNodeBackend(t, cluster, model.url);
  const page = await browser.newPage();
  const untilShows = (...texts) =>
    eventually("the page shows the messages, and no error", async () => {
      assert.deepEqual(await page.locator("p").allTextContents(), texts);
      return (await page.getByRole("alert").textContent()) === "";
    });

  await page.goto(backend.url);
  await ask(page, "Why?");
  const first = await model.next();
  for (const disturb of [() => {}, () => page.reload(), () => cluster.stopFirst("SIGKILL")]) {
    await disturb();
    first.write(200);
    await untilShows("Why?", first.text);
  }
  first.finish();
  await eventually("the answer has ended", backend.isIdle);

  await ask(page, "Again?");
  const second = await model.next();
  second.write(10);
  await untilShows("Why?", first.text, "Again?", second.text);
  await page.getByRole("button", { name: "Stop" }).click();
  await second.closed;
  await eventually("the answer has ended", backend.isIdle);
  await untilShows("Why?", first.text, "Again?", second.text);
  await page.reload();
  await untilShows("Why?", first.text, "Again?", second.text);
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
