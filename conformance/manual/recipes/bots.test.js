// Runs the bots of docs/guide/bots.md with the page's server, through a renewal, an expiry, a restart and a backlog.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { after, describe, test } from "node:test";
import { WebSocket } from "ws";

import { Socket } from "../../../js/wingbeat.js";
import { holdAddress } from "../../kit/port.js";
import { Program } from "../../kit/program.js";
import { eventually, limit, PATIENCE } from "../../kit/wait.js";
import { api, SECRET, serve, sign } from "../../server/standalone/server.js";
import { blocksOf, createApplication, GUIDE } from "./recipes.js";

const TOKEN_SECONDS = 4;
const page = readFileSync(join(GUIDE, "bots.md"), "utf8");
const flags = /^wingbeat serve (.*) &$/m.exec(page)[1].replaceAll("'", "");

/** Changes one place of the page's code. */
function edit(code, from, to) {
  assert.equal(code.split(from).length, 2, `expected ${from} once in the page's code`);
  return code.replace(from, to);
}

const PYTHON = /^```python\n(.*?)^```/ms.exec(page)[1];
const inPython = (code) => [join(import.meta.dirname, "../../packages/sdk/.venv/bin/python"), "-u", "-c", code];

const home = await createApplication([]);
after(() => rm(dirname(home), { recursive: true }));

/** Each bot has short tokens, and prints when the server has accepted a renewal. */
const BOTS = {
  Python: {
    command: inPython(`import logging; logging.basicConfig(level="INFO")
${edit(PYTHON, '"bot")', `"bot", lifetime=${TOKEN_SECONDS})`)}`),
    renewal: /renewed the token/,
  },
  "Node.js": {
    command: [
      process.execPath,
      "--input-type=module",
      "--eval",
      `${edit(blocksOf("bots.md")[0].code, '"bot")', `"bot", { lifetimeSeconds: ${TOKEN_SECONDS} })`)}
      socket.onMessage(({ topic, event, payload }) => console.log(topic, event, JSON.stringify(payload)));`,
    ],
    renewal: /^phoenix phx_reply .*expires_in_ms/,
  },
};

function startBot(t, command, address) {
  const withAddress = command.map((word) => word.replace("127.0.0.1:4000", address));
  return new Program(withAddress, { t, cwd: home, env: { WINGBEAT_JWT_SECRET: SECRET }, isQuiet: true });
}

/** Joins the chat as the user `sub`, and collects the pushes of others. */
function joinChat(address, sub) {
  const socket = new Socket(`ws://${address}/socket`, { transport: WebSocket, authToken: sign({ sub }) });
  const chat = socket.channel("chat:1");
  const answers = [];
  chat.on("client", (answer) => answers.push(answer));
  socket.connect();
  chat.join();
  return { socket, chat, answers };
}

/** Sends pings as the user `sub` until the bot answers this user. A ping is lost while the bot reconnects. */
async function expectPong(address, sub) {
  const { socket, chat, answers } = joinChat(address, sub);
  try {
    const answer = await eventually(`the bot answers ${sub}`, async () => {
      await chat.push("ping", {}).answer();
      return answers.find(({ payload }) => payload.to === sub);
    });
    assert.deepEqual(answer, { from: "bot", event: "pong", payload: { to: sub } });
  } finally {
    socket.disconnect();
  }
}

async function survive(t, language) {
  const address = await holdAddress();
  // The presence list shows the test when the server has closed the bot's connection.
  const start = () => serve(t, `--listen ${address} ${flags} --allow chat:*=presence`, { PORT: undefined });
  const server = await start();
  const bot = startBot(t, BOTS[language].command, address);
  await expectPong(address, "first");
  await bot.untilPrints(BOTS[language].renewal);

  // A stopped process cannot renew its token.
  bot.child.kill("SIGSTOP");
  await eventually("the bot's token expires", async () => !(await api(server, "presence?topic=chat:1")).presences.bot);
  bot.child.kill("SIGCONT");
  await expectPong(address, "after-expiry");

  await server.stop("SIGTERM");
  if (language === "Python") await bot.untilPrints(/no connection to .*Connect call failed/);
  await start();
  await expectPong(address, "after-restart");
}

/** The backlog outlasts the server's idle timeout of 60 s, and the 40 s of the keep-alive of `websockets`. */
async function workOffBacklog(t) {
  const pings = 70;
  const server = await serve(t, flags);
  const slowBot = edit(PYTHON, "# Put your own code here.", "await asyncio.sleep(1)  #");
  const bot = startBot(t, inPython(slowBot), server.address);
  await bot.untilPrints(/^chat:1 phx_reply .*'ok'/);
  const { socket, chat, answers } = joinChat(server.address, "ann");
  t.after(() => socket.disconnect());
  for (let count = 0; count < pings; count += 1) chat.push("ping", {});
  for (let count = 0; count < pings; count += 1) await eventually(`pong ${count} comes`, () => answers[count]);

  // The bot prints a lost connection only after its backlog.
  await api(server, "broadcast", { topic: "chat:1", event: "end", payload: {} });
  await bot.untilPrints(/^chat:1 end/);
  assert.equal(answers.length, pings);
  assert.doesNotMatch(bot.output, /phx_close|phx_error|no connection|failed/);
}

describe("the bot", { concurrency: true }, () => {
  for (const language of Object.keys(BOTS)) {
    const name = `in ${language} answers, renews its token, and returns after an expiry and a restart`;
    test(name, limit, (t) => survive(t, language));
  }
  test("in Python answers 70 pings of 1 s each on one connection", { timeout: 70_000 + 2 * PATIENCE }, workOffBacklog);
});
